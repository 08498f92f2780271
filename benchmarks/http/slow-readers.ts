// A read of five bytes, alone and beside 200 readers that catch up on a large stream over slow links.
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { median } from '../cluster.js'
import { MIB } from '../memory/container.js'
import { amountText } from '../report/rows.js'
import { peakMebibytes } from '../resident-memory.js'
import { Connection, requireSuccess, statusOf } from './connection.js'
import { createStreams, messageText, type Stage, startGateway, type Table, tableOf } from './stage.js'

/** The stream is larger than what a reader takes during the run, plus what the buffers of its socket hold. */
const FULL = { readers: 200, appends: 64, aloneMs: 5_000, startMs: 15_000, besideMs: 15_000 } as const
const SMALL = { readers: 4, appends: 4, aloneMs: 200, startMs: 200, besideMs: 200 } as const

const APPEND_BYTES = MIB / 4

/** 100 kB/s. */
const LINK = { stepBytes: 10_000, stepMs: 100 } as const

const READ_PAUSE_MS = 100

const SMALL_BODY = '[123]'

export async function measureSlowReaders(stage: Stage): Promise<Table> {
  const plan = stage.small ? SMALL : FULL
  const gateway = await startGateway(stage, { isLimited: true })
  const connection = new Connection(gateway.port)
  const readers: SlowReader[] = []
  const link = setInterval(() => {
    for (const reader of readers) reader.step()
  }, LINK.stepMs)
  try {
    const [small, large] = (await createStreams(gateway, 'slow', 2)) as [string, string]
    requireSuccess(await connection.send('POST', small, SMALL_BODY))
    for (let index = 0; index < plan.appends; index++)
      requireSuccess(await connection.send('POST', large, messageText(index, 0, APPEND_BYTES)))
    const alone = await timeReads(connection, small, plan.aloneMs)
    while (readers.length < plan.readers) readers.push(new SlowReader(gateway.port, large))
    const starting = await timeReads(connection, small, plan.startMs)
    const takenBefore = readers.map(({ takenBytes }) => takenBytes)
    const startMs = performance.now()
    const beside = await timeReads(connection, small, plan.besideMs)
    const elapsedMs = performance.now() - startMs
    const rates = readers.map(({ takenBytes }, index) => (takenBytes - takenBefore[index]!) / elapsedMs)
    const cells = {
      'alone: median / slowest': timesText(alone),
      'while the slow readers start: median / slowest': timesText(starting),
      'beside them: median / slowest': timesText(beside),
      'rate of a slow reader: median / lowest': `${amountText(median(rates))} / ${amountText(Math.min(...rates))} kB/s`,
      'slow readers that had to reconnect': String(
        readers.filter(({ connections }) => connections > 1).length,
      ),
      "peak of the gateway's memory": amountText(peakMebibytes(gateway.pid), ' MiB'),
    }
    return tableOf('A read of five bytes', new Map([[`${plan.readers} slow readers`, cells]]))
  } finally {
    clearInterval(link)
    for (const reader of readers) reader.close()
    connection.close()
    gateway.stop()
  }
}

async function timeReads(connection: Connection, path: string, durationMs: number): Promise<number[]> {
  const timesMs: number[] = []
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await delay(READ_PAUSE_MS)) {
    const startMs = performance.now()
    const response = await connection.send('GET', path)
    timesMs.push(performance.now() - startMs)
    if (statusOf(response) !== 200 || !response.endsWith(SMALL_BODY))
      throw new Error(`a small read failed:\n${response}`)
  }
  return timesMs
}

function timesText(timesMs: readonly number[]): string {
  return `${amountText(median(timesMs))} / ${amountText(Math.max(...timesMs), ' ms')}`
}

/** If the gateway ends its response, it starts again, so that the load stays the same. */
class SlowReader {
  takenBytes = 0
  connections = 0
  readonly #port: number
  readonly #path: string
  #socket: Socket

  constructor(port: number, path: string) {
    this.#port = port
    this.#path = path
    this.#socket = this.#connect()
  }

  step(): void {
    if (this.#socket.destroyed) this.#socket = this.#connect()
    const bytes = this.#socket.read(Math.min(LINK.stepBytes, this.#socket.readableLength)) as Buffer | null
    this.takenBytes += bytes?.length ?? 0
  }

  close(): void {
    this.#socket.destroy()
  }

  #connect(): Socket {
    const socket = connect({ host: '127.0.0.1', port: this.#port }).on('error', () => {})
    socket.write(
      `GET ${this.#path}?offset=-1&live=sse HTTP/1.1\r\nhost: 127.0.0.1:${this.#port}\r\nconnection: close\r\n\r\n`,
    )
    this.connections++
    return socket
  }
}
