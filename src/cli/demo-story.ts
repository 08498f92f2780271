// The script of `vltava demo` without an argument, which shows a failover on a local cluster of three brokers.
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../client/client.ts'
import { VltavaError } from '../model/errors.ts'
import { DemoConsumerProcesses, type DemoGroupResult } from './demo-consumer-processes.ts'
import type { LocalCluster } from './local/local-cluster.ts'
import { formatCount, formatSeconds } from './terminal/output.ts'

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

export interface FailoverDemoContext {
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
  const workers = new DemoConsumerProcesses({
    ...context,
    bootstrap: context.cluster.bootstrap,
    topic: TOPIC,
  })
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
