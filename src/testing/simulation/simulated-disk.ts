// The disk of a simulated node. Its content survives restarts, operations take virtual time, and faults can be injected.
import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import { posixError } from '../../io/storage/files/file-system.ts'
import {
  type FileOperation,
  type FileRules,
  type InjectedFault,
  MemoryFileSystem,
  type MemoryFileSystemOptions,
  randomPowerLoss,
} from '../../io/storage/files/memory-file-system.ts'
import { JOURNAL_FILE } from '../../io/storage/journal/journal-file.ts'
import { randomChance, randomExponential } from '../process/random-choices.ts'

export interface DiskFaults {
  /** Multiplies all delays; 1 is healthy. */
  readonly latencyMultiplier: number
  /** How many of 1,000 writes store only part of their bytes, which POSIX always allows. */
  readonly shortWritesPerMille: number
  /** How many of 1,000 fsyncs fail. A failed fsync may lose its data. */
  readonly failedSyncsPerMille: number
  /** Whether mkdir, link, and all writes except those to the preallocated journal fail with ENOSPC. */
  readonly full: boolean
  /** Whether only segment writes fail with ENOSPC, as on a real node, which rejects records while checkpoints still fit. */
  readonly isFullForSegmentWrites: boolean
}

export const HEALTHY_DISK: DiskFaults = {
  latencyMultiplier: 1,
  shortWritesPerMille: 0,
  failedSyncsPerMille: 0,
  full: false,
  isFullForSegmentWrites: false,
}

export interface DiskSpeed {
  readonly syncMs: number
  readonly otherMs: number
}

export type DiskFaultName = 'short-write' | 'failed-sync' | 'disk-full'

export interface SimulatedDiskOptions {
  readonly random: Random
  readonly speed: DiskSpeed
  readonly rules?: FileRules | undefined
  readonly onEvent: (text: string) => void
  readonly onFault: (name: DiskFaultName) => void
}

const OPERATIONS_NEEDING_SPACE: ReadonlySet<FileOperation['kind']> = new Set([
  'write',
  'makeDirectory',
  'link',
])
const PREALLOCATED_FILE = `/${JOURNAL_FILE}`
const SEGMENT_PATH_PATTERN = /\/topics\/.*\.log$/
/**
 * The share of operations other than fsync that take no virtual time, as if served by the page cache. The same share of those also
 * completes without a timer.
 */
const ZERO_LATENCY_IO_PERCENT = 40

export class SimulatedDisk {
  faults: DiskFaults = HEALTHY_DISK
  /** Added to the time of each operation. Unlike `faults`, it outlasts the end of all faults. */
  extraDelayMs: (kind: FileOperation['kind']) => number = () => 0
  readonly #options: SimulatedDiskOptions
  readonly #fileSystemOptions: MemoryFileSystemOptions
  #fileSystem: MemoryFileSystem
  /** The clock of the node process that uses this disk; null before the first start. */
  #clock: Clock | null = null

  constructor(options: SimulatedDiskOptions) {
    this.#options = options
    this.#fileSystemOptions = {
      rules: options.rules,
      onOperation: (operation) => this.#onOperation(operation),
    }
    this.#fileSystem = new MemoryFileSystem(this.#fileSystemOptions)
  }

  get fileSystem(): MemoryFileSystem {
    return this.#fileSystem
  }

  /** Attaches a new process. Its file operations complete on its clock. */
  attach(clock: Clock): void {
    this.#clock = clock
  }

  /** Abandons the file operations of a killed process. Written data is kept. */
  afterKill(): void {
    this.#fileSystem = this.#fileSystem.afterKill(this.#fileSystemOptions)
  }

  /** Each unsynced sector is randomly lost or kept. */
  afterPowerLoss(): void {
    this.#fileSystem = this.#fileSystem.afterPowerLoss(
      randomPowerLoss(this.#options.random),
      this.#fileSystemOptions,
    )
  }

  /** Takes a snapshot of the volume. Call the result once, while the node is down, to roll the disk back. */
  snapshot(): () => void {
    const copy = this.#fileSystem.snapshot(this.#fileSystemOptions)
    return () => {
      this.#fileSystem.halt()
      this.#fileSystem = copy
    }
  }

  replaceWithEmptyDisk(): void {
    this.#fileSystem.halt()
    this.#fileSystem = new MemoryFileSystem(this.#fileSystemOptions)
  }

  #onOperation({ kind, path, sequence }: FileOperation): InjectedFault | Promise<InjectedFault> {
    const { random, onEvent } = this.#options
    onEvent(`disk #${sequence} ${kind} ${path}`)
    const fault = this.#randomFault(kind, path)
    const delayMs = this.#randomDelayMs(kind) + this.extraDelayMs(kind)
    const clock = this.#clock
    if (clock === null) return fault
    if (delayMs === 0 && randomChance(random, ZERO_LATENCY_IO_PERCENT)) return fault
    return new Promise((resolve) => clock.setTimer(delayMs, () => resolve(fault)))
  }

  #randomFault(kind: FileOperation['kind'], path: string): InjectedFault {
    const { random, onFault } = this.#options
    const { shortWritesPerMille, failedSyncsPerMille, full, isFullForSegmentWrites } = this.faults
    if (
      (full && OPERATIONS_NEEDING_SPACE.has(kind) && !path.endsWith(PREALLOCATED_FILE)) ||
      (isFullForSegmentWrites && kind === 'write' && SEGMENT_PATH_PATTERN.test(path))
    ) {
      onFault('disk-full')
      return posixError('ENOSPC', path)
    }
    if (kind === 'write' && shortWritesPerMille > 0 && random.below(1_000) < shortWritesPerMille) {
      onFault('short-write')
      return { writeBytes: 1 + random.below(64) }
    }
    if (kind === 'sync' && failedSyncsPerMille > 0 && random.below(1_000) < failedSyncsPerMille) {
      onFault('failed-sync')
      return posixError('EIO', path)
    }
    return undefined
  }

  #randomDelayMs(kind: FileOperation['kind']): number {
    const { random, speed } = this.#options
    const isSync = kind === 'sync' || kind === 'syncDirectory'
    if (!isSync && randomChance(random, ZERO_LATENCY_IO_PERCENT)) return 0
    const meanMs = (isSync ? speed.syncMs : speed.otherMs) * this.faults.latencyMultiplier
    return meanMs * randomExponential(random)
  }
}
