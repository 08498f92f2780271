// Checks that a consumer gets the records of a partition in order, without gaps or repeats.
// The input is a history: the list of what test clients did and observed. A process is one such client.
//
// An `ObservedLog` is a partition's log as reconstructed from the history. A record is a pair of offset and value, and its *rank* is its
// place in that log. So `delta`, the difference of two ranks, is 1 for neighbours, above 1 for a gap, and below 1 for a repeat or a jump
// back. A record is *superseded* if a later one has its key, so that compaction may have removed it.
import {
  type ConsecutiveRecords,
  type EmitAnomaly,
  EVIDENCE_ITEMS_MAX,
  formatHistoryValue,
  formatTruncatedList,
  type SkippedRecordsGap,
} from './anomaly.ts'
import type { SeenRecord, TopicPartitionKey } from './history.ts'
import { eventIndex, type HistoryIndex, type IndexedOperation, type ObservedLog } from './history-index.ts'
import type { SupersededRecords } from './superseded.ts'

/** CHK-6 and CHK-7: skipped records and backward jumps within one operation. */
export function checkOrderWithinPolls(
  { operations }: HistoryIndex,
  superseded: SupersededRecords,
  emit: EmitAnomaly,
): void {
  for (const operation of operations) {
    if (operation.reads.length === 0) continue
    const rebalanced = rebalancedPartitions(operation)
    for (const { log, records } of operation.reads) {
      if (rebalanced.includes(log.key)) continue
      for (let i = 1; i < records.length; i++) {
        const from = records[i - 1]!
        const to = records[i]!
        const delta = distanceInObservedLog(log, from, to)
        if (delta === 1 || isGapDueToCompaction(superseded, log, [from, to])) continue
        const pair = { from, to, delta }
        const where = `${log.key}: one poll of process ${operation.process} (event ${eventIndex(operation)})`
        const origin = { key: log.key, process: operation.process, events: [eventIndex(operation)] }
        if (delta < 1) {
          const message = `${where} returned ${describeRecord(to)} after ${describeRecord(from)}.`
          emit({ name: 'int-nonmonotonic-poll', ...origin, evidence: pair, message })
        } else {
          const gap = skippedRecords(log, pair)
          const message = `${where} returned ${describeRecord(to)} after ${describeRecord(from)} and left out ${describeGap(gap)}.`
          emit({ name: 'int-poll-skip', ...origin, evidence: gap, message })
        }
      }
    }
  }
}

interface LastRead {
  readonly record: SeenRecord
  readonly event: number
}

interface ConsumerState {
  lastReads: Map<ObservedLog, LastRead>
  isSubscribed: boolean
}

/** CHK-8 and CHK-9: skipped records and backward jumps between two operations of a process. */
export function checkOrderBetweenPolls(
  { operations }: HistoryIndex,
  superseded: SupersededRecords,
  emit: EmitAnomaly,
): void {
  const consumers = new Map<number, ConsumerState>()
  for (const operation of operations) {
    let consumer = consumers.get(operation.process)
    if (consumer === undefined) {
      consumer = { lastReads: new Map(), isSubscribed: false }
      consumers.set(operation.process, consumer)
    }
    applyAssignment(consumer, operation)
    for (const { log, records } of operation.reads) {
      const lastRead = consumer.lastReads.get(log)
      const next = records[0]!
      if (lastRead !== undefined && !isGapDueToCompaction(superseded, log, [lastRead.record, next]))
        checkPollContinuity(consumer, { log, lastRead, operation, next }, emit)
      // After a failed operation the consumer must continue from its previous position.
      if (operation.type !== 'ok') continue
      consumer.lastReads.set(log, { record: records[records.length - 1]!, event: eventIndex(operation) })
    }
  }
}

/** Forgets the positions that an assignment, a subscription or a crash has reset. */
function applyAssignment(consumer: ConsumerState, { operation, type }: IndexedOperation): void {
  if (operation.f === 'crash') consumer.lastReads = new Map()
  // `f` is the kind of an operation. Only `assign` and `subscribe` have `keys`, which are the partitions to read from then on.
  if (!('keys' in operation) || type === 'fail') return
  consumer.isSubscribed = operation.f === 'subscribe'
  const covered = new Set<TopicPartitionKey>(operation.seekToBeginning === true ? [] : operation.keys)
  consumer.lastReads = new Map([...consumer.lastReads].filter(([{ key }]) => covered.has(key)))
}

function checkPollContinuity(
  { isSubscribed }: ConsumerState,
  step: {
    readonly log: ObservedLog
    readonly lastRead: LastRead
    readonly operation: IndexedOperation
    readonly next: SeenRecord
  },
  emit: EmitAnomaly,
): void {
  const { log, lastRead, operation, next } = step
  const delta = distanceInObservedLog(log, lastRead.record, next)
  if (delta === 1) return
  // A rebalance can move the position of a consumer that is in a group, so its anomaly is marked as possibly legitimate.
  const exemption = isSubscribed ? 'rebalance' : undefined
  const event = eventIndex(operation)
  const pair = { from: lastRead.record, to: next, delta }
  const origin = { key: log.key, process: operation.process, events: [lastRead.event, event] }
  const where = `${log.key}: process ${operation.process} had read up to ${describeRecord(lastRead.record)} (event ${lastRead.event})`
  if (delta < 1) {
    const message = `${where} and then got ${describeRecord(next)} (event ${event}), which is not behind it.`
    emit({ name: 'nonmonotonic-poll', ...origin, evidence: pair, message }, exemption)
  } else {
    const gap = skippedRecords(log, pair)
    const message = `${where} and then got ${describeRecord(next)} (event ${event}), without ${describeGap(gap)}.`
    emit({ name: 'poll-skip', ...origin, evidence: gap, message }, exemption)
  }
}

const NO_PARTITIONS: readonly TopicPartitionKey[] = []

function rebalancedPartitions({ operation }: IndexedOperation): readonly TopicPartitionKey[] {
  return 'rebalanced' in operation ? (operation.rebalanced ?? NO_PARTITIONS) : NO_PARTITIONS
}

function isGapDueToCompaction(
  superseded: SupersededRecords,
  log: ObservedLog,
  [from, to]: readonly [SeenRecord, SeenRecord],
): boolean {
  const [fromRank, toRank] = [log.order.rankOf(from[0])!, log.order.rankOf(to[0])!]
  return toRank > fromRank && superseded.areAllSupersededBetween(log, fromRank, toRank)
}

/** The distance between two records in the log, ignoring offsets with no known record; 1 if they are adjacent. */
export function distanceInObservedLog(
  { order }: ObservedLog,
  previous: SeenRecord,
  next: SeenRecord,
): number {
  return order.rankOf(next[0])! - order.rankOf(previous[0])!
}

export function skippedRecords({ order }: ObservedLog, pair: ConsecutiveRecords): SkippedRecordsGap {
  const start = order.rankOf(pair.from[0])! + 1
  const skippedCount = pair.delta - 1
  const skipped = Array.from({ length: Math.min(skippedCount, EVIDENCE_ITEMS_MAX) }, (_, i): SeenRecord => {
    return [order.offsetAt(start + i), order.valueAt(start + i)]
  })
  return { ...pair, skipped, skippedCount }
}

export function describeGap({ skipped, skippedCount }: SkippedRecordsGap): string {
  return formatTruncatedList(skipped.map(describeRecord), skippedCount)
}

export function describeRecord([offset, value]: SeenRecord): string {
  return `${formatHistoryValue(value)} at offset ${offset}`
}
