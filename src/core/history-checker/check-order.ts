// Checks the order of records in a history, the list of what test clients did and observed. A process, which is one such client, must poll
// the records of a partition in order, without gaps or repeats. The records that it sends must appear in the log in the order of their
// sends.
//
// An `ObservedLog` is a partition's log as reconstructed from the history. A record is a pair of offset and value, and its *rank* is its
// place in that log. So `delta`, the difference of two ranks, is 1 for neighbours, above 1 for a gap, and below 1 for a repeat or a jump
// back. A record is *superseded* if a later one has its key, so that compaction may have removed it.
import {
  type ConsecutiveRecords,
  type EmitAnomaly,
  EVIDENCE_ITEMS_MAX,
  formatTruncatedList,
  type SkippedRecordsGap,
} from './anomaly.ts'
import { formatHistoryValue, type SeenRecord, type TopicPartitionKey } from './history.ts'
import {
  eventIndex,
  type HistoryIndex,
  type IndexedOperation,
  type LogCleanup,
  type ObservedLog,
  type PartitionWrite,
} from './history-index.ts'

/** CHK-6 and CHK-7: skipped records and backward jumps within one operation. */
export function checkOrderWithinPolls(
  { operations }: HistoryIndex,
  cleanup: LogCleanup,
  emit: EmitAnomaly,
): void {
  for (const operation of operations) {
    if (operation.reads.length === 0) continue
    const rebalanced = 'rebalanced' in operation.operation ? operation.operation.rebalanced : undefined
    for (const { log, records } of operation.reads) {
      if (rebalanced?.includes(log.key)) continue
      for (let i = 1; i < records.length; i++) {
        const from = records[i - 1]!
        const to = records[i]!
        const delta = distanceInObservedLog(log, from, to)
        if (delta === 1 || isGapDueToCompaction(cleanup, log, from, to)) continue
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
  cleanup: LogCleanup,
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
      if (lastRead !== undefined && !isGapDueToCompaction(cleanup, log, lastRead.record, next))
        checkPollContinuity(consumer, log, lastRead, operation, next, emit)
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
  log: ObservedLog,
  lastRead: LastRead,
  operation: IndexedOperation,
  next: SeenRecord,
  emit: EmitAnomaly,
): void {
  const delta = distanceInObservedLog(log, lastRead.record, next)
  if (delta === 1) return
  // A rebalance can move the position of a consumer that is in a group, so its anomaly is marked as possibly legitimate.
  const exemption = isSubscribed ? 'rebalance' : undefined
  const event = eventIndex(operation)
  const pair = { from: lastRead.record, to: next, delta }
  const origin = { key: log.key, process: operation.process, events: [lastRead.event, event] }
  const where = `${log.key}: process ${operation.process} had read up to ${describeRecord(lastRead.record)} (event ${lastRead.event})`
  if (delta < 1) {
    const message = `${where} and then got ${describeRecord(next)} (event ${event}), which does not come after it.`
    emit({ name: 'nonmonotonic-poll', ...origin, evidence: pair, message }, exemption)
  } else {
    const gap = skippedRecords(log, pair)
    const message = `${where} and then got ${describeRecord(next)} (event ${event}), without ${describeGap(gap)}.`
    emit({ name: 'poll-skip', ...origin, evidence: gap, message }, exemption)
  }
}

function isGapDueToCompaction(
  cleanup: LogCleanup,
  log: ObservedLog,
  from: SeenRecord,
  to: SeenRecord,
): boolean {
  const [fromRank, toRank] = [log.order.rankOf(from[0])!, log.order.rankOf(to[0])!]
  return toRank > fromRank && cleanup.areAllSupersededBetween(log, fromRank, toRank)
}

interface SentRecord {
  /** The record's value and offset in the log; null if the offset is unknown. */
  readonly record: SeenRecord | null
  /** Whether this copy of the record may come from a retry. If so, later sends may legitimately precede it in the log. */
  readonly mayBeRetryDuplicate: boolean
  readonly event: number
}

/** Checks send order between a process's operations (CHK-10) and within one operation (CHK-11). Skips failed sends. */
export function checkSendOrder({ operations }: HistoryIndex, cleanup: LogCleanup, emit: EmitAnomaly): void {
  const lastSends = new Map<number, Map<ObservedLog, SentRecord>>()
  for (const operation of operations) {
    if (operation.writes.length === 0 || operation.type === 'fail') continue
    const earlierSends = lastSends.get(operation.process) ?? new Map<ObservedLog, SentRecord>()
    lastSends.set(operation.process, earlierSends)
    const currentSends = new Map<ObservedLog, SentRecord>()
    const event = eventIndex(operation)
    for (const write of operation.writes) {
      const sent = {
        record: locateWrite(write),
        mayBeRetryDuplicate: cleanup.mayBeRetryDuplicate(write),
        event,
      }
      const { log } = write
      const previous = currentSends.get(log)
      if (previous !== undefined) checkWithinOperation(operation, { log, from: previous, to: sent }, emit)
      else checkAcrossOperations(operation, { log, from: earlierSends.get(log), to: sent }, emit)
      currentSends.set(log, sent)
    }
    for (const [log, sent] of currentSends) earlierSends.set(log, sent)
  }
}

interface ConsecutiveSends {
  readonly log: ObservedLog
  readonly from: SentRecord | undefined
  readonly to: SentRecord
}

/**
 * `delta` is the distance of the two records among those observed in the log: 1 if `to` directly follows `from`, and below 1 if it does not
 * come later. Returns null if the sends cannot be compared.
 */
function toConsecutiveRecords({ log, from, to }: ConsecutiveSends) {
  if (from === undefined || from.record === null || to.record === null || from.mayBeRetryDuplicate)
    return null
  const delta = distanceInObservedLog(log, from.record, to.record)
  return { from: from.record, to: to.record, delta }
}

function checkWithinOperation(
  { process }: IndexedOperation,
  sends: ConsecutiveSends,
  emit: EmitAnomaly,
): void {
  const pair = toConsecutiveRecords(sends)
  if (pair === null || pair.delta === 1) return
  const { key } = sends.log
  const origin = { key, process, events: [sends.to.event] }
  const where = `${key}: one operation of process ${process} (event ${sends.to.event}) sent`
  if (pair.delta < 1) {
    const message = `${where} ${describeRecord(pair.to)} after ${describeRecord(pair.from)}: the order was turned round.`
    emit({ name: 'int-nonmonotonic-send', ...origin, evidence: pair, message })
  } else {
    const gap = skippedRecords(sends.log, pair)
    const message = `${where} ${describeRecord(pair.from)} and ${describeRecord(pair.to)}; in between stands ${describeGap(gap)}.`
    emit({ name: 'int-send-skip', ...origin, evidence: gap, message })
  }
}

function checkAcrossOperations(
  { process }: IndexedOperation,
  sends: ConsecutiveSends,
  emit: EmitAnomaly,
): void {
  const pair = toConsecutiveRecords(sends)
  if (pair === null || pair.delta >= 1) return
  const { key } = sends.log
  emit({
    name: 'nonmonotonic-send',
    key,
    process,
    events: [sends.from!.event, sends.to.event],
    evidence: pair,
    message: `${key}: process ${process} sent ${describeRecord(pair.from)} (event ${sends.from!.event}) and after it ${describeRecord(pair.to)} (event ${sends.to.event}): the order was turned round.`,
  })
}

/** Finds a sent record in the log: at its acknowledged offset, or else the lowest offset at which it was read. */
function locateWrite({ log, value, offset }: PartitionWrite): SeenRecord | null {
  if (offset !== null && log.order.rankOf(offset) !== undefined) return [offset, value]
  const rank = log.order.firstRankOf(value)
  return rank === undefined ? null : [log.order.offsetAt(rank), value]
}

/** The distance between two records in the log, ignoring offsets with no known record; 1 if they are adjacent. */
function distanceInObservedLog({ order }: ObservedLog, previous: SeenRecord, next: SeenRecord): number {
  return order.rankOf(next[0])! - order.rankOf(previous[0])!
}

function skippedRecords({ order }: ObservedLog, pair: ConsecutiveRecords): SkippedRecordsGap {
  const start = order.rankOf(pair.from[0])! + 1
  const skippedCount = pair.delta - 1
  const skipped = Array.from({ length: Math.min(skippedCount, EVIDENCE_ITEMS_MAX) }, (_, i): SeenRecord => {
    return [order.offsetAt(start + i), order.valueAt(start + i)]
  })
  return { ...pair, skipped, skippedCount }
}

function describeGap({ skipped, skippedCount }: SkippedRecordsGap): string {
  return formatTruncatedList(skipped.map(describeRecord), skippedCount)
}

function describeRecord([offset, value]: SeenRecord): string {
  return `${formatHistoryValue(value)} at offset ${offset}`
}
