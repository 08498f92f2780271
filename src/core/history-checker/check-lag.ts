// CHK-16: a lower bound on consumer lag. A record is known to exist once any event has shown it or a later offset. If a poll
// starts after that and does not return the record, the consumer lags by at least the time in between.
// The input is a history: the list of what test clients did and observed. A process is one such client.
//
// An operation has an invocation event and a completion event, and its `f` is its kind, such as `poll`. The *final phase* is the reads at
// the end of a test, after all faults are healed.
import { countWhile } from '../../base/collections.ts'
import type { EmitAnomaly, EvidenceByCheck } from './anomaly.ts'
import type { TopicPartitionKey } from './history.ts'
import { eventIndex, type HistoryIndex, type IndexedOperation, type ObservedLog } from './history-index.ts'

/** Parallel ascending lists: offsets, and the time by which each is known to have existed. */
interface OffsetFirstSeenTimes {
  readonly offsets: number[]
  readonly timesMs: number[]
}

interface ReadPosition {
  readonly log: ObservedLog
  /** The last offset read; -1 if the consumer has been reset to the beginning and has read nothing yet. */
  readonly position: number
  /** When the partition was assigned. Lag is not counted from before this. */
  readonly assignedAtMs: number
}

interface ConsumerState {
  readPositions: Map<ObservedLog, ReadPosition>
  assignedAtMsByPartition: ReadonlyMap<TopicPartitionKey, number>
  lastPoll: IndexedOperation | null
}

/** Returns the worst lag of any consumer. `maxMs` limits the lag accrued within the final phase; null means no limit. */
export function checkLag(history: HistoryIndex, maxMs: number | null, emit: EmitAnomaly): number {
  const firstSeen = firstSeenTimes(history)
  const consumers = new Map<number, ConsumerState>()
  let worstMs = 0
  // Measures the lag at one position. Lag only grows while a consumer stays there, so only its last poll there matters.
  const measureLag = ({ log, position, assignedAtMs }: ReadPosition, poll: IndexedOperation | null): void => {
    if (poll === null) return
    const availableMs = Math.max(assignedAtMs, firstSeenMs(firstSeen.get(log), position + 1))
    worstMs = Math.max(worstMs, poll.invocationEvent.timeMs - availableMs)
    const { finalReadsStartEvent } = history
    if (
      maxMs === null ||
      finalReadsStartEvent === null ||
      poll.invocationEvent.index < finalReadsStartEvent.index
    )
      return
    const lagMs = poll.invocationEvent.timeMs - Math.max(availableMs, finalReadsStartEvent.timeMs)
    if (lagMs > maxMs) reportExcessiveLag(emit, { log, poll, position, lagMs, maxMs })
  }
  for (const operation of history.completedOperations) {
    const { f } = operation.operation
    if (operation.type === 'fail') continue
    let consumer = consumers.get(operation.process)
    if (consumer === undefined) {
      consumer = { readPositions: new Map(), assignedAtMsByPartition: new Map(), lastPoll: null }
      consumers.set(operation.process, consumer)
    }
    if (f === 'assign' || f === 'subscribe' || f === 'crash') {
      for (const readPosition of consumer.readPositions.values()) measureLag(readPosition, consumer.lastPoll)
      applyAssignment(consumer, operation, history)
    } else if ((f === 'poll' || f === 'txn') && operation.type === 'ok') {
      applyPoll(consumer, operation, measureLag)
    }
  }
  for (const { readPositions, lastPoll } of consumers.values()) {
    for (const readPosition of readPositions.values()) measureLag(readPosition, lastPoll)
  }
  return worstMs
}

function firstSeenTimes({
  completedOperations,
}: HistoryIndex): ReadonlyMap<ObservedLog, OffsetFirstSeenTimes> {
  const firstSeen = new Map<ObservedLog, OffsetFirstSeenTimes>()
  const see = (log: ObservedLog, offset: number, timeMs: number): void => {
    const { offsets, timesMs } = firstSeen.get(log) ?? { offsets: [], timesMs: [] }
    if (offset <= (offsets.at(-1) ?? -1)) return
    if (offsets.length === 0) firstSeen.set(log, { offsets, timesMs })
    offsets.push(offset)
    timesMs.push(timeMs)
  }
  for (const { completionEvent, reads, writes, isCommitted } of completedOperations) {
    for (const { log, records } of reads)
      for (const [offset] of records) see(log, offset, completionEvent!.timeMs)
    if (!isCommitted) continue
    for (const { log, offset } of writes) if (offset !== null) see(log, offset, completionEvent!.timeMs)
  }
  return firstSeen
}

/** When this offset or a later one was first observed; Infinity if never. */
function firstSeenMs(firstSeen: OffsetFirstSeenTimes | undefined, offset: number): number {
  if (firstSeen === undefined) return Number.POSITIVE_INFINITY
  const index = countWhile(firstSeen.offsets.length, (i) => firstSeen.offsets[i]! < offset)
  return firstSeen.timesMs[index] ?? Number.POSITIVE_INFINITY
}

/**
 * Applies an assign, subscribe or crash. Before its first read, a consumer's position is known only after a seek to the
 * beginning. Subscribed consumers are not checked, because the history may not show that a rebalance revoked a partition.
 */
function applyAssignment(
  consumer: ConsumerState,
  { operation, completionEvent }: IndexedOperation,
  { logsByPartition }: HistoryIndex,
): void {
  const assignedKeys = operation.f === 'assign' ? operation.keys : []
  const seeksToBeginning = operation.f === 'assign' && operation.seekToBeginning === true
  const { timeMs } = completionEvent!
  const before = seeksToBeginning ? new Map<TopicPartitionKey, number>() : consumer.assignedAtMsByPartition
  consumer.assignedAtMsByPartition = new Map(assignedKeys.map((key) => [key, before.get(key) ?? timeMs]))
  const readPositions = new Map<ObservedLog, ReadPosition>()
  for (const key of assignedKeys) {
    const log = logsByPartition.get(key)
    if (log === undefined) continue
    const readPosition = seeksToBeginning
      ? { log, position: -1, assignedAtMs: timeMs }
      : consumer.readPositions.get(log)
    if (readPosition !== undefined) readPositions.set(log, readPosition)
  }
  consumer.readPositions = readPositions
}

function applyPoll(
  consumer: ConsumerState,
  poll: IndexedOperation,
  measureLag: (readPosition: ReadPosition, poll: IndexedOperation | null) => void,
): void {
  for (const { log, records } of poll.reads) {
    const assignedAtMs = consumer.assignedAtMsByPartition.get(log.key)
    if (assignedAtMs === undefined) continue
    const before = consumer.readPositions.get(log)
    if (before !== undefined) measureLag(before, consumer.lastPoll)
    consumer.readPositions.set(log, { log, position: records[records.length - 1]![0], assignedAtMs })
  }
  consumer.lastPoll = poll
}

function reportExcessiveLag(
  emit: EmitAnomaly,
  late: EvidenceByCheck['realtime-lag'] & { readonly log: ObservedLog; readonly poll: IndexedOperation },
): void {
  const { log, poll, position, lagMs, maxMs } = late
  const event = eventIndex(poll)
  const where = position === -1 ? 'nothing' : `up to offset ${position}`
  emit({
    name: 'realtime-lag',
    key: log.key,
    process: poll.process,
    events: [event],
    evidence: { lagMs, maxMs, position },
    message: `${log.key}: with its poll (event ${event}), process ${poll.process} had read ${where}, though more had been there for ${Math.round(lagMs)} ms; at most ${maxMs} ms are allowed.`,
  })
}
