// The disk of a test cluster's node: in memory, or a directory on this machine.

import { deferred } from '../../base/async/promises.ts'
import type {
  DirectoryEntry,
  DiskSpace,
  FileHandle,
  FileSystem,
  OpenMode,
} from '../../io/storage/files/file-system.ts'
import {
  MemoryFileSystem,
  type MemoryFileSystemOptions,
  type PowerLoss,
} from '../../io/storage/files/memory-file-system.ts'
import { NodeFileSystem } from '../../io/storage/files/node-file-system.ts'
import { VltavaError } from '../../model/errors.ts'

/** A node's disk. Its content survives restarts. */
export interface NodeStorage {
  /** The value for `log.dir`. */
  readonly path: string
  readonly fileSystem: FileSystem
  /** Abandons the file operations of the process. Written data is kept. */
  afterKill(): Promise<void>
  /** Simulates a power failure: unsynced data is lost, except for what `loss` keeps. */
  afterPowerLoss(loss: PowerLoss): void
  replaceWithEmptyDisk(): void
}

export class MemoryStorage implements NodeStorage {
  readonly path = '/data'
  #fileSystem: MemoryFileSystem

  /** @param firstRun disk faults that apply until the node's first restart */
  constructor(firstRun: MemoryFileSystemOptions = {}) {
    this.#fileSystem = new MemoryFileSystem(firstRun)
  }

  get fileSystem(): FileSystem {
    return this.#fileSystem
  }

  afterKill(): Promise<void> {
    this.#fileSystem = this.#fileSystem.afterKill()
    return Promise.resolve()
  }

  afterPowerLoss(loss: PowerLoss): void {
    this.#fileSystem = this.#fileSystem.afterPowerLoss(loss)
  }

  replaceWithEmptyDisk(): void {
    this.#fileSystem = new MemoryFileSystem()
  }
}

export class DirectoryStorage implements NodeStorage {
  readonly #firstPath: string
  readonly #realFileSystem = new NodeFileSystem()
  #fileSystem = new HaltingFileSystem(this.#realFileSystem)
  #diskGeneration = 1

  constructor(path: string) {
    this.#firstPath = path
  }

  /** Each replaced disk gets a new suffix. */
  get path(): string {
    return `${this.#firstPath}${this.#diskGeneration === 1 ? '' : `-disk-${this.#diskGeneration}`}`
  }

  get fileSystem(): FileSystem {
    return this.#fileSystem
  }

  async afterKill(): Promise<void> {
    const halted = this.#fileSystem.halt()
    this.#fileSystem = new HaltingFileSystem(this.#realFileSystem)
    await halted
  }

  afterPowerLoss(): void {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      "losePower: a directory of this machine cannot lose its power; start the cluster with storage: 'memory'.",
    )
  }

  replaceWithEmptyDisk(): void {
    this.#diskGeneration++
  }
}

/** Wraps a real file system to simulate a killed process: once halted, it starts no operation and settles no promise. */
export class HaltingFileSystem implements FileSystem {
  readonly #fileSystem: FileSystem
  readonly #openHandles = new Set<FileHandle>()
  #isHalted = false
  #operationsInFlight = 0
  readonly #idle = deferred<void>()

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem
  }

  /** Resolves when no operation is in progress and every file is closed. */
  async halt(): Promise<void> {
    this.#isHalted = true
    if (this.#operationsInFlight > 0) await this.#idle.promise
    await Promise.all([...this.#openHandles].map((handle) => handle.close()))
    this.#openHandles.clear()
  }

  open(path: string, mode: OpenMode): Promise<FileHandle> {
    return this.#runUnlessHalted(async () => {
      const handle = await this.#fileSystem.open(path, mode)
      this.#openHandles.add(handle)
      return this.#wrapHandle(handle)
    })
  }

  list(directory: string): Promise<readonly DirectoryEntry[]> {
    return this.#runUnlessHalted(() => this.#fileSystem.list(directory))
  }

  exists(path: string): Promise<boolean> {
    return this.#runUnlessHalted(() => this.#fileSystem.exists(path))
  }

  link(path: string, newPath: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.link(path, newPath))
  }

  rename(path: string, newPath: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.rename(path, newPath))
  }

  remove(path: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.remove(path))
  }

  makeDirectory(path: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.makeDirectory(path))
  }

  removeDirectory(path: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.removeDirectory(path))
  }

  syncDirectory(path: string): Promise<void> {
    return this.#runUnlessHalted(() => this.#fileSystem.syncDirectory(path))
  }

  space(path: string): Promise<DiskSpace> {
    return this.#runUnlessHalted(() => this.#fileSystem.space(path))
  }

  #wrapHandle(handle: FileHandle): FileHandle {
    return {
      read: (target, position) => this.#runUnlessHalted(() => handle.read(target, position)),
      write: (parts, position) => this.#runUnlessHalted(() => handle.write(parts, position)),
      sync: () => this.#runUnlessHalted(() => handle.sync()),
      truncate: (sizeBytes) => this.#runUnlessHalted(() => handle.truncate(sizeBytes)),
      size: () => this.#runUnlessHalted(() => handle.size()),
      close: () =>
        this.#runUnlessHalted(() => {
          this.#openHandles.delete(handle)
          return handle.close()
        }),
    }
  }

  #runUnlessHalted<T>(operation: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#isHalted) return
      this.#operationsInFlight++
      const settle = (deliver: () => void): void => {
        this.#operationsInFlight--
        if (!this.#isHalted) deliver()
        else if (this.#operationsInFlight === 0) this.#idle.resolve()
      }
      operation().then(
        (value) => settle(() => resolve(value)),
        (error: Error) => settle(() => reject(error)),
      )
    })
  }
}
