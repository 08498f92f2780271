// A table is an in-memory copy of the latest value of each key. It is filled by a *pass*: one consumer that reads the topic from the
// beginning, and then follows it. A *lookup* asks the leaders for the current end offsets. From the pass's batches and the lookups, this
// file answers three questions, without I/O (ADR 90):
//
// 1. Has the first load finished? It has once the pass has reached the end offsets of its first lookup.
// 2. Has the pass applied a given record? `table.set()` and `table.refresh()` wait for that.
// 3. Can the pass have missed a deletion? Compaction keeps a tombstone only for `delete.retention.ms`. A pass that is behind for longer may
// find just a gap in the offsets, and would keep the deleted key forever. The table must then load again.
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { TableBatch, TopicBounds } from './table-source.ts'

const DELETE_RETENTION_DEFAULT_MS = 86_400_000
/**
 * How many leader epochs are remembered for each partition. If more leader changes than that have followed the loss of a record,
 * `hasApplied` no longer notices the loss, and reports the record as applied.
 */
const EPOCHS_MAX = 64

/**
 * A time on both clocks. The monotonic clock stops while a laptop sleeps and the wall clock can be set back, so the longer interval counts.
 */
export interface Instant {
  readonly monotonicMs: number
  readonly wallMs: number
}

/** The topic's metadata and the bounds of its partitions, with the time at which they were requested. */
export interface Lookup extends TopicBounds {
  readonly requestedAt: Instant
}

export interface PartitionPosition extends EpochPosition {
  readonly partition: PartitionIndex
}

/** How long the topic keeps a tombstone: its `delete.retention.ms`, or forever if it is not compacted. */
export function tombstoneLifetimeMs({ isCompacted, allConfigs }: TopicView): number {
  if (!isCompacted) return Number.POSITIVE_INFINITY
  return Number(allConfigs.get('delete.retention.ms') ?? DELETE_RETENTION_DEFAULT_MS)
}

export class TableProgress {
  /** Whether the pass has reached the last stable offsets of its first lookup. */
  isLoaded = false
  /** The next offset that the pass reads in each partition. */
  readonly #offsets: Map<PartitionIndex, Offset>
  /** For each partition, the leader epochs that the pass has read, in order, each with the lowest offset that was seen in it. */
  readonly #epochs = new Map<PartitionIndex, EpochPosition[]>()
  /**
   * The offsets that the pass must reach to have caught up: the last stable offsets of the lookup that was requested at `#targetsAt`. A
   * partition is removed once the pass reaches its target.
   */
  readonly #targets = new Map<PartitionIndex, Offset>()
  #targetsAt: Instant
  /**
   * When the latest lookup that the pass has caught up with was requested; until then, when the first lookup was. No unread tombstone of a
   * key in the table was compacted before this time, so each one stays for at least `delete.retention.ms` after it.
   */
  #caughtUpAt: Instant
  /**
   * How long after `#caughtUpAt` the pass last met a gap in the offsets, which may once have held a tombstone. It is the longest such time
   * since the last lookup, or -1 if there was no gap.
   */
  #gapAgeMs = -1

  constructor(starts: ReadonlyMap<PartitionIndex, Offset>, lookup: Lookup) {
    this.#offsets = new Map(starts)
    this.#caughtUpAt = lookup.requestedAt
    this.#targetsAt = lookup.requestedAt
    this.noteLookup(lookup)
  }

  /** Offsets that the log is known to have reached. A lower end in a later lookup means that it was truncated. */
  knownEnds(): ReadonlyMap<PartitionIndex, Offset> {
    return new Map([...this.#offsets, ...this.#targets])
  }

  /** Forgets the gaps so far, so check `mayHaveMissedTombstone` first. If the pass has reached its targets, the lookup sets new ones. */
  noteLookup({ partitions, requestedAt }: Lookup): void {
    this.#gapAgeMs = -1
    if (this.#targets.size > 0) return
    this.#targetsAt = requestedAt
    for (const [partition, { highWatermark, lastStableOffset = highWatermark }] of partitions)
      if (this.#offsetOf(partition) < lastStableOffset) this.#targets.set(partition, lastStableOffset)
    this.#noteIfCaughtUp()
  }

  /** Records that the pass has read a batch. */
  advance(
    { partition, nextOffset, leaderEpoch }: TableBatch,
    records: readonly ConsumerRecord[],
    receivedAt: Instant,
  ): void {
    if (nextOffset - this.#offsetOf(partition) > records.length) {
      const { monotonicMs, wallMs } = this.#caughtUpAt
      this.#gapAgeMs = Math.max(
        this.#gapAgeMs,
        receivedAt.monotonicMs - monotonicMs,
        receivedAt.wallMs - wallMs,
      )
    }
    this.#offsets.set(partition, nextOffset)
    const epochs = this.#epochs.get(partition) ?? []
    if (epochs.at(-1)?.leaderEpoch !== leaderEpoch) {
      const offset = records[0]?.offset ?? nextOffset - 1
      this.#epochs.set(partition, [...epochs, { leaderEpoch, offset }].slice(-EPOCHS_MAX))
    }
    if (nextOffset >= (this.#targets.get(partition) ?? 0)) this.#targets.delete(partition)
    this.#noteIfCaughtUp()
  }

  /** Whether the pass met a gap so late that compaction can have removed a tombstone from it. */
  mayHaveMissedTombstone(topic: TopicView): boolean {
    return this.#gapAgeMs >= tombstoneLifetimeMs(topic)
  }

  /**
   * Whether the pass has read the record before `offset`, in the given leader epoch (-1 for any).
   * @throws VltavaError TOKEN_TRUNCATED if a later leader epoch begins at or before that record, which was therefore lost
   */
  hasApplied({ partition, offset, leaderEpoch }: PartitionPosition): boolean {
    const epochs = this.#epochs.get(partition) ?? []
    if (leaderEpoch >= 0 && epochs.some((start) => start.leaderEpoch > leaderEpoch && start.offset < offset))
      throw new VltavaError(
        'TOKEN_TRUNCATED',
        `The record at offset ${offset - 1} of partition ${partition} was lost when the leader changed.`,
      )
    // If the pass is still in an older epoch, it read another record at that offset, and its consumer has yet to notice the truncation.
    return this.#offsetOf(partition) >= offset && (epochs.at(-1)?.leaderEpoch ?? leaderEpoch) >= leaderEpoch
  }

  #offsetOf(partition: PartitionIndex): Offset {
    return this.#offsets.get(partition) ?? 0
  }

  #noteIfCaughtUp(): void {
    if (this.#targets.size > 0) return
    this.isLoaded = true
    this.#caughtUpAt = this.#targetsAt
  }
}
