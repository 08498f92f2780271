import { deferred } from '../../base/async/deferred.ts'
import type {
  DirectoryEntry,
  DiskSpace,
  FileHandle,
  FileSystem,
  OpenMode,
} from '../../storage/files/file-system.ts'

/** Wraps a real file system to simulate a killed process: once halted, it starts no operation and settles no promise. */
export class HaltingFileSystem implements FileSystem {
  readonly #fileSystem: FileSystem
  readonly #openHandles = new Set<FileHandle>()
  #isHalted = false
  #inFlight = 0
  readonly #idle = deferred<void>()

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem
  }

  /** Resolves when no operation is in progress and every file is closed. */
  async halt(): Promise<void> {
    this.#isHalted = true
    if (this.#inFlight > 0) await this.#idle.promise
    await Promise.all([...this.#openHandles].map((handle) => handle.close()))
    this.#openHandles.clear()
  }

  open(path: string, mode: OpenMode): Promise<FileHandle> {
    return this.#run(async () => {
      const handle = await this.#fileSystem.open(path, mode)
      this.#openHandles.add(handle)
      return this.#wrapHandle(handle)
    })
  }

  list(directory: string): Promise<readonly DirectoryEntry[]> {
    return this.#run(() => this.#fileSystem.list(directory))
  }

  exists(path: string): Promise<boolean> {
    return this.#run(() => this.#fileSystem.exists(path))
  }

  link(path: string, newPath: string): Promise<void> {
    return this.#run(() => this.#fileSystem.link(path, newPath))
  }

  rename(path: string, newPath: string): Promise<void> {
    return this.#run(() => this.#fileSystem.rename(path, newPath))
  }

  remove(path: string): Promise<void> {
    return this.#run(() => this.#fileSystem.remove(path))
  }

  makeDirectory(path: string): Promise<void> {
    return this.#run(() => this.#fileSystem.makeDirectory(path))
  }

  removeDirectory(path: string): Promise<void> {
    return this.#run(() => this.#fileSystem.removeDirectory(path))
  }

  syncDirectory(path: string): Promise<void> {
    return this.#run(() => this.#fileSystem.syncDirectory(path))
  }

  space(path: string): Promise<DiskSpace> {
    return this.#run(() => this.#fileSystem.space(path))
  }

  #wrapHandle(handle: FileHandle): FileHandle {
    return {
      read: (target, position) => this.#run(() => handle.read(target, position)),
      write: (parts, position) => this.#run(() => handle.write(parts, position)),
      sync: () => this.#run(() => handle.sync()),
      truncate: (sizeBytes) => this.#run(() => handle.truncate(sizeBytes)),
      size: () => this.#run(() => handle.size()),
      close: () =>
        this.#run(() => {
          this.#openHandles.delete(handle)
          return handle.close()
        }),
    }
  }

  #run<T>(operation: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#isHalted) return
      this.#inFlight++
      const settle = (deliver: () => void): void => {
        this.#inFlight--
        if (!this.#isHalted) deliver()
        else if (this.#inFlight === 0) this.#idle.resolve()
      }
      operation().then(
        (value) => settle(() => resolve(value)),
        (error: Error) => settle(() => reject(error)),
      )
    })
  }
}
