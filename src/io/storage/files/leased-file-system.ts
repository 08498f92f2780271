// Wraps the file system of a data directory, so that a process that has lost the directory's lock cannot change it (STO-22). Another
// process may take the lock over while this one is frozen. Each check of the lock therefore permits writes only for a few seconds, which is
// the write lease (directory/lock-lease.ts). Once the lease has expired, a change waits for a new check, and fails if the lock is lost.
import type { FileHandle, FileSystem } from './file-system.ts'

export interface WriteLease {
  readonly isValid: boolean
  /** Renews an expired lease. Rejects if the lock is lost. */
  whenValid(): Promise<void>
}

export function leasedFileSystem(base: FileSystem, lease: WriteLease): FileSystem {
  const change = <T>(run: () => Promise<T>): Promise<T> =>
    lease.isValid ? run() : lease.whenValid().then(run)
  // Check again after a write or an fsync. If it ended after a takeover, it must not be acknowledged: the new owner may not have seen it.
  const confirm = <T>(result: T): T | Promise<T> =>
    lease.isValid ? result : lease.whenValid().then(() => result)
  const leased = (handle: FileHandle): FileHandle => ({
    read: (target, position, isLookup) => handle.read(target, position, isLookup),
    write: (parts, position) => change(() => handle.write(parts, position)).then(confirm),
    sync: () => change(() => handle.sync()).then(confirm),
    truncate: (sizeBytes) => change(() => handle.truncate(sizeBytes)),
    size: () => handle.size(),
    close: () => handle.close(),
  })
  return {
    open: (path, mode) =>
      mode === 'read' ? base.open(path, mode) : change(() => base.open(path, mode)).then(leased),
    openWriteThrough: base.openWriteThrough && ((path) => base.openWriteThrough!(path).then(leased)),
    list: (directory) => base.list(directory),
    exists: (path) => base.exists(path),
    space: (path) => base.space(path),
    link: (path, newPath) => change(() => base.link(path, newPath)),
    rename: (path, newPath) => change(() => base.rename(path, newPath)),
    remove: (path) => change(() => base.remove(path)),
    makeDirectory: (path) => change(() => base.makeDirectory(path)),
    removeDirectory: (path) => change(() => base.removeDirectory(path)),
    syncDirectory: (path) => change(() => base.syncDirectory(path)).then(confirm),
    ...(base.makePrivate && { makePrivate: (path: string) => change(() => base.makePrivate!(path)) }),
    ...(base.identify && { identify: (path: string) => base.identify!(path) }),
  }
}
