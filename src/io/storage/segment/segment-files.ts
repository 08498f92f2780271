// The names of a log's segment files, and the renames that delete or replace them. A name starts with the base offset in 20 digits, so that
// names sort by offset.
//
// A *swap* atomically replaces old segments by the output of a compaction. The file names record its progress:
//
//   <base>.log.cleaned        the new segment while it is being written; discarded after a crash
//   <base>-<end>.log.swap     the new segment, complete and durable; it replaces all segments that start in [base, end)
//   <base>.log.deleted        an old segment, which can be removed
//
// The rename to `.swap` is the commit point: a crash before it leaves the old segments, and after it startup completes the remaining steps,
// which are idempotent.
import type { Offset } from '../../../model/ids.ts'
import { type DirectoryEntry, type FileSystem, joinPath, removeIfPresent } from '../files/file-system.ts'

const BASE_OFFSET_DIGITS = 20
const LOG_SUFFIX = '.log'
const OFFSET_INDEX_SUFFIX = '.index'
const TIME_INDEX_SUFFIX = '.timeindex'
/** The log file of a deleted segment, until it is removed. */
const DELETED_LOG_NAME = /^\d{20}\.log(\.\d+)?\.deleted$/

export interface SegmentFilePaths {
  readonly log: string
  readonly offsetIndex: string
  readonly timeIndex: string
}

export function formatBaseOffset(baseOffset: Offset): string {
  return String(baseOffset).padStart(BASE_OFFSET_DIGITS, '0')
}

export function segmentFiles(directory: string, baseOffset: Offset): SegmentFilePaths {
  const stem = joinPath(directory, formatBaseOffset(baseOffset))
  return {
    log: `${stem}${LOG_SUFFIX}`,
    offsetIndex: `${stem}${OFFSET_INDEX_SUFFIX}`,
    timeIndex: `${stem}${TIME_INDEX_SUFFIX}`,
  }
}

export async function removeIndexFiles(fileSystem: FileSystem, files: SegmentFilePaths): Promise<void> {
  await removeIfPresent(fileSystem, files.offsetIndex)
  await removeIfPresent(fileSystem, files.timeIndex)
}

/**
 * Renames a log file to `.deleted`, and returns its new path. The name gets a number if an earlier segment with this base offset
 * still has it: a read may have that file open, and Windows cannot replace an open file.
 */
export async function renameToDeleted(fileSystem: FileSystem, logPath: string): Promise<string> {
  let path = `${logPath}.deleted`
  for (let number = 1; await fileSystem.exists(path); number++) path = `${logPath}.${number}.deleted`
  await fileSystem.rename(logPath, path)
  return path
}

export function baseOffsetOfLogFile(name: string): Offset | null {
  if (name.length !== BASE_OFFSET_DIGITS + LOG_SUFFIX.length || !/^\d{20}\.log$/.test(name)) return null
  const baseOffset = Number(name.slice(0, BASE_OFFSET_DIGITS))
  return Number.isSafeInteger(baseOffset) ? baseOffset : null
}

/** The base offset of the last segment in a log's directory; -1 if it has none. */
export function lastBaseOffsetOf(entries: readonly DirectoryEntry[]): Offset {
  return entries.reduce((last, { name }) => Math.max(last, baseOffsetOfLogFile(name) ?? -1), -1)
}

function baseOffsetOfIndexFile(name: string): Offset | null {
  for (const suffix of [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX]) {
    if (name.length === BASE_OFFSET_DIGITS + suffix.length && name.endsWith(suffix))
      return baseOffsetOfLogFile(name.slice(0, BASE_OFFSET_DIGITS) + LOG_SUFFIX)
  }
  return null
}

/**
 * Sorts a log's files into live segments and leftovers to remove: `.deleted` files left by a crash, and the segments and indexes that end
 * at or below `startOffset`.
 */
export function findLogFiles(
  path: string,
  names: readonly string[],
  startOffset: Offset,
): { readonly baseOffsets: readonly Offset[]; readonly leftoverPaths: readonly string[] } {
  const baseOffsets = names
    .map(baseOffsetOfLogFile)
    .filter((offset) => offset !== null)
    .sort((a, b) => a - b)
  const leftoverPaths = names
    .filter((name) => DELETED_LOG_NAME.test(name))
    .map((name) => joinPath(path, name))
  // A segment ends where the next one begins. The last one is the active one and stays.
  while (baseOffsets.length > 1 && baseOffsets[1]! <= startOffset)
    leftoverPaths.push(segmentFiles(path, baseOffsets.shift()!).log)
  const first = baseOffsets[0] ?? 0
  for (const name of names) {
    const baseOffset = baseOffsetOfIndexFile(name)
    if (baseOffset !== null && baseOffset < first) leftoverPaths.push(joinPath(path, name))
  }
  return { baseOffsets, leftoverPaths }
}

const CLEANED_SUFFIX = '.cleaned'
const CLEANED_FILE_NAME = /^\d{20}\.log\.cleaned$/
const SWAP_FILE_NAME = /^(\d{20})-(\d{20})\.log\.swap$/

/** The offset range of the new segment; `endOffset` is exclusive. */
interface SwapRange {
  readonly baseOffset: Offset
  readonly endOffset: Offset
}

export function compactionOutputPath(files: SegmentFilePaths): string {
  return `${files.log}${CLEANED_SUFFIX}`
}

/** The commit point of a swap: renames the fsynced new segment to `.swap`, so that it survives a crash. */
export async function commitSwap(fileSystem: FileSystem, directory: string, range: SwapRange): Promise<void> {
  await fileSystem.rename(
    compactionOutputPath(segmentFiles(directory, range.baseOffset)),
    swapPath(directory, range),
  )
  await fileSystem.syncDirectory(directory)
}

/**
 * Renames the old segments to `.deleted`, and the new one into place. The first old segment is renamed too, rather than
 * overwritten: reads in flight have it open, and Windows cannot replace an open file.
 * @param replaced the base offsets of the old segments that are still in place, in order.
 * @returns the files that can be removed; the next startup would remove them too.
 */
export async function finishSwap(
  fileSystem: FileSystem,
  directory: string,
  range: SwapRange,
  replaced: readonly Offset[],
): Promise<string[]> {
  const deleted: string[] = []
  for (const baseOffset of replaced) {
    const files = segmentFiles(directory, baseOffset)
    await removeIndexFiles(fileSystem, files)
    // Only rename: unlinking a large file is slow, and appends wait for this function.
    deleted.push(await renameToDeleted(fileSystem, files.log))
  }
  const files = segmentFiles(directory, range.baseOffset)
  if (replaced[0] !== range.baseOffset) await removeIndexFiles(fileSystem, files)
  // The `.swap` file's name says which segments it replaces, so their renames must be durable before it is renamed itself.
  await fileSystem.syncDirectory(directory)
  await fileSystem.rename(swapPath(directory, range), files.log)
  await fileSystem.syncDirectory(directory)
  return deleted
}

/** Completes or rolls back interrupted compactions; replaced segments stay as `.deleted`. Returns whether any file changed. */
export async function recoverSwaps(
  fileSystem: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<boolean> {
  let changed = false
  for (const name of names) {
    if (!CLEANED_FILE_NAME.test(name)) continue
    await removeIfPresent(fileSystem, joinPath(directory, name))
    changed = true
  }
  for (const name of names) {
    const range = swapRangeOf(name)
    if (range === null) continue
    const replaced = names.flatMap((other) => baseOffsetIfReplaced(range, other))
    await finishSwap(fileSystem, directory, range, replaced)
    changed = true
  }
  if (changed) await fileSystem.syncDirectory(directory)
  return changed
}

function baseOffsetIfReplaced({ baseOffset, endOffset }: SwapRange, name: string): Offset[] {
  const other = baseOffsetOfLogFile(name)
  return other !== null && other >= baseOffset && other < endOffset ? [other] : []
}

export function swapRangeOf(name: string): SwapRange | null {
  const [, base, end] = SWAP_FILE_NAME.exec(name) ?? []
  return base === undefined || end === undefined ? null : { baseOffset: Number(base), endOffset: Number(end) }
}

function swapPath(directory: string, { baseOffset, endOffset }: SwapRange): string {
  return joinPath(directory, `${formatBaseOffset(baseOffset)}-${formatBaseOffset(endOffset)}.log.swap`)
}
