// A file system wrapper that rejects writes, so that inspection commands cannot modify the data directory of a running broker.
import type { FileHandle, FileSystem } from '../files/file-system.ts'

class ReadOnlyError extends Error {
  override readonly name = 'ReadOnlyError'
  readonly code = 'EROFS'
}

export function readOnlyFileSystem(fileSystem: FileSystem): FileSystem {
  return {
    holds: fileSystem.holds && { ...fileSystem.holds, hold: () => null },
    async open(path, mode) {
      if (mode !== 'read') return rejectReadOnly(`open of ${path} for writing`)
      return readOnlyHandle(await fileSystem.open(path, 'read'), path)
    },
    list: (directory) => fileSystem.list(directory),
    exists: (path) => fileSystem.exists(path),
    space: (path) => fileSystem.space(path),
    link: (path) => rejectReadOnly(`link of ${path}`),
    rename: (path) => rejectReadOnly(`rename of ${path}`),
    remove: (path) => rejectReadOnly(`removal of ${path}`),
    makeDirectory: (path) => rejectReadOnly(`making of ${path}`),
    removeDirectory: (path) => rejectReadOnly(`removal of ${path}`),
    syncDirectory: (path) => rejectReadOnly(`sync of ${path}`),
  }
}

function readOnlyHandle(handle: FileHandle, path: string): FileHandle {
  return {
    read: (target, position) => handle.read(target, position),
    write: () => rejectReadOnly(`write to ${path}`),
    sync: () => rejectReadOnly(`sync of ${path}`),
    truncate: () => rejectReadOnly(`truncation of ${path}`),
    size: () => handle.size(),
    close: () => handle.close(),
  }
}

function rejectReadOnly(operation: string): Promise<never> {
  return Promise.reject(new ReadOnlyError(`EROFS: ${operation}, but this file system is only read`))
}
