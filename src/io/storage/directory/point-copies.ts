// A standby can be recovered to its point only while its logs have the records of that point. Sometimes it must empty or truncate such a
// log to follow the leader. It then first copies the log into `standby-point-logs`, which keeps the point usable until the next point is
// stored. A recovery puts the records of the copies back into the logs (ADR 111).
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { baseOffsetOf } from '../../../formats/record/batch-format.ts'
import { type Offset, type PartitionKey, partitionKey } from '../../../model/ids.ts'
import {
  type FileHandle,
  type FileSystem,
  joinPath,
  makeDurableDirectory,
  removeTree,
} from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import { hasValidCrc, type ScanResult, scanBatches } from '../segment/batch-scan.ts'
import { COPY_CHUNK_BYTES, copyTail, sizeOfTail, type Tail } from './log-copy.ts'

export const POINT_COPIES_DIRECTORY = 'standby-point-logs'

/** `<time of the point>.<topic id>.<partition>.<compactedBelow>.<removedBelow>.copy` */
const COPY_NAME = /^(\d+)\.([^.]+)\.(\d+)\.(\d+)\.(\d+)\.copy$/
/** A copy is repeated if the log was compacted meanwhile. Compaction stops at the point, so it soon has nothing left to do. */
const ATTEMPTS_MAX = 3

const FILE_START = { position: 0, offset: 0, leaderEpoch: -1 } as const

export interface PointCopy {
  readonly path: string
  /**
   * The log's offsets at the time of the copy. Compaction may have removed records below `compactedBelow`, and also tombstones and
   * transaction markers below `removedBelow`.
   */
  readonly compactedBelow: Offset
  readonly removedBelow: Offset
}

interface PointCopiesOptions {
  readonly path: string
  readonly fileSystem: FileSystem
  /** null if the free space is unknown. */
  readonly spareBytes: number | null
}

/** Calls must not overlap. */
export class PointCopies {
  readonly #directory: PointCopiesOptions
  readonly #cpu: ChecksumsAndCodecs
  readonly #path: string

  constructor(directory: PointCopiesOptions, cpu: ChecksumsAndCodecs) {
    this.#directory = directory
    this.#cpu = cpu
    this.#path = joinPath(directory.path, POINT_COPIES_DIRECTORY)
  }

  /** The copies that belong to the point with this time. A crash can leave the copies of an earlier point, which are ignored. */
  async list(pointAtMs: number): Promise<Map<PartitionKey, PointCopy>> {
    const { fileSystem } = this.#directory
    const copies = new Map<PartitionKey, PointCopy>()
    for (const { name } of (await fileSystem.exists(this.#path)) ? await fileSystem.list(this.#path) : []) {
      const [, atMs, topicId, partition, compactedBelow, removedBelow] = COPY_NAME.exec(name) ?? []
      if (Number(atMs) !== pointAtMs) continue
      copies.set(partitionKey(topicId!, Number(partition)), {
        path: joinPath(this.#path, name),
        compactedBelow: Number(compactedBelow),
        removedBelow: Number(removedBelow),
      })
    }
    return copies
  }

  /**
   * Durably copies `tail.log` from `tail.offset` on.
   * @returns false if the copy was cancelled, the log is corrupt, or the copy does not fit on the disk
   */
  async save(pointAtMs: number, tail: Tail): Promise<boolean> {
    const { fileSystem, spareBytes } = this.#directory
    const { topicId, partition, compaction, health } = tail.log
    if (spareBytes !== null && (await sizeOfTail(tail)) > spareBytes) return false
    await makeDurableDirectory(fileSystem, this.#path)
    const pathNow = (): string =>
      joinPath(
        this.#path,
        `${pointAtMs}.${topicId}.${partition}.${compaction.compactedBelow}.${compaction.removedBelow}.copy`,
      )
    const isIntact = (): boolean => health.corruptRanges.length === 0
    for (let attempt = 0; attempt < ATTEMPTS_MAX && isIntact(); attempt++) {
      const path = pathNow()
      // The name changes with each compaction. A copy made across one could have a key's old value, and lack its tombstone.
      const isValid = (): boolean => pathNow() === path && isIntact()
      if (!(await copyTail(fileSystem, tail, { path, partialPath: `${path}.tmp`, isValid }))) continue
      await fileSystem.syncDirectory(this.#path)
      return true
    }
    return false
  }

  async removeAll(): Promise<void> {
    const { fileSystem, path } = this.#directory
    if (!(await fileSystem.exists(this.#path))) return
    await removeTree(fileSystem, this.#path)
    await fileSystem.syncDirectory(path)
  }

  /** Whether every batch of the copy is intact, and the last one reaches the offset. */
  isWhole(copy: PointCopy, endOffset: Offset): Promise<boolean> {
    return this.#withFile(copy, async (handle, endPosition) => {
      const { end, corruption } = await scanBatches({
        ...{ handle, endPosition, start: FILE_START, readsWholeBatches: true, checksContinuity: false },
        visit: (batch) => (hasValidCrc(batch, this.#cpu) ? undefined : { corruption: 'a checksum is wrong' }),
      })
      return corruption === null && end.offset >= endOffset
    })
  }

  /** Replaces the records of a log by those of a whole copy. An empty copy leaves an empty log at `startOffset`. */
  restore(copy: PointCopy, log: PartitionLog, startOffset: Offset): Promise<void> {
    return this.#withFile(copy, async (handle, endPosition) => {
      let chunk = await readChunk(handle, FILE_START, endPosition)
      const [first] = chunk.batches
      await log.truncateFullyAndStartAt(first === undefined ? startOffset : baseOffsetOf(first, 0))
      if (log.compaction.mustRecordLeaderCompaction(copy)) await log.compaction.recordLeaderCompaction(copy)
      for (; chunk.batches.length > 0; chunk = await readChunk(handle, chunk.end, endPosition))
        await Promise.all(chunk.batches.map((bytes) => log.appendAsFollower(bytes).written))
    })
  }

  async #withFile<T>(
    { path }: PointCopy,
    work: (handle: FileHandle, sizeBytes: number) => Promise<T>,
  ): Promise<T> {
    const handle = await this.#directory.fileSystem.open(path, 'read')
    try {
      return await work(handle, await handle.size())
    } finally {
      await handle.close()
    }
  }
}

async function readChunk(
  handle: FileHandle,
  start: ScanResult['end'],
  endPosition: number,
): Promise<{ readonly batches: readonly Uint8Array[]; readonly end: ScanResult['end'] }> {
  const batches: Uint8Array[] = []
  const { end } = await scanBatches({
    ...{ handle, start, endPosition, readsWholeBatches: true, checksContinuity: false },
    visit: ({ bytes, at, sizeBytes, position }) => {
      if (position - start.position >= COPY_CHUNK_BYTES) return 'stop'
      batches.push(bytes.slice(at, at + sizeBytes))
      return undefined
    },
  })
  return { batches, end }
}
