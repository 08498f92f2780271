// Checks that a consumer gets the records of a partition in order, without gaps or repeats.
import { EVIDENCE_MAX, type Gap, listed, type Pair, show, type Tell } from './finding.ts'
import type { HistoryKey, SeenRecord } from './history.ts'
import { eventOf, type HistoryIndex, type IndexedOperation, type KeyIndex } from './history-index.ts'
import type { Superseded } from './superseded.ts'

/** CHK-6 and CHK-7: skipped records and backward jumps within one operation. */
export function checkInsidePolls({ operations }: HistoryIndex, superseded: Superseded, tell: Tell): void {
  for (const operation of operations) {
    if (operation.reads.length === 0) continue
    const rebalanced = rebalancedOf(operation)
    for (const { log, records } of operation.reads) {
      if (rebalanced.includes(log.key)) continue
      for (let i = 1; i < records.length; i++) {
        const delta = deltaOf(log, records[i - 1]!, records[i]!)
        if (delta === 1 || isCompacted(superseded, log, [records[i - 1]!, records[i]!])) continue
        const pair = { from: records[i - 1]!, to: records[i]!, delta }
        const where = `${log.key}: one poll of process ${operation.process} (event ${eventOf(operation)})`
        const place = { key: log.key, process: operation.process, events: [eventOf(operation)] }
        if (delta < 1) {
          const message = `${where} returned ${text(pair.to)} after ${text(pair.from)}.`
          tell({ name: 'int-nonmonotonic-poll', ...place, evidence: pair, message })
        } else {
          const gap = gapOf(log, pair)
          const message = `${where} returned ${text(pair.to)} after ${text(pair.from)} and left out ${listOf(gap)}.`
          tell({ name: 'int-poll-skip', ...place, evidence: gap, message })
        }
      }
    }
  }
}

interface Left {
  readonly record: SeenRecord
  readonly event: number
}

/** The positions of one process's consumer, derived from its `ok` operations. */
interface Reader {
  lastReads: Map<KeyIndex, Left>
  isSubscribed: boolean
}

/** CHK-8 and CHK-9: skipped records and backward jumps between two operations of a process. */
export function checkBetweenPolls({ operations }: HistoryIndex, superseded: Superseded, tell: Tell): void {
  const readers = new Map<number, Reader>()
  for (const operation of operations) {
    let reader = readers.get(operation.process)
    if (reader === undefined) {
      reader = { lastReads: new Map(), isSubscribed: false }
      readers.set(operation.process, reader)
    }
    move(reader, operation)
    for (const { log, records } of operation.reads) {
      const left = reader.lastReads.get(log)
      const next = records[0]!
      if (left !== undefined && !isCompacted(superseded, log, [left.record, next]))
        checkStep(reader, { log, left, operation, next }, tell)
      // After a failed operation the consumer must continue from its previous position.
      if (operation.type !== 'ok') continue
      reader.lastReads.set(log, { record: records[records.length - 1]!, event: eventOf(operation) })
    }
  }
}

/** Forgets the positions that an assignment, a subscription or a crash has reset. */
function move(reader: Reader, { operation, type }: IndexedOperation): void {
  if (operation.f === 'crash') reader.lastReads = new Map()
  if (!('keys' in operation) || type === 'fail') return
  reader.isSubscribed = operation.f === 'subscribe'
  const covered = new Set<HistoryKey>(operation.seekToBeginning === true ? [] : operation.keys)
  reader.lastReads = new Map([...reader.lastReads].filter(([{ key }]) => covered.has(key)))
}

function checkStep(
  { isSubscribed }: Reader,
  step: {
    readonly log: KeyIndex
    readonly left: Left
    readonly operation: IndexedOperation
    readonly next: SeenRecord
  },
  tell: Tell,
): void {
  const { log, left, operation, next } = step
  const delta = deltaOf(log, left.record, next)
  if (delta === 1) return
  const excuse = isSubscribed ? 'rebalance' : undefined
  const event = eventOf(operation)
  const pair = { from: left.record, to: next, delta }
  const place = { key: log.key, process: operation.process, events: [left.event, event] }
  const where = `${log.key}: process ${operation.process} had read up to ${text(left.record)} (event ${left.event})`
  if (delta < 1) {
    const message = `${where} and then got ${text(next)} (event ${event}), which is not behind it.`
    tell({ name: 'nonmonotonic-poll', ...place, evidence: pair, message }, excuse)
  } else {
    const gap = gapOf(log, pair)
    const message = `${where} and then got ${text(next)} (event ${event}), without ${listOf(gap)}.`
    tell({ name: 'poll-skip', ...place, evidence: gap, message }, excuse)
  }
}

const NO_KEYS: readonly HistoryKey[] = []

function rebalancedOf({ operation }: IndexedOperation): readonly HistoryKey[] {
  return 'rebalanced' in operation ? (operation.rebalanced ?? NO_KEYS) : NO_KEYS
}

/** Whether compaction explains the gap between two records. */
function isCompacted(
  superseded: Superseded,
  log: KeyIndex,
  [from, to]: readonly [SeenRecord, SeenRecord],
): boolean {
  const [fromPlace, toPlace] = [log.order.placeOf(from[0])!, log.order.placeOf(to[0])!]
  return toPlace > fromPlace && superseded.hasAllBetween(log, fromPlace, toPlace)
}

/** The difference in rank (see `VersionOrder`) between two records; 1 if they are adjacent. */
function deltaOf({ order }: KeyIndex, previous: SeenRecord, next: SeenRecord): number {
  return order.placeOf(next[0])! - order.placeOf(previous[0])!
}

export function gapOf({ order }: KeyIndex, pair: Pair): Gap {
  const start = order.placeOf(pair.from[0])! + 1
  const skippedCount = pair.delta - 1
  const skipped = Array.from({ length: Math.min(skippedCount, EVIDENCE_MAX) }, (_, i): SeenRecord => {
    return [order.offsetAt(start + i), order.valueAt(start + i)]
  })
  return { ...pair, skipped, skippedCount }
}

export function listOf({ skipped, skippedCount }: Gap): string {
  return listed(skipped.map(text), skippedCount)
}

export function text([offset, value]: SeenRecord): string {
  return `${show(value)} at offset ${offset}`
}
