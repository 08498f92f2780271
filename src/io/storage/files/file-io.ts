// FileSystem helpers: loops over short reads and writes, and the directory fsyncs that make new entries durable.
import { totalBytes } from '../../../base/bytes.ts'
import {
  directoryOf,
  type FileHandle,
  type FileSystem,
  fileErrorCodeOf,
  isNotFound,
  joinPath,
  type ReadableFile,
} from './file-system.ts'

/** A write returned 0 bytes without an error; retrying would loop forever. */
class NothingWrittenError extends Error {
  override readonly name = 'NothingWrittenError'
  readonly code = 'EIO'
}

/**
 * Reads until `target` is full or the file ends. Returns the number of bytes read.
 * @param isLookup marks a small read that the page cache will probably serve, and that may therefore run on the calling thread
 */
export async function readFully(
  handle: ReadableFile,
  target: Uint8Array,
  position: number,
  isLookup = false,
): Promise<number> {
  let filled = await handle.read(target, position, isLookup)
  while (filled < target.length) {
    const read = await handle.read(target.subarray(filled), position + filled)
    if (read === 0) break
    filled += read
  }
  return filled
}

export interface FileRange {
  readonly position: number
  readonly endPosition: number
}

/** The result is shorter if the file ends early. */
export async function readRange(handle: ReadableFile, range: FileRange): Promise<Uint8Array> {
  const bytes = new Uint8Array(range.endPosition - range.position)
  return bytes.subarray(0, await readFully(handle, bytes, range.position))
}

export async function writeFully(
  handle: FileHandle,
  parts: readonly Uint8Array[],
  position: number,
): Promise<void> {
  let left = parts
  let leftBytes = totalBytes(parts)
  let at = position
  while (leftBytes > 0) {
    const written = await handle.write(left, at)
    if (written === leftBytes) return
    if (written <= 0) throw new NothingWrittenError(`the file took none of ${leftBytes} bytes`)
    leftBytes -= written
    at += written
    left = skipBytes(left, written)
  }
}

function skipBytes(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let skip = bytes
  let first = 0
  while (skip >= parts[first]!.length) skip -= parts[first++]!.length
  return [parts[first]!.subarray(skip), ...parts.slice(first + 1)]
}

/** null if the file does not exist. */
export async function readSmallFile(fileSystem: FileSystem, path: string): Promise<Uint8Array | null> {
  let handle: FileHandle
  try {
    handle = await fileSystem.open(path, 'read')
  } catch (error) {
    if (isNotFound(error)) return null
    throw error
  }
  try {
    const endPosition = await handle.size()
    return endPosition === 0 ? new Uint8Array(0) : await readRange(handle, { position: 0, endPosition })
  } finally {
    await handle.close()
  }
}

/** Each chunk is fsynced, because one large fsync would stall those of all other files. */
const FILL_CHUNK_BYTES = 1024 * 1024

/**
 * Allocates a file by writing zeros, unless it already has that size. Removes it again after an error or a stop.
 * @returns false if it was stopped.
 */
export async function fillFile(
  fileSystem: FileSystem,
  file: { readonly path: string; readonly sizeBytes: number; readonly isStopped: () => boolean },
): Promise<boolean> {
  const { path, sizeBytes, isStopped } = file
  const handle = await fileSystem.open(path, 'create')
  let position = 0
  try {
    if ((await handle.size()) === sizeBytes) position = sizeBytes
    else await handle.truncate(0)
    const zeros = new Uint8Array(Math.min(FILL_CHUNK_BYTES, sizeBytes - position))
    while (position < sizeBytes && !isStopped()) {
      const chunk = zeros.subarray(0, sizeBytes - position)
      await writeFully(handle, [chunk], position)
      await handle.sync()
      position += chunk.length
    }
    return position === sizeBytes
  } finally {
    await handle.close()
    if (position < sizeBytes) await removeIfPresent(fileSystem, path)
  }
}

export async function removeIfPresent(fileSystem: FileSystem, path: string): Promise<void> {
  try {
    await fileSystem.remove(path)
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}

/** Like `mkdir -p`, and fsyncs the parents so that the new directories are durable. */
export async function makeDurableDirectory(fileSystem: FileSystem, path: string): Promise<void> {
  // Sync even if the directory exists: an earlier process may have crashed between mkdir and fsync.
  const created = [path]
  let parent = directoryOf(path)
  while (!(await fileSystem.exists(parent)) && directoryOf(parent) !== parent) {
    created.push(parent)
    parent = directoryOf(parent)
  }
  await fileSystem.makeDirectory(path)
  for (const directory of created) await fileSystem.syncDirectory(directoryOf(directory))
}

/** Fsyncs all ancestor directories, as far as permissions allow: an earlier process may have crashed before it could. */
export async function syncAncestors(fileSystem: FileSystem, path: string): Promise<void> {
  for (let at = path; directoryOf(at) !== at; at = directoryOf(at)) {
    try {
      await fileSystem.syncDirectory(directoryOf(at))
    } catch (error) {
      const code = fileErrorCodeOf(error)
      // EROFS: the root of macOS is a read-only volume.
      if (code === 'EACCES' || code === 'EPERM' || code === 'EROFS') return
      throw error
    }
  }
}

export async function removeTree(fileSystem: FileSystem, path: string): Promise<void> {
  try {
    for (const entry of await fileSystem.list(path)) {
      const child = joinPath(path, entry.name)
      await (entry.isDirectory ? removeTree(fileSystem, child) : removeIfPresent(fileSystem, child))
    }
    await fileSystem.removeDirectory(path)
  } catch (error) {
    if (!isNotFound(error)) throw error
  }
}
