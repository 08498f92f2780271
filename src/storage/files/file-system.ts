// This room holds the file system port, its implementations and what guards it. All storage goes through the port, so the same
// code runs on real disks and on an in-memory disk that loses power.
//
// Storage assumes no more than this of a disk:
// - Bytes are durable once a sync that began after their write returned has itself returned. The length of a file counts as its
//   bytes do.
// - At power loss each unsynced 512-byte sector is lost or kept on its own, in any combination. Synced bytes that were being
//   overwritten are then the old or the new ones; lost bytes by which a file grew read as zeros. Neighbouring bytes stay intact.
// - A name (created, linked, renamed or removed) is durable once its directory has been synced. Changes of one directory become
//   durable in the order they were made. A rename replaces its target atomically.
// - After a failed sync it is unknown which bytes reached the disk, and a later successful sync proves nothing: the kernel may
//   have dropped the bytes and marked them clean (STO-12).
//
// Every method rejects with an Error that has the POSIX name of the problem as its `code` (ENOENT, EEXIST, EIO, ENOSPC and so
// on). Paths use '/'. Calls for one handle may overlap and then take effect in any order.
import { isError } from '../../base/type-checks.ts'

/** An open file. Using it after `close` is a bug of the caller and rejects with EBADF. */
export interface FileHandle {
  /**
   * Reads into the target, as many bytes as it has room for.
   * @param position bytes from the start of the file.
   * @returns the bytes read: fewer than asked for at any time, 0 only at the end of the file.
   */
  read(target: Uint8Array, position: number): Promise<number>
  /**
   * Writes the parts one after another. They must not change until the call has returned.
   * @param position bytes from the start of the file; beyond its end, the gap reads as zero.
   * @returns the bytes written, which may be FEWER than given, also none: the caller loops (`writeFully`).
   */
  write(parts: readonly Uint8Array[], position: number): Promise<number>
  /** Makes durable everything whose write or truncation had returned before this was called (fdatasync). */
  sync(): Promise<void>
  truncate(sizeBytes: number): Promise<void>
  /** Bytes of the file as it reads now, which need not be durable. */
  size(): Promise<number>
  close(): Promise<void>
}

export type ReadableFile = Pick<FileHandle, 'read'>

/** `read` and `read-write` need the file to exist (else ENOENT); `create` makes it when absent and keeps what is there. */
export type OpenMode = 'read' | 'read-write' | 'create'

export interface DirectoryEntry {
  readonly name: string
  readonly isDirectory: boolean
}

/** The space on the disk of a path. */
export interface DiskSpace {
  /** The space that is used, by any process, and the space that is available to this one. */
  readonly totalBytes: number
  /** The space that this process can still use. */
  readonly availableBytes: number
}

export interface FileSystem {
  open(path: string, mode: OpenMode): Promise<FileHandle>
  /** The entries of a directory, sorted by name (by UTF-16 units) so that runs are repeatable. */
  list(directory: string): Promise<readonly DirectoryEntry[]>
  exists(path: string): Promise<boolean>
  /** Gives a file a second name. Rejects with EEXIST when that name is taken: at most one of several callers gets it. */
  link(path: string, newPath: string): Promise<void>
  /** Renames a file or directory within its directory; a file replaces the file that has the new name. */
  rename(path: string, newPath: string): Promise<void>
  /** Removes the name of a file; open handles keep the file until they are closed. */
  remove(path: string): Promise<void>
  /** Makes the directory and the missing ones above it; does nothing when it exists. */
  makeDirectory(path: string): Promise<void>
  /** Lets only its owner enter the directory. Absent where there are no other accounts. */
  makePrivate?(directory: string): Promise<void>
  /** Removes an empty directory (else ENOTEMPTY). */
  removeDirectory(path: string): Promise<void>
  /**
   * Makes durable every earlier change of names in this directory, not below it. An error EMFILE or ENFILE means that the sync
   * has not begun; it says nothing about the disk.
   */
  syncDirectory(path: string): Promise<void>
  /**
   * The space on the disk of an existing file or directory (else ENOENT). A hint: other processes use the disk too, and a quota
   * may refuse a write (ENOSPC, EDQUOT) that should fit.
   */
  space(path: string): Promise<DiskSpace>
}

/** The POSIX name of an error; undefined when it has none. */
export function fileErrorCodeOf(thrown: unknown): string | undefined {
  if (!isError(thrown) || !('code' in thrown)) return undefined
  return typeof thrown.code === 'string' ? thrown.code : undefined
}

/** Space or descriptors have run out: the call had no effect, and the same call can succeed later. */
const PASSING_CODES: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE'])

/**
 * Whether a call failed only because space or descriptors have run out for the moment. Not for syncs: a sync that fails for want
 * of space has failed like any other.
 */
export function isPassing(thrown: unknown): boolean {
  const code = fileErrorCodeOf(thrown)
  return code !== undefined && PASSING_CODES.has(code)
}

/** Whether the process or the machine has no descriptor left. No call for an open file fails with it. */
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

export function joinPath(directory: string, name: string): string {
  return directory.endsWith('/') ? `${directory}${name}` : `${directory}/${name}`
}

/** The directory a path lies in; '.' for a bare name. */
export function directoryOf(path: string): string {
  const slash = path.lastIndexOf('/')
  if (slash < 0) return '.'
  return slash === 0 ? '/' : path.slice(0, slash)
}
