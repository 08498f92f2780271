// A standby is a node that copies every partition for a disaster. Its *point* is a set of offsets at which all its logs are consistent
// with each other, and to which a recovery takes them back. A *cut* is such a set that the logs may not have reached yet (ADR 111).
//
// This class keeps the records that the point, and the cut that will be the next point, still need. Deletion and compaction stop at the
// limits given here. A log that must go beyond them is copied first, so that the point stays usable. If that is impossible, the point
// is removed from the disk first. On a broker that is no standby, the guard limits nothing.
import { SerialExecutor } from '../../base/async/concurrency.ts'
import type { Log } from '../../base/log.ts'
import type { PointLimits } from '../../core/replication/deletion-limits.ts'
import type { PointCopies, PointCopy, Tail } from '../../io/storage/directory/log-copies.ts'
import { isOutOfSpace } from '../../io/storage/files/file-system.ts'
import { type Offset, type PartitionKey, partitionKey, partitionOfKey } from '../../model/ids.ts'
import type { PartitionPoint, StandbyCut, StandbyPoint } from '../../model/standby/standby-point.ts'

export interface StoredPoint extends StandbyPoint {
  /** The copies that take the place of logs which no longer have the point's records. */
  readonly copies: ReadonlyMap<PartitionKey, PointCopy>
}

/** What the guard needs of `PointFile`. */
interface File {
  readonly copies: Pick<PointCopies, 'save'>
  write(point: StandbyPoint): Promise<void>
  remove(): Promise<void>
}

/** A log that may be copied, with `isCancelled`, which the copy polls. */
type Source = Omit<Tail, 'offset'>
type Partitions = Map<PartitionKey, PartitionPoint>

const NO_LIMITS: PointLimits = {
  startOffset: Number.POSITIVE_INFINITY,
  lastStableOffset: Number.POSITIVE_INFINITY,
  endOffset: 0,
}
/** The limits while the offsets of a cut are unknown: nothing may be deleted or compacted. */
const HOLD_ALL: PointLimits = { startOffset: 0, lastStableOffset: 0, endOffset: 0 }

/** A cut on its way to becoming the point. Its steps are `beginNext`, `setCut`, a wait for `awaited` to empty, `store` and `endNext`. */
export class NextPoint {
  /** null until the cut has arrived. */
  partitions: Partitions | null = null
  /** The partitions whose logs are not yet known to have reached the cut. standby/point-keeper.ts removes each that has. */
  readonly awaited = new Set<PartitionKey>()
  /** Set if a log was repaired meanwhile. `store` then refuses the cut. */
  isVoid = false

  setCut(cut: StandbyCut): void {
    this.partitions = byKey(cut)
    for (const key of this.partitions.keys()) this.awaited.add(key)
  }
}

export class PointGuard {
  /** Called when the point has been removed. standby/point-keeper.ts sets it. */
  onRemoved: () => void = () => {}
  readonly #file: File
  readonly #log: Log
  /** The queue has no limit, because every hosted log may wait for the same removal of the point. */
  readonly #fileChanges = new SerialExecutor(Number.POSITIVE_INFINITY)
  #point: { readonly atMs: number; readonly partitions: Partitions } | null
  /** The logs whose part of the point is in a copy. They are left out of `#point.partitions`. */
  readonly #copied: Set<PartitionKey>
  /** During a write, and after a failed one, the file may hold either point. */
  #isFileInDoubt = false
  #next: NextPoint | null = null

  constructor(file: File, stored: StoredPoint | null, log: Log) {
    this.#file = file
    this.#log = log
    this.#point = stored && { atMs: stored.atMs, partitions: byKey(stored) }
    this.#copied = new Set(stored?.copies.keys())
    for (const key of this.#copied) this.#point?.partitions.delete(key)
  }

  /** The wall time of the point; null if there is none. */
  get pointAtMs(): number | null {
    return this.#point?.atMs ?? null
  }

  get hasCopies(): boolean {
    return this.#copied.size > 0
  }

  /** The log's records below this offset are committed, whatever its high watermark checkpoint says. */
  committedEndOf(key: PartitionKey): Offset {
    return this.#point?.partitions.get(key)?.endOffset ?? 0
  }

  /** No record from `startOffset` on may be deleted, and none from `lastStableOffset` on may make compaction remove another. */
  limitsOf(key: PartitionKey): PointLimits {
    const limits = this.#limitsOfLog(key)
    // Stop all compaction of a copied log, because an erasure must not count as done while the copy may have its records.
    return this.#copied.has(key) ? { ...limits, lastStableOffset: 0 } : limits
  }

  #limitsOfLog(key: PartitionKey): PointLimits {
    // The point's limits apply, or those of the next cut if the point lacks this log. If neither has it, everything is held while a cut is
    // still on its way or the file is in doubt, because either could include the log.
    const known = this.#point?.partitions.get(key) ?? this.#next?.partitions?.get(key)
    return known ?? (this.#isFileInDoubt || this.#next?.partitions === null ? HOLD_ALL : NO_LIMITS)
  }

  /**
   * Copies the point's records of the log, or else removes the point. Await it before the log loses its records from `offset` on, or any
   * that `limitsOf` protects. Returns null if neither the point nor the next one is affected.
   * @param source the log, if it still has the point's records. If its copy is cancelled, the caller must discard nothing.
   */
  beforeDiscard(key: PartitionKey, offset: Offset, reason: string, source?: Source): Promise<void> | null {
    const next = this.#next
    // While the next cut's offset for this log is unknown, any discard may affect it. A log that loses records of the cut must reach the
    // cut again, so it goes back into `awaited`.
    const isNextAffected =
      next !== null && offset < (next.partitions?.get(key)?.endOffset ?? Number.POSITIVE_INFINITY)
    if (isNextAffected && next.partitions?.has(key)) next.awaited.add(key)
    const isAffected = (): boolean => this.#isFileInDoubt || offset < this.committedEndOf(key)
    if (!isNextAffected && !isAffected()) return null
    // Decide in the queue of file changes, because the next point may be on its way to the disk.
    return this.#fileChanges.run(async () => {
      if (!isAffected()) return
      const fields = { ...partitionOfKey(key), reason }
      if (source !== undefined && (await this.#copyLog(key, source)))
        this.#log.info('standby-point-log-copied', fields)
      else if (source?.isCancelled() !== true) await this.#removeNow(fields)
    })
  }

  async #copyLog(key: PartitionKey, source: Source): Promise<boolean> {
    const point = this.#point
    if (point === null || this.#isFileInDoubt) return false
    const { startOffset } = point.partitions.get(key)!
    if (source.log.firstReadableOffset > startOffset) return false
    try {
      if (!(await this.#file.copies.save(point.atMs, { ...source, offset: startOffset }))) return false
    } catch (error) {
      if (isOutOfSpace(error)) return false
      throw error
    }
    point.partitions.delete(key)
    this.#copied.add(key)
    return true
  }

  /** Await it before a repair. The replica that supplies the batches may have compacted them beyond the cut, so the cut is void. */
  beforeRepair(key: PartitionKey, offset: Offset): Promise<void> | null {
    if (this.#next !== null) this.#next.isVoid = true
    return this.beforeDiscard(key, offset, 'a corrupt log is repaired')
  }

  /** Call before the cut is requested, and `endNext` in any case afterwards. */
  beginNext(): NextPoint {
    this.#next = new NextPoint()
    return this.#next
  }

  endNext(): void {
    this.#next = null
  }

  /** Makes the cut the point, on the disk too. Resolves to false if a log has lost records of the cut or was repaired meanwhile. */
  store(next: NextPoint, { atMs, metadataOffset }: Omit<StandbyPoint, 'partitions'>): Promise<boolean> {
    return this.#fileChanges.run(async () => {
      const { partitions, awaited, isVoid } = next
      if (partitions === null || awaited.size > 0 || isVoid) return false
      this.#isFileInDoubt = true
      await this.#file.write({ atMs, metadataOffset, partitions: [...partitions.values()] })
      this.#isFileInDoubt = false
      this.#point = { atMs, partitions }
      this.#copied.clear()
      return true
    })
  }

  remove(reason: string): Promise<void> {
    return this.#fileChanges.run(async () => {
      if (this.#point !== null || this.#isFileInDoubt) await this.#removeNow({ reason })
    })
  }

  async #removeNow(fields: { readonly reason: string }): Promise<void> {
    await this.#file.remove()
    this.#point = null
    this.#copied.clear()
    this.#isFileInDoubt = false
    this.#log.warn('standby-point-removed', fields)
    this.onRemoved()
  }
}

function byKey({ partitions }: StandbyCut): Partitions {
  return new Map(partitions.map((one) => [partitionKey(one.topicId, one.partition), one]))
}
