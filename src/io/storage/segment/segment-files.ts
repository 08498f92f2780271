// Segment file names: the base offset in 20 digits, so that names sort by offset.
import type { Offset } from '../../../model/ids.ts'
import { removeIfPresent } from '../files/file-io.ts'
import { type DirectoryEntry, type FileSystem, joinPath } from '../files/file-system.ts'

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

function isDeletedLogFile(name: string): boolean {
  return DELETED_LOG_NAME.test(name)
}

function baseOffsetOfIndexFile(name: string): Offset | null {
  for (const suffix of [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX]) {
    if (name.length === BASE_OFFSET_DIGITS + suffix.length && name.endsWith(suffix))
      return baseOffsetOfLogFile(name.slice(0, BASE_OFFSET_DIGITS) + LOG_SUFFIX)
  }
  return null
}

interface LogFiles {
  readonly baseOffsets: readonly Offset[]
  /** Paths to remove: `.deleted` files left by a crash, and segments and indexes below the log start offset. */
  readonly leftoverPaths: readonly string[]
}

/** Sorts a log's files into live segments and leftovers. Segments that end at or below `startOffset` count as deleted. */
export function findLogFiles(
  names: readonly string[],
  { path, startOffset }: { readonly path: string; readonly startOffset: Offset },
): LogFiles {
  const baseOffsets = names
    .map(baseOffsetOfLogFile)
    .filter((offset) => offset !== null)
    .sort((a, b) => a - b)
  const leftoverPaths = names.filter(isDeletedLogFile).map((name) => joinPath(path, name))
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
