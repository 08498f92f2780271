// Lets changes reach a data directory only while its lock is known to be ours. A process that was frozen may have been replaced,
// so it checks the lock before its next write (STO-22).
import type { FileHandle, FileSystem } from './file-system.ts'

export interface WriteLease {
  readonly isValid: boolean
  /** Renews an expired lease. Rejects if the lock is lost. */
  whenValid(): Promise<void>
}

export function leasedFileSystem(base: FileSystem, lease: WriteLease): FileSystem {
  const change = <T>(run: () => Promise<T>): Promise<T> =>
    lease.isValid ? run() : lease.whenValid().then(run)
  // What becomes durable after a takeover must not be acknowledged: the successor may not have seen it.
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
