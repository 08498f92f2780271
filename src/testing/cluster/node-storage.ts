// The disk of a test cluster's node: in memory, or a directory on this machine.
import type { FileSystem } from '../../io/storage/files/file-system.ts'
import {
  MemoryFileSystem,
  type MemoryFileSystemOptions,
  type PowerLoss,
} from '../../io/storage/files/memory-file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import { HaltingFileSystem } from './halting-file-system.ts'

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

export interface DirectoryStorageOptions {
  readonly fileSystem: FileSystem
  readonly directory: string
  /** The name of the data directory. Each disk replacement gets a new suffix. */
  readonly name: string
}

export class DirectoryStorage implements NodeStorage {
  readonly #options: DirectoryStorageOptions
  #fileSystem: HaltingFileSystem
  #diskGeneration = 1

  constructor(options: DirectoryStorageOptions) {
    this.#options = options
    this.#fileSystem = new HaltingFileSystem(options.fileSystem)
  }

  get path(): string {
    const { directory, name } = this.#options
    return `${directory}/${name}${this.#diskGeneration === 1 ? '' : `-disk-${this.#diskGeneration}`}`
  }

  get fileSystem(): FileSystem {
    return this.#fileSystem
  }

  async afterKill(): Promise<void> {
    const halted = this.#fileSystem.halt()
    this.#fileSystem = new HaltingFileSystem(this.#options.fileSystem)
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
