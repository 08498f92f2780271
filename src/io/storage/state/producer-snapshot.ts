// The formats in which a log stores its producers and transactions: the `producer-state` file, which is a snapshot as of one offset, and
// the `.txnindex` files, which have the older aborted transactions.
//
// The data is JSON, and each list is stored as rows of integers. Each producer is a list of rows: first its id, epoch, next sequence and
// idle time, and then one row for each of its latest batches. `evicted` has the ranges of producer ids whose state was dropped to save
// memory.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedIndexFile, AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import type { EvictedIdRange, ProducerStateSnapshot } from '../../../core/log/producer-state.ts'
import { type BatchMetadata, ProducerTable } from '../../../core/log/producer-table.ts'
import type { TransactionSnapshot } from '../../../core/log/transaction-state.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { BATCHES_IN_FLIGHT_MAX } from '../../../model/limits.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { isTransientError, joinPath } from '../files/file-system.ts'
import { formatBaseOffset } from '../segment/segment-files.ts'

export const PRODUCER_STATE_FILE = 'producer-state'
export const PRODUCER_STATE_VERSION = 1

/**
 * The extra columns of producers for which a coordinator has written a batch, such as a transaction marker. The next sequence is repeated
 * here because it may be -1, which the main row cannot store.
 */
const COORDINATED_COLUMNS = ['producerId', 'nextSequence', 'coordinatorEpoch', 'markerOffset'] as const

/** Identifies the prefix of the log that a snapshot covers. */
export interface SnapshotId {
  readonly endOffset: Offset
  /** The leader epoch of the record before `endOffset`; -1 if there is none. */
  readonly leaderEpoch: LeaderEpoch
}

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

export function decodeSnapshotId(data: unknown): SnapshotId | null {
  if (!isObject(data)) return null
  const { endOffset, leaderEpoch } = data
  return isNonNegativeInteger(endOffset) && (leaderEpoch === -1 || isNonNegativeInteger(leaderEpoch))
    ? { endOffset, leaderEpoch }
    : null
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

export const ABORTED_INDEX_FORMAT = 'aborted-transactions'
export const ABORTED_INDEX_VERSION = 1

type LogLocation = FileDependencies & { readonly directory: string }

const RANGE_COLUMNS = ['producerId', 'producerEpoch', 'firstOffset', 'lastOffset', 'startedAtMs'] as const
const ABORT_COLUMNS = ['producerId', 'firstOffset', 'lastOffset'] as const
const FILE_COLUMNS = ['firstOffset', 'baseOffset', 'endOffset', 'checksum'] as const
const REBUILD_COLUMNS = ['fromOffset', 'validBelow'] as const

/**
 * `open` and `ended` are the offset ranges of transactions. The index of aborted transactions has its recent entries in `aborted`, and the
 * older ones in the `.txnindex` files that `indexFiles` lists. `rebuild` is the part of the state that must be read from the log again. An
 * open transaction wholly below `unconfirmedBelow` may never get its commit or abort marker.
 */
function encodeTransactions(snapshot: TransactionSnapshot): unknown {
  const { open, ended, aborted, pendingRebuild, unconfirmedBelow, lastMarkerOffset } = snapshot
  return {
    open: encodeRows(open, RANGE_COLUMNS),
    ended: encodeRows(ended, RANGE_COLUMNS),
    aborted: encodeAborts(aborted.recent),
    indexFiles: encodeRows(aborted.files, FILE_COLUMNS),
    indexStartOffset: aborted.startOffset,
    rebuild: encodeRows(pendingRebuild === null ? [] : [pendingRebuild], REBUILD_COLUMNS),
    unconfirmedBelow,
    lastMarkerOffset,
  }
}

/** Returns null if the data is malformed. */
function decodeTransactions(data: unknown): TransactionSnapshot | null {
  if (!isObject(data)) return null
  const { indexStartOffset: startOffset, unconfirmedBelow, lastMarkerOffset } = data
  if (
    !isStoredInteger(startOffset) ||
    !isStoredInteger(unconfirmedBelow) ||
    !isStoredInteger(lastMarkerOffset)
  )
    return null
  const open = decodeRows(data['open'], RANGE_COLUMNS)
  const ended = decodeRows(data['ended'], RANGE_COLUMNS)
  const recent = decodeAborts(data['aborted'])
  const files = decodeRows(data['indexFiles'], FILE_COLUMNS)
  const rebuilds = decodeRows(data['rebuild'], REBUILD_COLUMNS)
  if (!(open && ended && recent && files && rebuilds)) return null
  return {
    open,
    ended,
    aborted: { recent, files, startOffset },
    pendingRebuild: rebuilds[0] ?? null,
    unconfirmedBelow,
    lastMarkerOffset,
  }
}

export function encodeAborts(entries: readonly AbortedTransaction[]): unknown {
  return encodeRows(entries, ABORT_COLUMNS)
}

export function decodeAborts(data: unknown): AbortedTransaction[] | null {
  return decodeRows(data, ABORT_COLUMNS)
}

export function checksumOfAborts(entries: readonly AbortedTransaction[], cpu: ChecksumsAndCodecs): number {
  return cpu.crc32c(cpu.encodeUtf8(JSON.stringify(encodeAborts(entries))))
}

export function abortedIndexFile(location: LogLocation, baseOffset: Offset): AtomicFile {
  const path = joinPath(location.directory, `${formatBaseOffset(baseOffset)}.txnindex`)
  return new AtomicFile(location, path, ABORTED_INDEX_FORMAT, ABORTED_INDEX_VERSION)
}

/** Returns null if the file is missing, unreadable, or not the one that the index lists. Throws transient errors. */
export async function readAbortedIndexFile(
  location: LogLocation,
  file: AbortedIndexFile,
): Promise<AbortedTransaction[] | null> {
  const stored = abortedIndexFile(location, file.baseOffset)
  const content = await stored.read().catch((error: unknown) => {
    if (isTransientError(error)) throw error
    return null
  })
  const entries = content?.status === 'ok' ? decodeAborts(content.data) : null
  if (entries === null || checksumOfAborts(entries, location.cpu) !== file.checksum) return null
  return entries.filter(({ lastOffset }) => lastOffset < file.endOffset)
}

/** The base offset in the name of a `.txnindex` file, or of its temporary file; null for any other name. */
export function baseOffsetOfAbortedIndexFile(name: string): Offset | null {
  return /^\d{20}\.txnindex(\.tmp)?$/.test(name) ? Number.parseInt(name, 10) : null
}

function encodeRows<K extends string>(
  rows: readonly Record<NoInfer<K>, number>[],
  columns: readonly K[],
): unknown {
  return rows.map((row) => columns.map((column) => row[column]))
}

function decodeRows<K extends string>(data: unknown, columns: readonly K[]): Record<K, number>[] | null {
  if (!Array.isArray(data)) return null
  const rows: Record<K, number>[] = []
  for (const values of data as unknown[]) {
    if (!Array.isArray(values) || values.length !== columns.length) return null
    if (!values.every(isStoredInteger)) return null
    const row = {} as Record<K, number>
    for (const [i, column] of columns.entries()) row[column] = values[i]!
    rows.push(row)
  }
  return rows
}

function isStoredInteger(value: unknown): value is number {
  return value === -1 || isNonNegativeInteger(value)
}
