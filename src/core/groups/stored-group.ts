// A group coordinator rebuilds its groups by replaying its partition of the offsets topic. A `StoredGroup` collects the records of one
// group id during that replay. The id can belong to a consumer group (KIP-848), a classic group or a queue (`share`). A null value deletes
// an entry.
import { applyPatch } from '../../base/byte-patch.ts'
import { type PartitionIndex, type PartitionKey, partitionKey, type TopicName } from '../../model/ids.ts'
import { SHARE_SNAPSHOT_MAX_BYTES } from '../../model/limits.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import { type OffsetsByTopic, type PendingOffset, PendingOffsets } from './committed-offsets.ts'
import {
  type ClassicGeneration,
  type CommittedOffset,
  type CurrentAssignment,
  type GroupRecord,
  isShareRecord,
  type MemberMetadata,
  type NamedPartition,
  type ShareMemberMetadata,
  type ShareRecord,
  type ShareTopic,
  type StoredSharePartition,
} from './group-records.ts'

/** A group as its records describe it, while the log is replayed. */
export class StoredGroup {
  /** The epoch of the consumer group; null if the log has no such group. */
  epoch: number | null = null
  /** When the group epoch last changed. */
  epochChangedAtMs = 0
  classicGeneration: ClassicGeneration | null = null
  readonly members = new Map<string, MemberMetadata>()
  readonly assignments = new Map<string, CurrentAssignment>()
  readonly offsets: OffsetsByTopic = new Map()
  /** The offsets of open transactions. They count once `replayMarker` sees the commit. */
  pendingOffsets: PendingOffsets | null = null
  share: StoredShareGroup | null = null
  /** How far a deleted or expired group of this name had come in its retry topics, through which it got replayed dead letters. */
  retryProgress: Map<PartitionKey, ShareState> | null = null

  get isDeleted(): boolean {
    const entries =
      this.members.size +
      this.assignments.size +
      this.offsets.size +
      (this.retryProgress?.size ?? 0) +
      (this.pendingOffsets?.partitionCount ?? 0)
    return this.epoch === null && this.classicGeneration === null && entries === 0 && this.share === null
  }

  get memberIds(): readonly string[] {
    const classic = this.classicGeneration?.members.map(({ memberId }) => memberId) ?? []
    return [...classic, ...this.members.keys(), ...(this.share?.members.keys() ?? [])]
  }

  /** The log can have records of both kinds, if a name was deleted and used again. The later change wins. */
  get isShareGroup(): boolean {
    return this.share !== null && this.share.changedAtMs >= this.consumerChangedAtMs
  }

  /** When the group last changed as a consumer or classic group. */
  get consumerChangedAtMs(): number {
    let newestMs = Math.max(
      this.epoch === null ? 0 : this.epochChangedAtMs,
      this.classicGeneration?.changedAtMs ?? 0,
    )
    for (const ofTopic of this.offsets.values())
      for (const { committedAtMs } of ofTopic.values()) newestMs = Math.max(newestMs, committedAtMs)
    return newestMs
  }

  replay(record: GroupRecord, timestampMs: number): void {
    if (isShareRecord(record)) {
      this.share ??= new StoredShareGroup()
      this.share.replay(record, timestampMs)
      if (this.share.isDeleted) this.share = null
    } else if (record.type === 'retry-progress') {
      this.retryProgress ??= new Map()
      setOrDelete(this.retryProgress, partitionKey(record.topicId, record.partition), record.value)
    } else if (record.type === 'offset') {
      // This commit is later in the log than the pending ones for its partition, so those must not replace it when their transactions
      // commit.
      this.pendingOffsets?.supersede(record)
      this.#setOffset(record, record.value)
    } else if (record.type === 'member') setOrDelete(this.members, record.memberId, record.value)
    else if (record.type === 'assignment') setOrDelete(this.assignments, record.memberId, record.value)
    else if (record.type === 'classic') this.classicGeneration = record.value
    else {
      this.epoch = record.value
      this.epochChangedAtMs = timestampMs
    }
  }

  replayPendingOffset(offset: PendingOffset): void {
    this.pendingOffsets ??= new PendingOffsets()
    this.pendingOffsets.add(offset)
  }

  replayMarker(producerId: number, commit: boolean): void {
    for (const offset of this.pendingOffsets?.end(producerId, commit) ?? [])
      this.#setOffset(offset, offset.value)
  }

  #setOffset({ topic, partition }: NamedPartition, value: CommittedOffset | null): void {
    const ofTopic = this.offsets.get(topic) ?? new Map<PartitionIndex, CommittedOffset>()
    setOrDelete(ofTopic, partition, value)
    setOrDelete(this.offsets, topic, ofTopic.size === 0 ? null : ofTopic)
  }
}

/**
 * A share group as its records describe it. The state of a share partition is stored as a `share-partition` record with a whole snapshot,
 * which numbered `share-patch` records may follow. A patch is the difference between one snapshot and the next (ADR 118).
 */
export class StoredShareGroup {
  epoch: number | null = null
  /** The timestamp of the newest record that is not a tombstone. */
  changedAtMs = 0
  readonly members = new Map<string, ShareMemberMetadata>()
  readonly topics = new Map<TopicName, ShareTopic>()
  /** The last whole state of each partition, without its patches. `partitionAt` applies those. */
  readonly partitions = new Map<PartitionKey, StoredSharePartition>()
  /** The patches of each partition, by index. They are applied only after the replay, which does not keep the order of different keys. */
  readonly patches = new Map<PartitionKey, Map<number, StoredSharePartition>>()

  get isDeleted(): boolean {
    const entryCount = this.members.size + this.topics.size + this.partitions.size + this.patches.size
    return this.epoch === null && entryCount === 0
  }

  /**
   * The latest state of the partition, with its patches applied. Patches of an earlier whole state remain if the log ends before their
   * tombstones. They are recognized by their epoch or sequence number, and ignored.
   */
  partitionAt(key: PartitionKey): StoredSharePartition | undefined {
    let value = this.partitions.get(key)
    for (let index = 0; value?.state; index++) {
      const next = this.patches.get(key)?.get(index)
      if (!next?.state || next.stateEpoch !== value.stateEpoch || next.writeSequence <= value.writeSequence)
        break
      const snapshot = applyPatch(value.state.snapshot, next.state.snapshot, SHARE_SNAPSHOT_MAX_BYTES)
      if (snapshot === null) break
      value = { ...next, state: { ...next.state, snapshot } }
    }
    return value
  }

  replay(record: ShareRecord, timestampMs: number): void {
    if (record.value !== null) this.changedAtMs = Math.max(this.changedAtMs, timestampMs)
    if (record.type === 'share-group') this.epoch = record.value
    else if (record.type === 'share-member') setOrDelete(this.members, record.memberId, record.value)
    else if (record.type === 'share-topic') setOrDelete(this.topics, record.topic, record.value)
    else if (record.type === 'share-partition')
      setOrDelete(this.partitions, partitionKey(record.topicId, record.partition), record.value)
    else {
      const key = partitionKey(record.topicId, record.partition)
      const patches = this.patches.get(key) ?? new Map<number, StoredSharePartition>()
      setOrDelete(patches, record.index, record.value)
      setOrDelete(this.patches, key, patches.size === 0 ? null : patches)
    }
  }
}

export function setOrDelete<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}
