// What all parts of one open data directory share. LogDirectory creates it once it holds the lock.
import type { SerialExecutor } from '../../../base/async/concurrency.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Random } from '../../../base/random.ts'
import type { DiskSpaceMonitor, StorageFailure } from './disk-health.ts'
import type { FileSystem } from './file-system.ts'

export interface DirectoryContext {
  readonly path: string
  /** The directory's pooled file system, whose failed fsyncs fail the directory. */
  readonly fileSystem: FileSystem
  /** For the journal's own descriptors, which stay open and do not wait for the FlushLimiter. */
  readonly unpooledFileSystem: FileSystem
  readonly cpu: ChecksumsAndCodecs
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly failure: StorageFailure
  readonly diskSpace: DiskSpaceMonitor
  /** Serializes meta.json updates and directory creation and removal: the partitions of a topic share a parent. */
  readonly changeQueue: SerialExecutor
}
