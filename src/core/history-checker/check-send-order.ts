// Checks that a process's records appear in the log in the order in which it sent them.
// The input is a history: the list of what test clients did and observed. A process is one such client.

import type { EmitAnomaly } from './anomaly.ts'
import type { LogCleanupState } from './check-losses.ts'
import { describeGap, describeRecord, distanceInObservedLog, skippedRecords } from './check-poll-order.ts'
import type { SeenRecord } from './history.ts'
import {
  eventIndex,
  type HistoryIndex,
  type IndexedOperation,
  type ObservedLog,
  type PartitionWrite,
} from './history-index.ts'

interface SentRecord {
  /** The record's value and offset in the log; null if the offset is unknown. */
  readonly record: SeenRecord | null
  /** Whether this copy of the record may come from a retry. If so, later sends may legitimately precede it in the log. */
  readonly mayBeRetryDuplicate: boolean
  readonly event: number
}

/** Checks send order between a process's operations (CHK-10) and within one operation (CHK-11). Skips failed sends. */
export function checkSendOrder(
  { operations }: HistoryIndex,
  cleanup: LogCleanupState,
  emit: EmitAnomaly,
): void {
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
        mayBeRetryDuplicate: mayBeRetryDuplicate(write, cleanup),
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

/**
 * Whether the first known copy of a value may come from a retry. That is possible if the send was not acknowledged, and deletion
 * or compaction may have removed the original before it was read.
 */
function mayBeRetryDuplicate(
  { log, value, offset }: PartitionWrite,
  { logStarts, superseded }: LogCleanupState,
): boolean {
  return offset === null && ((logStarts.get(log.key) ?? 0) > 0 || superseded.mayCompactDuplicates(value))
}
