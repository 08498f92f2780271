// The file system interface, its errors and paths, and the helpers that loop over short reads and writes. All storage code uses it, so the
// same code runs on real disks and on an in-memory disk that can simulate power loss.
//
// Storage assumes only this of a disk:
// - Bytes are durable once a sync that began after their write returned has itself returned. The same holds for the file size.
// - On power loss each unsynced 512-byte sector is lost or kept independently. Synced bytes that were being overwritten are then
//   the old or the new ones; lost bytes by which a file grew read as zeros. Neighbouring bytes stay intact.
// - A directory entry (created, linked, renamed or removed) is durable once its directory has been synced. Changes to one
//   directory become durable in order. A rename replaces its target atomically.
// - After a failed sync it is unknown which bytes reached the disk, and a later successful sync proves nothing: the kernel may
//   have dropped the bytes and marked them clean (STO-12).
//
// Every method rejects with an Error whose `code` is the POSIX name (ENOENT, EIO and so on). Calls on one handle may overlap and
// then take effect in any order. Paths use '/', or are absolute Windows paths; take them apart only with the functions of this file.
//
// Callers must also keep to the rules of Windows (windows-rules.ts): never rename over an open file, never reuse the name of a
// removed file that is still open, and fsync only handles that may write.

import { totalBytes } from '../../../base/bytes.ts'
import { isError } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'

/** The unit that a power loss keeps or loses whole. It is part of the journal's format. */
export const SECTOR_BYTES = 512

/** Calls after `close` reject with EBADF. */
export interface FileHandle {
  /**
   * Like pread(2). Returns the bytes read: a short read is always possible, 0 only at the end of the file.
   * @param isLookup marks a small read that the page cache will probably serve. It may run on the calling thread.
   */
  read(target: Uint8Array, position: number, isLookup?: boolean): Promise<number>
  /**
   * Like pwritev(2). The buffers must not change until the call has returned.
   * @param position if beyond the end of the file, the gap reads as zeros.
   * @returns the bytes written, which may be FEWER than given, even 0; see `writeFully`.
   */
  write(parts: readonly Uint8Array[], position: number): Promise<number>
  /** fdatasync: makes durable every write and truncation that returned before this call. */
  sync(): Promise<void>
  truncate(sizeBytes: number): Promise<void>
  /** The current size in bytes, which may not be durable yet. */
  size(): Promise<number>
  close(): Promise<void>
}

export type ReadableFile = Pick<FileHandle, 'read'>

/** `read` and `read-write` need the file to exist (else ENOENT); `create` creates it if absent and never truncates it. */
export type OpenMode = 'read' | 'read-write' | 'create'

export interface DirectoryEntry {
  readonly name: string
  readonly isDirectory: boolean
}

export interface DiskSpace {
  /** Used space plus `availableBytes`. */
  readonly totalBytes: number
  readonly availableBytes: number
}

/** Tells a directory from a copy of it. A rename keeps the identity, and so does a snapshot of the whole volume. */
export interface DirectoryIdentity {
  readonly inode: string
  /** In nanoseconds; empty if the file system does not record it. */
  readonly createdAt: string
}

/** A hold is a lock of the operating system on a file. It shows that a process is alive, because the kernel ends it with the process. */
export interface FileHolds {
  /** Creates the file, and holds it until the result is called. Returns null, and leaves no file, if the volume has no holds. */
  hold(path: string): (() => void) | null
  /** Only false is proof, because another program may have the file open. Null if the file is missing or cannot be probed. */
  isHeld(path: string): boolean | null
}

export interface FileSystem {
  /** Implemented on Linux, macOS and Windows. */
  readonly holds?: FileHolds | undefined
  open(path: string, mode: OpenMode): Promise<FileHandle>
  /**
   * Opens an existing file so that each write is durable when it returns (O_DSYNC), which saves the separate `sync` call. That says
   * nothing about writes through other handles. Not implemented where only `sync` reaches the medium.
   */
  readonly openWriteThrough?: ((path: string) => Promise<FileHandle>) | undefined
  /** Sorted by name (UTF-16 code units), so that runs are repeatable. */
  list(directory: string): Promise<readonly DirectoryEntry[]>
  exists(path: string): Promise<boolean>
  /** Creates a hard link. Rejects with EEXIST if `newPath` exists, so at most one of several callers succeeds. */
  link(path: string, newPath: string): Promise<void>
  /** Renames a file or directory within its directory, replacing an existing file, which must not be open. */
  rename(path: string, newPath: string): Promise<void>
  /** Unlinks a file; open handles keep it until they are closed. */
  remove(path: string): Promise<void>
  /** Like `mkdir -p`. */
  makeDirectory(path: string): Promise<void>
  /** Restricts the directory to its owner (mode 0700). Not implemented by file systems without users. */
  makePrivate?(directory: string): Promise<void>
  /** Not implemented by file systems that cannot be copied. */
  identify?(directory: string): Promise<DirectoryIdentity>
  /** Removes an empty directory (else ENOTEMPTY). */
  removeDirectory(path: string): Promise<void>
  /** Fsyncs the directory's own entries. EMFILE or ENFILE means that the sync never started, not that the disk failed. */
  syncDirectory(path: string): Promise<void>
  /**
   * Disk space at an existing path (else ENOENT). Only an estimate: other processes share the disk, and a quota may reject a
   * write (ENOSPC, EDQUOT) that should fit.
   */
  space(path: string): Promise<DiskSpace>
}

export function posixError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code })
}

export function fileErrorCodeOf(thrown: unknown): string | undefined {
  if (!isError(thrown) || !('code' in thrown)) return undefined
  return typeof thrown.code === 'string' ? thrown.code : undefined
}

/** Whether a call had no effect, for lack of space or descriptors, and may succeed later. A failed fsync is always fatal. */
export function isTransientError(thrown: unknown): boolean {
  return isOutOfSpace(thrown) || isOutOfDescriptors(thrown)
}

/** Whether the error is EMFILE or ENFILE, which calls on an open file never return. */
export function isOutOfDescriptors(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown)
  return code === 'EMFILE' || code === 'ENFILE'
}

export function isOutOfSpace(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown)
  return code === 'ENOSPC' || code === 'EDQUOT'
}

export function isNotFound(thrown: unknown): boolean {
  return fileErrorCodeOf(thrown) === 'ENOENT'
}

/** Like `isTransientError`, but also looks at the cause of a VltavaError. */
export function isTransientFailure(thrown: unknown): boolean {
  return isTransientError(thrown) || (thrown instanceof VltavaError && isTransientError(thrown.cause))
}

/** Whether an operator can fix the cause without a restart: disk space, descriptors, permissions, or a program that uses the files. */
export function isOperatorFixable(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown instanceof VltavaError ? thrown.cause : thrown)
  return isTransientFailure(thrown) || code === 'EACCES' || code === 'EPERM' || code === 'EBUSY'
}

/** Wraps an error that has a `code` as STORAGE_ERROR. Returns a VltavaError or anything else as it is. */
export function storageError(thrown: unknown): unknown {
  if (thrown instanceof VltavaError || fileErrorCodeOf(thrown) === undefined) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('STORAGE_ERROR', message, { cause: thrown })
}

/** A drive letter or a UNC share. In any other path a backslash is an ordinary character, as on Linux. */
const WINDOWS_ROOT = /^([A-Za-z]:[\\/]|\\\\[^\\/]+\\[^\\/]+\\?)/

/** `C:\`, `\\server\share\`, `/`, or nothing for a relative path. */
function rootOf(path: string): string {
  return path.startsWith('/') ? '/' : (WINDOWS_ROOT.exec(path)?.[0] ?? '')
}

function lastSeparatorOf(path: string): number {
  return Math.max(path.lastIndexOf('/'), WINDOWS_ROOT.test(path) ? path.lastIndexOf('\\') : -1)
}

export function joinPath(directory: string, name: string): string {
  const separator = rootOf(directory).includes('\\') ? '\\' : '/'
  return directory.endsWith(separator) ? `${directory}${name}` : `${directory}${separator}${name}`
}

/** A root is its own parent. */
export function directoryOf(path: string): string {
  return path.slice(0, Math.max(lastSeparatorOf(path), rootOf(path).length)) || '.'
}

export function baseNameOf(path: string): string {
  return path.slice(lastSeparatorOf(path) + 1)
}

/** The names below the root. */
export function pathComponents(path: string): string[] {
  const names = path.slice(rootOf(path).length).split(WINDOWS_ROOT.test(path) ? /[\\/]/ : '/')
  return names.filter((name) => name !== '' && name !== '.')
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

/** A write returned 0 bytes without an error; retrying would loop forever. */
class NothingWrittenError extends Error {
  override readonly name = 'NothingWrittenError'
  readonly code = 'EIO'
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
