// Atomically replaces old segments by the output of a compaction. The file names record the progress:
//
//   <base>.log.cleaned        the new segment while it is being written; discarded after a crash
//   <base>-<end>.log.swap     the new segment, complete and durable; it replaces all segments that start in [base, end)
//   <base>.log.deleted        an old segment, which can be removed
//
// The rename to `.swap` is the commit point: a crash before it leaves the old segments, and after it startup completes the
// remaining steps, which are idempotent.
import type { Offset } from '../../../model/ids.ts'
import { removeIfPresent } from '../files/file-io.ts'
import { type FileSystem, joinPath } from '../files/file-system.ts'
import {
  baseOffsetOfLogFile,
  formatBaseOffset,
  removeIndexFiles,
  renameToDeleted,
  type SegmentFilePaths,
  segmentFiles,
} from './segment-files.ts'

const CLEANED_SUFFIX = '.cleaned'
const CLEANED_FILE_NAME = /^\d{20}\.log\.cleaned$/
const SWAP_FILE_NAME = /^(\d{20})-(\d{20})\.log\.swap$/

/** The offset range of the new segment; `endOffset` is exclusive. */
export interface SwapRange {
  readonly baseOffset: Offset
  readonly endOffset: Offset
}

export function compactionOutputPath(files: SegmentFilePaths): string {
  return `${files.log}${CLEANED_SUFFIX}`
}

/** The commit point of a swap: renames the fsynced new segment to `.swap`, so that it survives a crash. */
export async function commitSwap(
  fileSystem: FileSystem,
  { directory, range }: { readonly directory: string; readonly range: SwapRange },
): Promise<void> {
  await fileSystem.rename(
    compactionOutputPath(segmentFiles(directory, range.baseOffset)),
    swapPath(directory, range),
  )
  await fileSystem.syncDirectory(directory)
}

/**
 * Renames the old segments to `.deleted`, and the new one into place. The first old segment is renamed too, rather than
 * overwritten: reads in flight have it open, and Windows cannot replace an open file.
 * @param swap `replaced`: the base offsets of the old segments that are still in place, in order.
 * @returns the files that can be removed; the next startup would remove them too.
 */
export async function finishSwap(
  fileSystem: FileSystem,
  swap: { readonly directory: string; readonly range: SwapRange; readonly replaced: readonly Offset[] },
): Promise<string[]> {
  const { directory, range, replaced } = swap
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
  { directory, names }: { readonly directory: string; readonly names: readonly string[] },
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
    await finishSwap(fileSystem, { directory, range, replaced })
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
