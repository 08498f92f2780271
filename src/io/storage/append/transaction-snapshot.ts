// The formats of a log's transactions on disk: the `transactions` field of the `producer-state` file, and the `.txnindex` files.
// Each list is stored as rows of integers, in the order of the columns below.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedIndexFile, AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import type { TransactionSnapshot } from '../../../core/log/transaction-state.ts'
import type { Offset } from '../../../model/ids.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import { isTransientError, joinPath } from '../files/file-system.ts'
import { formatBaseOffset } from '../segment/segment-files.ts'

export const ABORTED_INDEX_FORMAT = { format: 'aborted-transactions', version: 1 } as const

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
export function encodeTransactions(snapshot: TransactionSnapshot): unknown {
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

/** Like the other decoders here, returns null if the data is malformed. */
export function decodeTransactions(data: unknown): TransactionSnapshot | null {
  if (!isObject(data)) return null
  const {
    open: openRows,
    ended: endedRows,
    aborted,
    indexFiles,
    rebuild,
    unconfirmedBelow,
    lastMarkerOffset,
  } = data
  const { indexStartOffset: startOffset } = data
  if (
    !isStoredInteger(startOffset) ||
    !isStoredInteger(unconfirmedBelow) ||
    !isStoredInteger(lastMarkerOffset)
  )
    return null
  const open = decodeRows(openRows, RANGE_COLUMNS)
  const ended = decodeRows(endedRows, RANGE_COLUMNS)
  const recent = decodeAborts(aborted)
  const files = decodeRows(indexFiles, FILE_COLUMNS)
  const rebuilds = decodeRows(rebuild, REBUILD_COLUMNS)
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

export function abortedIndexFile(
  { fileSystem, cpu, directory }: LogLocation,
  baseOffset: Offset,
): AtomicFile {
  const path = joinPath(directory, `${formatBaseOffset(baseOffset)}.txnindex`)
  return new AtomicFile({ fileSystem, cpu, path, ...ABORTED_INDEX_FORMAT })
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

export function encodeRows<K extends string>(
  rows: readonly Record<NoInfer<K>, number>[],
  columns: readonly K[],
): unknown {
  return rows.map((row) => columns.map((column) => row[column]))
}

export function decodeRows<K extends string>(
  data: unknown,
  columns: readonly K[],
): Record<K, number>[] | null {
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
