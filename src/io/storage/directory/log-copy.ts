// Copies the tail of a log, which is its batches from one offset to the log end, into one file in the format of a segment. A replica does
// this before it discards records that may still be needed (saved-tails.ts, point-copies.ts).
import { totalBytes } from '../../../base/bytes.ts'
import type { Offset } from '../../../model/ids.ts'
import { type FileHandle, type FileSystem, removeIfPresent, writeFully } from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import { offsetAfter } from '../segment/tail-cache.ts'

export const COPY_CHUNK_BYTES = 1024 * 1024

export interface Tail {
  /** It must not be appended to or truncated during the copy. */
  readonly log: PartitionLog
  readonly offset: Offset
  readonly isCancelled: () => boolean
}

/** The size of the tail in bytes. It is an upper bound, because the offset index is sparse. */
export async function sizeOfTail({ log, offset }: Tail): Promise<number> {
  let sizeBytes = 0
  for (const segment of log.files.segments.all.filter(({ endOffset }) => endOffset > offset)) {
    const firstOffset = Math.max(offset, segment.baseOffset)
    sizeBytes += await segment.use(
      async (view) => view.sizeBytes - view.offsetIndex.floor(firstOffset).position,
    )
  }
  return sizeBytes
}

/**
 * Copies the batches from the tail's offset to the log end, except corrupt ones. The file is whole or absent, but the caller must
 * still fsync its directory.
 * @param file `isValid` is the last check before the file gets its name
 * @returns false if the copy was cancelled or is not valid
 */
export async function copyTail(
  fileSystem: FileSystem,
  tail: Tail,
  file: { readonly path: string; readonly partialPath: string; readonly isValid?: () => boolean },
): Promise<boolean> {
  try {
    const handle = await fileSystem.open(file.partialPath, 'create')
    try {
      if (!(await writeBatches(tail, handle)) || file.isValid?.() === false) return false
    } finally {
      await handle.close()
    }
    await fileSystem.rename(file.partialPath, file.path)
    return true
  } finally {
    await removeIfPresent(fileSystem, file.partialPath)
  }
}

/** Returns false if the copy was cancelled. A read that finds new corruption throws, and the next attempt skips that range. */
async function writeBatches(
  { log, offset: firstOffset, isCancelled }: Tail,
  handle: FileHandle,
): Promise<boolean> {
  const endOffset = log.logEndOffset
  let position = 0
  await handle.truncate(0)
  for (let offset = firstOffset; offset < endOffset; ) {
    if (isCancelled()) return false
    const corrupt = log.health.corruptRangeAt(offset)
    if (corrupt !== undefined) {
      offset = corrupt.endOffset
      continue
    }
    const batches = await log.read({ offset, endOffset, maxBytes: COPY_CHUNK_BYTES, atLeastOneBatch: true })
    await writeFully(handle, batches, position)
    // One large fsync would stall those of all other files.
    await handle.sync()
    position += totalBytes(batches)
    offset = offsetAfter(batches)
  }
  return true
}
