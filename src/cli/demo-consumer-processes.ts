// The consumer group of `vltava demo`: two `vltava consume --group` child processes that print the offset of each record. The demo kills
// the one that reads, and this file checks from their output that the other took over without missing a record.
import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import type { GroupDescription } from '../client/admin/group-description.ts'
import type { Client } from '../client/client.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { packageFile } from '../server/package-files.ts'
import { formatCount, formatSeconds } from './terminal/output.ts'

const GROUP = 'demo-workers'
const CONSUMER_COUNT = 2
const WAIT_TIMEOUT_MS = 60_000
const POLL_INTERVAL_MS = 50
const STDERR_TAIL_CHARACTERS = 500

export interface DemoGroupResult {
  /** The number of distinct records that the group's consumers printed. */
  readonly processed: number
  /** The number of records in the log that no consumer printed. */
  readonly lost: number
  /** The number of records delivered again because the killed consumer had not committed them. */
  readonly repeated: number
  readonly killedWorker: number
  /** Time from killing one consumer to the other's first record; null if no records were left. */
  readonly takeoverMs: number | null
}

interface ConsumerProcessesOptions {
  readonly client: Client
  readonly bootstrap: string
  readonly topic: string
  readonly narrate: (text: string) => void
  readonly signal: AbortSignal
}

export class DemoConsumerProcesses {
  readonly #options: ConsumerProcessesOptions
  readonly #consumerProcesses = new Map<number, ChildProcess>()
  readonly #processExits: Promise<unknown>[] = []
  readonly #printedOffsets = new Set<number>()
  #printedRecordCount = 0
  /** The id of the consumer process that last printed a record; 0 until one has. */
  #activeConsumerId = 0
  #killedConsumer: { readonly id: number; readonly atMs: number } | null = null
  #consumerFailoverMs: number | null = null
  #failureMessage: string | null = null
  readonly #killAll = (): void => {
    for (const worker of this.#consumerProcesses.values()) worker.kill('SIGKILL')
  }

  constructor(options: ConsumerProcessesOptions) {
    this.#options = options
  }

  async start(): Promise<void> {
    process.on('exit', this.#killAll)
    for (let id = 1; id <= CONSUMER_COUNT; id++) this.#spawn(id)
    await this.#waitUntil(
      'join',
      async () => (await this.#describeGroup())?.members.length === CONSUMER_COUNT,
    )
    this.#options.narrate(
      `group "${GROUP}": ${CONSUMER_COUNT} workers, each a process; one reads the partition, one stands by`,
    )
  }

  async killActiveConsumer(): Promise<void> {
    await this.#waitUntil('read', () => this.#activeConsumerId !== 0)
    const id = this.#activeConsumerId
    this.#killedConsumer = { id, atMs: performance.now() }
    this.#consumerProcesses.get(id)!.kill('SIGKILL')
    this.#options.narrate(
      `SIGKILL to worker ${id}, which reads, after ${formatCount(this.#printedOffsets.size)} processed records`,
    )
  }

  /** Waits until the group has committed the log end offset, then compares the consumers' output with the log. */
  async result(): Promise<DemoGroupResult> {
    const { client, topic, narrate } = this.#options
    const end = (await client.admin.listOffsets({ topic })).get(0)!.highWatermark
    await this.#waitUntil(
      'reach the end',
      async () => (await this.#describeGroup())?.partitions[0]?.position === end,
    )
    await this.stop()
    let lost = 0
    for (let offset = 0; offset < end; offset++) if (!this.#printedOffsets.has(offset)) lost++
    narrate(
      `the group has committed offset ${formatCount(end)}; compared the output of its workers with the log`,
    )
    const processed = this.#printedOffsets.size
    return {
      processed,
      lost,
      repeated: this.#printedRecordCount - processed,
      killedWorker: this.#killedConsumer!.id,
      takeoverMs: this.#consumerFailoverMs,
    }
  }

  /** Kills the consumer processes and resolves once all their output has been read. */
  async stop(): Promise<void> {
    this.#failureMessage ??= 'The workers were stopped.'
    this.#killAll()
    await Promise.all(this.#processExits)
    process.off('exit', this.#killAll)
  }

  #spawn(id: number): void {
    const { topic, bootstrap } = this.#options
    const args = ['consume', topic, '--group', GROUP, '--format', '%o\\n', '--bootstrap', bootstrap]
    const worker = spawn(process.execPath, [packageFile('bin/vltava.cjs'), ...args], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#consumerProcesses.set(id, worker)
    this.#processExits.push(new Promise((resolve) => worker.on('close', resolve)))
    let stderrTail = ''
    const appendStderr = (text: unknown): void => {
      stderrTail = `${stderrTail}${String(text)}`.slice(-STDERR_TAIL_CHARACTERS)
    }
    worker.on('error', appendStderr).stderr.on('data', appendStderr)
    worker.on('close', () => {
      if (!worker.killed) this.#failureMessage ??= `Worker ${id} ended by itself. ${stderrTail}`
    })
    // An incomplete last line from a killed consumer stays in this buffer and is not counted.
    let rest = ''
    worker.stdout.setEncoding('latin1').on('data', (text: string) => {
      const lines = `${rest}${text}`.split('\n')
      rest = lines.pop()!
      this.#recordOutput(id, lines)
    })
  }

  #recordOutput(id: number, lines: readonly string[]): void {
    for (const line of lines) this.#printedOffsets.add(Number(line))
    this.#printedRecordCount += lines.length
    this.#activeConsumerId = id
    if (this.#killedConsumer === null || this.#killedConsumer.id === id || this.#consumerFailoverMs !== null)
      return
    this.#consumerFailoverMs = Math.round(performance.now() - this.#killedConsumer.atMs)
    this.#options.narrate(
      `worker ${id} resumes from the committed offset, ${formatSeconds(this.#consumerFailoverMs)} after the kill`,
    )
  }

  /** Describes the consumer group; null until its first member has joined. */
  #describeGroup(): Promise<GroupDescription | null> {
    return this.#options.client.admin.groups.describe(GROUP).catch((error: unknown) => {
      if (toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
      return null
    })
  }

  async #waitUntil(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + WAIT_TIMEOUT_MS
    while (!(await isDone())) {
      if (this.#failureMessage !== null) throw new VltavaError('CONNECTION_FAILED', this.#failureMessage)
      if (performance.now() > deadlineMs)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The workers did not ${what} within ${WAIT_TIMEOUT_MS / 1_000} s.`,
        )
      await delay(POLL_INTERVAL_MS, undefined, { signal: this.#options.signal })
    }
  }
}
