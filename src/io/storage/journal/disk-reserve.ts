// A file that holds disk space for the journaled bytes that are not in their segments yet. Those records are acknowledged, so a
// checkpoint or a replay must be able to write them even if another process has filled the disk.
import { fillFile, removeIfPresent } from '../files/file-io.ts'
import type { FileSystem } from '../files/file-system.ts'

export const JOURNAL_RESERVE_FILE = 'journal-reserve'

interface DiskReserveOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly sizeBytes: number
}

export class DiskReserve {
  readonly #options: DiskReserveOptions
  #isHeld = false
  #pendingRelease: Promise<void> | null = null

  constructor(options: DiskReserveOptions) {
    this.#options = options
  }

  /** The journal accepts appends only while this is true. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /** Creates the file, unless it exists with the right size. Leaves no file if it fails or is stopped. */
  async acquire(isStopped: () => boolean): Promise<void> {
    const { fileSystem, path, sizeBytes } = this.#options
    await this.#pendingRelease
    this.#pendingRelease = null
    const isFilled = await fillFile(fileSystem, { path, sizeBytes, isStopped })
    this.#isHeld = isFilled && this.#pendingRelease === null
  }

  /** Gives the space back to the file system. */
  release(): Promise<void> {
    const { fileSystem, path } = this.#options
    this.#isHeld = false
    // A reserve that cannot be removed only means that the write which needs its space fails again.
    this.#pendingRelease ??= removeIfPresent(fileSystem, path).catch(() => {})
    return this.#pendingRelease
  }
}
