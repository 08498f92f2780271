// How far one pass over a topic has come, and whether it can have missed a tombstone (ADR 90); no I/O.
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { TableBatch, TopicBounds } from './table-source.ts'

const DELETE_RETENTION_DEFAULT_MS = 86_400_000
/** For each partition. A token that was lost before more leader changes than these passes for applied. */
const EPOCHS_MAX = 64

/** Both clocks, because the monotonic one stops while a laptop sleeps, and the other can be set back. */
export interface Instant {
  readonly monotonicMs: number
  readonly wallMs: number
}

export interface Lookup extends TopicBounds {
  readonly requestedAt: Instant
}

export interface PartitionPosition extends EpochPosition {
  readonly partition: PartitionIndex
}

export function tombstoneLifetimeMs({ isCompacted, allConfigs }: TopicView): number {
  if (!isCompacted) return Number.POSITIVE_INFINITY
  return Number(allConfigs.get('delete.retention.ms') ?? DELETE_RETENTION_DEFAULT_MS)
}

export class TableProgress {
  /** Whether the pass has reached the last stable offsets of its first lookup. */
  isLoaded = false
  readonly #offsets: Map<PartitionIndex, Offset>
  /** The lowest offset that was seen of each leader epoch, ascending. */
  readonly #epochs = new Map<PartitionIndex, EpochPosition[]>()
  /** The last stable offsets at `#targetsAt` that are still ahead. */
  readonly #targets = new Map<PartitionIndex, Offset>()
  #targetsAt: Instant
  /** No unread tombstone of a known key was compacted before this. */
  #caughtUpAt: Instant
  /** Since the last lookup: the longest time after `#caughtUpAt` at which offsets were skipped; -1 if none were. */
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

  noteLookup({ partitions, requestedAt }: Lookup): void {
    this.#gapAgeMs = -1
    if (this.#targets.size > 0) return
    this.#targetsAt = requestedAt
    for (const [partition, { highWatermark, lastStableOffset = highWatermark }] of partitions)
      if (this.#offsetOf(partition) < lastStableOffset) this.#targets.set(partition, lastStableOffset)
    this.#noteIfCaughtUp()
  }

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

  mayHaveMissedTombstone(topic: TopicView): boolean {
    return this.#gapAgeMs >= tombstoneLifetimeMs(topic)
  }

  /** @throws VltavaError TOKEN_TRUNCATED */
  hasApplied({ partition, offset, leaderEpoch }: PartitionPosition): boolean {
    const epochs = this.#epochs.get(partition) ?? []
    if (leaderEpoch >= 0 && epochs.some((start) => start.leaderEpoch > leaderEpoch && start.offset < offset))
      throw new VltavaError(
        'TOKEN_TRUNCATED',
        `The record at offset ${offset - 1} of partition ${partition} was lost when the leader changed.`,
      )
    // In an older epoch the offset was that of another record, and the consumer has yet to notice the truncation.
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
