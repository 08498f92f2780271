// The format of the `producer-state` file: the producers and transactions of a log as of one offset.
//
// The data is JSON. Each producer is a list of rows: first its id, epoch, next sequence and idle time, and then one row for each of its
// latest batches. `evicted` has the ranges of producer ids whose state was dropped to save memory.
import type { EvictedIdRange, ProducerStateSnapshot } from '../../../core/log/producer-state.ts'
import { type BatchMetadata, ProducerTable } from '../../../core/log/producer-table.ts'
import { BATCHES_IN_FLIGHT_MAX } from '../../../model/limits.ts'
import { isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { decodeSnapshotId, type SnapshotId } from './log-derived-state.ts'
import { decodeRows, decodeTransactions, encodeRows, encodeTransactions } from './transaction-snapshot.ts'

export const PRODUCER_STATE_FILE = 'producer-state'
export const PRODUCER_STATE_VERSION = 1

/**
 * The extra columns of producers for which a coordinator has written a batch, such as a transaction marker. The next sequence is repeated
 * here because it may be -1, which the main row cannot store.
 */
const COORDINATED_COLUMNS = ['producerId', 'nextSequence', 'coordinatorEpoch', 'markerOffset'] as const

type ProducerSnapshot = SnapshotId & ProducerStateSnapshot

/** Stores idle durations rather than monotonic times, which mean nothing to the next process. */
export function encodeProducers(
  { endOffset, leaderEpoch, entries, evicted, transactions }: ProducerSnapshot,
  nowMs: number,
): unknown {
  const producers: NumberQuad[][] = []
  const maxTimestamps: number[] = []
  const appendTimes: OffsetAndTime[] = []
  const coordinated: Record<(typeof COORDINATED_COLUMNS)[number], number>[] = []
  for (const [producerId, entry] of entries) {
    const { epoch, nextSequence, seenAtMs, batches, maxTimestampMs } = entry
    const { coordinatorEpoch = -1, markerOffset } = entry
    if (markerOffset !== undefined)
      coordinated.push({ producerId, nextSequence, coordinatorEpoch, markerOffset })
    producers.push([
      [producerId, epoch, Math.max(0, nextSequence), Math.floor(nowMs - seenAtMs)],
      ...batches.map(encodeBatchRow),
    ])
    maxTimestamps.push(maxTimestampMs)
    for (const { baseOffset, logAppendTimeMs } of batches)
      if (logAppendTimeMs !== undefined) appendTimes.push([baseOffset, logAppendTimeMs])
  }
  return {
    endOffset,
    leaderEpoch,
    producers,
    ...(producers.length > 0 && { maxTimestamps }),
    ...(appendTimes.length > 0 && { appendTimes }),
    ...(evicted.length > 0 && { evicted: evicted.map((range) => encodeEvictedIdRange(range, nowMs)) }),
    ...(coordinated.length > 0 && { coordinated: encodeRows(coordinated, COORDINATED_COLUMNS) }),
    ...(transactions !== undefined && { transactions: encodeTransactions(transactions) }),
  }
}

/** Returns null if the data is malformed. `wallMs` replaces the max timestamps, which release 0.2.0 did not save. */
export function decodeProducers(data: unknown, nowMs: number, wallMs = 0): ProducerSnapshot | null {
  const id = decodeSnapshotId(data)
  if (id === null || !isObject(data)) return null
  const { producers, maxTimestamps = [], appendTimes = [], evicted = [] } = data
  const { coordinated: coordinatedRows = [], transactions: storedTransactions } = data
  const coordinated = decodeRows(coordinatedRows, COORDINATED_COLUMNS)
  const transactions = storedTransactions === undefined ? undefined : decodeTransactions(storedTransactions)
  if (!Array.isArray(producers) || coordinated === null || transactions === null) return null
  if (
    !Array.isArray(maxTimestamps) ||
    !maxTimestamps.every(isNonNegativeInteger) ||
    !isTupleList<OffsetAndTime>(appendTimes, 2) ||
    !isTupleList<NumberQuad>(evicted, 4)
  )
    return null
  const appendTimeByOffset = new Map(appendTimes)
  const coordinatedById = new Map(coordinated.map(({ producerId, ...fields }) => [producerId, fields]))
  const wholeNowMs = Math.floor(nowMs)
  const entries = new ProducerTable()
  for (const [i, rows] of (producers as unknown[]).entries()) {
    if (!isTupleList<NumberQuad>(rows, 4) || rows.length === 0 || rows.length > 1 + BATCHES_IN_FLIGHT_MAX)
      return null
    const [producerId, epoch, nextSequence, idleMs] = rows[0]!
    entries.set(producerId, {
      epoch,
      nextSequence,
      batches: rows.slice(1).map((row) => decodeBatchRow(row, appendTimeByOffset)),
      seenAtMs: wholeNowMs - idleMs,
      maxTimestampMs: maxTimestamps[i] ?? wallMs,
      ...coordinatedById.get(producerId),
    })
  }
  return {
    ...id,
    entries,
    transactions,
    evicted: evicted.map((row) => decodeEvictedIdRange(row, wholeNowMs)),
  }
}

type NumberQuad = readonly [number, number, number, number]
type OffsetAndTime = readonly [baseOffset: number, logAppendTimeMs: number]

function isTupleList<T extends readonly number[]>(rows: unknown, length: T['length']): rows is readonly T[] {
  return (
    Array.isArray(rows) &&
    rows.every((row) => Array.isArray(row) && row.length === length && row.every(isNonNegativeInteger))
  )
}

function encodeBatchRow({ baseSequence, count, baseOffset, leaderEpoch }: BatchMetadata): NumberQuad {
  return [baseSequence, count, baseOffset, leaderEpoch]
}

function decodeBatchRow(
  [baseSequence, count, baseOffset, leaderEpoch]: NumberQuad,
  appendTimeByOffset: ReadonlyMap<number, number>,
): BatchMetadata {
  return { baseSequence, count, baseOffset, leaderEpoch, logAppendTimeMs: appendTimeByOffset.get(baseOffset) }
}

function encodeEvictedIdRange(range: EvictedIdRange, nowMs: number): NumberQuad {
  return [
    range.firstProducerId,
    range.lastProducerId,
    range.maxTimestampMs,
    Math.floor(nowMs - range.seenAtMs),
  ]
}

function decodeEvictedIdRange(
  [firstProducerId, lastProducerId, maxTimestampMs, idleMs]: NumberQuad,
  nowMs: number,
): EvictedIdRange {
  return { firstProducerId, lastProducerId, maxTimestampMs, seenAtMs: nowMs - idleMs }
}
