// A group coordinator rebuilds its groups by replaying its partition of the offsets topic. This class collects the records of one group id
// during that replay. The id can belong to a consumer group (KIP-848), a classic group or a queue (`share`). A null value deletes an entry.
import { type PartitionIndex, type PartitionKey, partitionKey, type TopicName } from '../../model/ids.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import type {
  ClassicGeneration,
  CommittedOffset,
  CurrentAssignment,
  GroupRecord,
  MemberMetadata,
  NamedPartition,
} from './group-records.ts'
import { type PendingOffset, PendingOffsets } from './pending-offsets.ts'
import { isShareRecord } from './queues/share-records.ts'
import { StoredShareGroup, setOrDelete } from './queues/stored-share-group.ts'

/** A group as its records describe it, while the log is replayed. */
export class StoredGroup {
  /** The epoch of the consumer group; null if the log has no such group. */
  epoch: number | null = null
  /** When the group epoch last changed. */
  epochChangedAtMs = 0
  classicGeneration: ClassicGeneration | null = null
  readonly members = new Map<string, MemberMetadata>()
  readonly assignments = new Map<string, CurrentAssignment>()
  readonly offsets = new Map<TopicName, Map<PartitionIndex, CommittedOffset>>()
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
