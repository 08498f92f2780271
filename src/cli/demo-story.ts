// The script of `vltava demo` without an argument, which shows a failover on a local cluster of three brokers.

import { type ChildProcess, spawn } from 'node:child_process'
import { setTimeout as delay } from 'node:timers/promises'
import { formatCount } from '../base/display.ts'
import type { GroupDescription } from '../client/admin/group-description.ts'
import type { Client } from '../client/client.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { packageFile } from '../server/package-files.ts'
import type { LocalCluster } from './local/local-cluster.ts'
import { formatSeconds } from './terminal/output.ts'

const TOPIC = 'demo'
/** How long the demo produces: long enough to show traffic before and after the leader is killed. */
const PRODUCE_DURATION_MS = 6_000
const KILL_LEADER_AFTER_MS = PRODUCE_DURATION_MS / 2
/** When one of the two group consumers is killed: early enough that the other takes over before the broker is killed. */
const KILL_CONSUMER_AFTER_MS = 1_000
/** Well below the cluster's capacity, so that the pause in acknowledgements measures the failover and not queueing. */
const RECORDS_PER_SECOND = 20_000
const SEND_INTERVAL_MS = 10
const LEADER_TIMEOUT_MS = 15_000
const REJOIN_TIMEOUT_MS = 30_000

export interface DemoResult {
  readonly acknowledged: number
  readonly bytes: number
  readonly failed: number
  /** Acknowledged records that were not read back. */
  readonly lost: number
  readonly duplicates: number
  /** Records that first appear in the log after a record that was sent later. */
  readonly reordered: number
  readonly leaderBefore: number
  readonly leaderAfter: number
  readonly longestGapMs: number
  readonly streamMs: number
  readonly rejoinMs: number
  readonly group: DemoGroupResult
}

interface DemoGroupResult {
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

interface FailoverDemoContext {
  readonly client: Client
  readonly cluster: LocalCluster
  readonly sampleRecordValues: readonly Uint8Array[]
  readonly narrate: (text: string) => void
  readonly signal: AbortSignal
}

class AcknowledgementTracker {
  readonly recordNumbers = new Set<number>()
  bytes = 0
  failedCount = 0
  longestGapMs = 0
  #lastAckMs = performance.now()

  recordAck(number: number, bytes: number): void {
    const nowMs = performance.now()
    this.longestGapMs = Math.max(this.longestGapMs, nowMs - this.#lastAckMs)
    this.#lastAckMs = nowMs
    this.recordNumbers.add(number)
    this.bytes += bytes
  }
}

/** Produces numbered records, kills a group consumer and then the leader, restarts it, and checks that nothing was lost. */
export async function runFailoverDemo(context: FailoverDemoContext): Promise<DemoResult> {
  const workers = new DemoConsumerProcesses(context)
  try {
    return await produceAndKillLeader(context, workers)
  } finally {
    await workers.stop()
  }
}

async function produceAndKillLeader(
  context: FailoverDemoContext,
  workers: DemoConsumerProcesses,
): Promise<DemoResult> {
  const { client, cluster, narrate } = context
  await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 3 })
  await workers.start()
  const leaderBefore = await currentLeader(client)
  narrate(
    `topic "${TOPIC}": 1 partition, 3 replicas, acks=all, fsync before each acknowledgement; broker ${leaderBefore} leads`,
  )
  const acks = new AcknowledgementTracker()
  const startMs = performance.now()
  const killed = delay(KILL_LEADER_AFTER_MS, undefined, { signal: context.signal }).then(() => {
    cluster.signal(leaderBefore, 'SIGKILL')
    narrate(
      `SIGKILL to broker ${leaderBefore}, the leader, after ${formatCount(acks.recordNumbers.size)} acknowledged records`,
    )
    return waitForNewLeader(context, leaderBefore)
  })
  const workerKilled = delay(KILL_CONSUMER_AFTER_MS, undefined, { signal: context.signal }).then(() =>
    workers.killActiveConsumer(),
  )
  const [leaderAfter] = await Promise.all([killed, workerKilled, produceNumberedRecords(context, acks)])
  const streamMs = performance.now() - startMs
  narrate(
    `stream ended: ${formatCount(acks.recordNumbers.size)} records acknowledged, the longest gap was ${formatSeconds(acks.longestGapMs)}`,
  )
  const rejoinMs = await restartAndAwaitIsrRejoin(context, leaderBefore)
  const read = await verifyAcknowledgedRecords(context, acks)
  return {
    ...read,
    acknowledged: acks.recordNumbers.size,
    bytes: acks.bytes,
    failed: acks.failedCount,
    leaderBefore,
    leaderAfter,
    longestGapMs: Math.round(acks.longestGapMs),
    streamMs: Math.round(streamMs),
    rejoinMs: Math.round(rejoinMs),
    group: await workers.result(),
  }
}

async function currentLeader(client: Client): Promise<number> {
  const topic = await client.admin.describeTopic(TOPIC)
  const leader = topic.partitions[0]?.leader ?? null
  if (leader === null) throw new VltavaError('LEADER_NOT_AVAILABLE', `Topic ${TOPIC} has no leader.`)
  return leader
}

async function waitForNewLeader(
  { client, narrate, signal }: FailoverDemoContext,
  previous: number,
): Promise<number> {
  const startMs = performance.now()
  while (performance.now() - startMs < LEADER_TIMEOUT_MS) {
    signal.throwIfAborted()
    const leader = await currentLeader(client).catch(() => previous)
    if (leader !== previous) {
      narrate(`broker ${leader} leads, ${formatSeconds(performance.now() - startMs)} after the kill`)
      return leader
    }
    await delay(20)
  }
  throw new VltavaError(
    'LEADER_NOT_AVAILABLE',
    `No other broker took over within ${LEADER_TIMEOUT_MS / 1_000} s.`,
  )
}

async function produceNumberedRecords(
  { client, sampleRecordValues, signal }: FailoverDemoContext,
  acks: AcknowledgementTracker,
): Promise<void> {
  const producer = client.producer({ acks: 'all' })
  const startMs = performance.now()
  let number = 0
  for (let elapsedMs = 0; elapsedMs < PRODUCE_DURATION_MS; elapsedMs = performance.now() - startMs) {
    signal.throwIfAborted()
    const due = Math.floor((elapsedMs * RECORDS_PER_SECOND) / 1_000)
    while (number < due) {
      const line = sampleRecordValues[number % sampleRecordValues.length]!
      const value = Buffer.concat([Buffer.from(`${number} `), line])
      const sent = number
      const isQueued = producer.enqueue({ topic: TOPIC, value }, (error) => {
        if (error === null) acks.recordAck(sent, value.length)
        else acks.failedCount++
      })
      if (!isQueued) break
      number++
    }
    await delay(SEND_INTERVAL_MS)
  }
  await producer.flush()
  await producer.close()
}

/** Restarts the killed broker and returns how long it took to rejoin the ISR. */
async function restartAndAwaitIsrRejoin(
  { client, cluster, narrate, signal }: FailoverDemoContext,
  id: number,
): Promise<number> {
  const startMs = performance.now()
  cluster.start(id)
  while (performance.now() - startMs < REJOIN_TIMEOUT_MS) {
    signal.throwIfAborted()
    const topic = await client.admin.describeTopic(TOPIC).catch(() => null)
    if (topic?.partitions[0]?.isr.includes(id) === true) {
      const tookMs = performance.now() - startMs
      narrate(`broker ${id} was started again and is back in the in-sync set after ${formatSeconds(tookMs)}`)
      return tookMs
    }
    await delay(20)
  }
  throw new VltavaError(
    'REQUEST_TIMED_OUT',
    `Broker ${id} did not come back into the in-sync set within ${REJOIN_TIMEOUT_MS / 1_000} s.`,
  )
}

async function verifyAcknowledgedRecords(
  { client, narrate }: FailoverDemoContext,
  acks: AcknowledgementTracker,
): Promise<Pick<DemoResult, 'lost' | 'duplicates' | 'reordered'>> {
  const consumer = client.consumer({ topic: TOPIC, from: 'beginning' })
  const end = (await consumer.endOffsets()).get(0) ?? 0
  const seen = new Set<number>()
  let duplicates = 0
  let reordered = 0
  let highest = -1
  if (end > 0) {
    for await (const record of consumer) {
      const text = Buffer.from(record.value ?? []).toString('latin1')
      const number = Number(text.slice(0, text.indexOf(' ')))
      if (seen.has(number)) duplicates++
      else if (number < highest) reordered++
      seen.add(number)
      highest = Math.max(highest, number)
      if (record.offset + 1 >= end) break
    }
  }
  await consumer.close()
  let lost = 0
  for (const number of acks.recordNumbers) if (!seen.has(number)) lost++
  narrate(`read back ${formatCount(end)} records and compared them with the acknowledgements`)
  return { lost, duplicates, reordered }
}

const GROUP = 'demo-workers'
const CONSUMER_COUNT = 2
const WAIT_TIMEOUT_MS = 60_000
const POLL_INTERVAL_MS = 50
const STDERR_TAIL_CHARACTERS = 500

/**
 * The consumer group of the demo: two `vltava consume --group` child processes that print the offset of each record. The demo kills the one
 * that reads, and this class checks from their output that the other took over without missing a record.
 */
class DemoConsumerProcesses {
  readonly #context: FailoverDemoContext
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

  constructor(context: FailoverDemoContext) {
    this.#context = context
  }

  async start(): Promise<void> {
    process.on('exit', this.#killAll)
    for (let id = 1; id <= CONSUMER_COUNT; id++) this.#spawn(id)
    await this.#waitUntil(
      'join',
      async () => (await this.#describeGroup())?.members.length === CONSUMER_COUNT,
    )
    this.#context.narrate(
      `group "${GROUP}": ${CONSUMER_COUNT} workers, each a process; one reads the partition, one stands by`,
    )
  }

  async killActiveConsumer(): Promise<void> {
    await this.#waitUntil('read', () => this.#activeConsumerId !== 0)
    const id = this.#activeConsumerId
    this.#killedConsumer = { id, atMs: performance.now() }
    this.#consumerProcesses.get(id)!.kill('SIGKILL')
    this.#context.narrate(
      `SIGKILL to worker ${id}, which reads, after ${formatCount(this.#printedOffsets.size)} processed records`,
    )
  }

  /** Waits until the group has committed the log end offset, then compares the consumers' output with the log. */
  async result(): Promise<DemoGroupResult> {
    const { client, narrate } = this.#context
    const end = (await client.admin.listOffsets({ topic: TOPIC })).get(0)!.highWatermark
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
    const { bootstrap } = this.#context.cluster
    const args = ['consume', TOPIC, '--group', GROUP, '--format', '%o\\n', '--bootstrap', bootstrap]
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
    this.#context.narrate(
      `worker ${id} resumes from the committed offset, ${formatSeconds(this.#consumerFailoverMs)} after the kill`,
    )
  }

  /** Describes the consumer group; null until its first member has joined. */
  #describeGroup(): Promise<GroupDescription | null> {
    return this.#context.client.admin.groups.describe(GROUP).catch((error: unknown) => {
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
      await delay(POLL_INTERVAL_MS, undefined, { signal: this.#context.signal })
    }
  }
}
