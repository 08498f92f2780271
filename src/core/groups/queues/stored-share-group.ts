// Collects the records of one share group while a coordinator replays __consumer_offsets.
//
// The state of a share partition is stored as a `share-partition` record with a whole snapshot, which numbered `share-patch` records may
// follow. A patch is the difference between one snapshot and the next (ADR 118).
import { applyPatch } from '../../../base/byte-patch.ts'
import { type PartitionKey, partitionKey, type TopicName } from '../../../model/ids.ts'
import { SHARE_SNAPSHOT_MAX_BYTES } from '../../../model/limits.ts'
import type { ShareMemberMetadata, ShareRecord, ShareTopic, StoredSharePartition } from './share-records.ts'

/** A share group as its records describe it, while the log is replayed. */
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
