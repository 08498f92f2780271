// Appends to 200 streams, each with one in flight: through the gateway, to the reference server, and with the native client.
import { fileURLToPath } from 'node:url'
import { bytes } from '../../dist/client/node.js'
import { median } from '../cluster.js'
import { processCpuSeconds } from '../cpu-time.js'
import { callRate, IN_FLIGHT } from '../keys/stage.js'
import { installPackages } from '../peers/downloads.js'
import { amountText } from '../report/rows.js'
import { Connection, requireSuccess } from './connection.js'
import {
  createStreams,
  latencyText,
  messageText,
  PARTITIONS,
  type Server,
  type Stage,
  startGateway,
  startServer,
  type Table,
  tableOf,
} from './stage.js'

const ROUNDS = 3
const TURN_MS = 5_000
const MESSAGE = messageText(0, 0)

interface Contender {
  readonly title: string
  /** The processes that work for an append, by their role. */
  readonly pids: Readonly<Record<string, readonly number[]>>
  readonly append: (stream: number) => Promise<void>
  /** Checks what was stored, and stops the server. */
  readonly finish?: () => Promise<void>
}

interface Turn {
  readonly rate: number
  readonly latenciesMs: readonly number[]
  readonly cpuMicroseconds: Readonly<Record<string, number>>
}

export async function measureAppends(stage: Stage): Promise<Table> {
  const { small, print, cluster } = stage
  const brokers = cluster.nodes.map((node) => node.process!.pid)
  const contenders = [
    await overHttp('Gateway', await startGateway(stage), { 'three brokers': brokers }),
    ...(small ? [] : [await overHttp('`@durable-streams/server`', await startReference(stage))]),
    await native(stage, brokers),
  ]
  const turns = new Map(contenders.map((contender) => [contender, [] as Turn[]]))
  // Round 0 is the warm-up.
  for (let round = small ? ROUNDS : 0; round <= ROUNDS; round++) {
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const turn = await takeTurn(contender, small ? 200 : TURN_MS)
      print(
        `http, appends, ${contender.title}: ${amountText(turn.rate, '/s')}${round === 0 ? '; warm-up' : ''}`,
      )
      if (round > 0) turns.get(contender)!.push(turn)
    }
  }
  for (const { finish } of contenders) await finish?.()
  const columns = new Map([...turns].map(([{ title }, taken]) => [title, summarize(taken)]))
  return tableOf(`Appends to ${IN_FLIGHT} streams`, columns)
}

async function startReference(stage: Stage): Promise<Server> {
  await installPackages(true)
  const program = fileURLToPath(new URL('reference-server.js', import.meta.url))
  return startServer(stage, (port) => [process.execPath, program, String(port)])
}

async function overHttp(title: string, server: Server, others: Contender['pids'] = {}): Promise<Contender> {
  const paths = await createStreams(server, 'appends', IN_FLIGHT)
  const streams = paths.map((path) => ({ path, connection: new Connection(server.port), count: 0 }))
  return {
    title,
    pids: { 'HTTP server': [server.pid], ...others, client: [process.pid] },
    async append(index) {
      const stream = streams[index]!
      requireSuccess(await stream.connection.send('POST', stream.path, MESSAGE))
      stream.count++
    },
    async finish() {
      for (const { path, connection, count } of streams) {
        connection.close()
        const stored = await countMessages(`http://127.0.0.1:${server.port}${path}`)
        if (stored !== count) throw new Error(`${title} has ${stored} of ${count} messages in ${path}`)
      }
      server.stop()
    },
  }
}

async function countMessages(url: string): Promise<number> {
  for (let count = 0, offset = '-1'; ; ) {
    const response = await fetch(`${url}?offset=${offset}`)
    if (!response.ok) throw new Error(`a read failed: ${await response.text()}`)
    count += ((await response.json()) as unknown[]).length
    if (response.headers.has('stream-up-to-date')) return count
    offset = response.headers.get('stream-next-offset')!
  }
}

async function native({ client }: Stage, brokers: readonly number[]): Promise<Contender> {
  const topic = client.topic('native', { value: bytes() })
  await topic.create({ partitions: PARTITIONS, replicationFactor: 3, keyIndex: true })
  const values = [Buffer.from(MESSAGE)]
  const versions: string[] = []
  return {
    title: 'Native conditional appends',
    pids: { 'three brokers': brokers, client: [process.pid] },
    async append(index) {
      const ifVersion = versions[index] ?? null
      versions[index] = (await topic.append(`appends-${index}`, values, { ifVersion })).version
    },
  }
}

async function takeTurn({ pids, append }: Contender, turnMs: number): Promise<Turn> {
  const cpuSeconds = (): number[] =>
    Object.values(pids).map((ofRole) => ofRole.reduce((sum, pid) => sum + processCpuSeconds(pid), 0))
  const before = cpuSeconds()
  const latenciesMs: number[] = []
  const { figure } = await callRate(turnMs, async (stream) => {
    const startMs = performance.now()
    await append(stream)
    latenciesMs.push(performance.now() - startMs)
  })
  const used = cpuSeconds().map((seconds, index) => (1e6 * (seconds - before[index]!)) / latenciesMs.length)
  const cpuMicroseconds = Object.fromEntries(Object.keys(pids).map((role, index) => [role, used[index]!]))
  return { rate: figure, latenciesMs, cpuMicroseconds }
}

function summarize(turns: readonly Turn[]): Record<string, string> {
  const rates = turns.map(({ rate }) => rate)
  const cpuCells = Object.keys(turns[0]!.cpuMicroseconds).map((role) => [
    `CPU time for an append: ${role}`,
    `${amountText(median(turns.map(({ cpuMicroseconds }) => cpuMicroseconds[role]!)))} µs`,
  ])
  return {
    rate: `${amountText(median(rates), '/s')} (${amountText(Math.min(...rates))} to ${amountText(Math.max(...rates))})`,
    'latency, p50 / p99': latencyText(turns.flatMap(({ latenciesMs }) => latenciesMs)),
    ...Object.fromEntries(cpuCells),
  }
}
