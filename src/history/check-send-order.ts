// Checks that a process's records appear in the log in the order in which it sent them.
import type { Removals } from './check-losses.ts'
import { gapOf, listOf, text } from './check-poll-order.ts'
import type { Tell } from './finding.ts'
import type { SeenRecord } from './history.ts'
import {
  eventOf,
  type HistoryIndex,
  type IndexedOperation,
  type KeyIndex,
  type KeyWrite,
} from './history-index.ts'

interface Sent {
  /** null when the offset of the value is unknown. */
  readonly record: SeenRecord | null
  /** Whether this may be a duplicate written by a retry, in which case later sends may legitimately precede it. */
  readonly mayBeCopy: boolean
  readonly event: number
}

/** CHK-10 compares an operation with the previous one of the process, CHK-11 the records of one operation. Failed sends are skipped. */
export function checkSendOrder({ operations }: HistoryIndex, removals: Removals, tell: Tell): void {
  const lastSends = new Map<number, Map<KeyIndex, Sent>>()
  for (const operation of operations) {
    if (operation.writes.length === 0 || operation.type === 'fail') continue
    const before = lastSends.get(operation.process) ?? new Map<KeyIndex, Sent>()
    lastSends.set(operation.process, before)
    const now = new Map<KeyIndex, Sent>()
    const event = eventOf(operation)
    for (const write of operation.writes) {
      const sent = { record: recordOf(write), mayBeCopy: mayBeCopy(write, removals), event }
      const inside = now.get(write.log)
      if (inside !== undefined) checkInside(operation, { log: write.log, from: inside, to: sent }, tell)
      else checkBetween(operation, { log: write.log, from: before.get(write.log), to: sent }, tell)
      now.set(write.log, sent)
    }
    for (const [log, sent] of now) before.set(log, sent)
  }
}

interface Step {
  readonly log: KeyIndex
  readonly from: Sent | undefined
  readonly to: Sent
}

function pairOf({ log, from, to }: Step) {
  if (from === undefined || from.record === null || to.record === null || from.mayBeCopy) return null
  const delta = log.order.placeOf(to.record[0])! - log.order.placeOf(from.record[0])!
  return { from: from.record, to: to.record, delta }
}

function checkInside({ process }: IndexedOperation, step: Step, tell: Tell): void {
  const pair = pairOf(step)
  if (pair === null || pair.delta === 1) return
  const { key } = step.log
  const place = { key, process, events: [step.to.event] }
  const where = `${key}: one operation of process ${process} (event ${step.to.event}) sent`
  if (pair.delta < 1) {
    const message = `${where} ${text(pair.to)} after ${text(pair.from)}: the order was turned round.`
    tell({ name: 'int-nonmonotonic-send', ...place, evidence: pair, message })
  } else {
    const gap = gapOf(step.log, pair)
    const message = `${where} ${text(pair.from)} and ${text(pair.to)}; in between stands ${listOf(gap)}.`
    tell({ name: 'int-send-skip', ...place, evidence: gap, message })
  }
}

function checkBetween({ process }: IndexedOperation, step: Step, tell: Tell): void {
  const pair = pairOf(step)
  if (pair === null || pair.delta >= 1) return
  const { key } = step.log
  tell({
    name: 'nonmonotonic-send',
    key,
    process,
    events: [step.from!.event, step.to.event],
    evidence: pair,
    message: `${key}: process ${process} sent ${text(pair.from)} (event ${step.from!.event}) and after it ${text(pair.to)} (event ${step.to.event}): the order was turned round.`,
  })
}

/** The record at its acknowledged offset, or else at the lowest offset at which it was read. */
function recordOf({ log, value, offset }: KeyWrite): SeenRecord | null {
  if (offset !== null && log.order.placeOf(offset) !== undefined) return [offset, value]
  const place = log.order.firstPlaceOf(value)
  return place === undefined ? null : [log.order.offsetAt(place), value]
}

/**
 * Whether the first known copy of a value may come from a retry. That is possible if the send was not acknowledged, and deletion
 * or compaction may have removed the original before it was read.
 */
function mayBeCopy({ log, value, offset }: KeyWrite, { logStarts, superseded }: Removals): boolean {
  return offset === null && ((logStarts.get(log.key) ?? 0) > 0 || superseded.mayLoseCopies(value))
}
