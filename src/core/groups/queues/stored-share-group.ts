import { type PartitionKey, partitionKey, type TopicName } from '../../../model/ids.ts'
import type { ShareMemberMetadata, ShareRecord, ShareTopic, StoredSharePartition } from './share-records.ts'

/** A share group as its records describe it, while the log is replayed. */
export class StoredShareGroup {
  epoch: number | null = null
  /** The timestamp of the newest record that is not a tombstone. */
  changedAtMs = 0
  readonly members = new Map<string, ShareMemberMetadata>()
  readonly topics = new Map<TopicName, ShareTopic>()
  readonly partitions = new Map<PartitionKey, StoredSharePartition>()

  get isDeleted(): boolean {
    return this.epoch === null && this.members.size + this.topics.size + this.partitions.size === 0
  }

  replay(record: ShareRecord, timestampMs: number): void {
    if (record.value !== null) this.changedAtMs = Math.max(this.changedAtMs, timestampMs)
    if (record.type === 'share-group') this.epoch = record.value
    else if (record.type === 'share-member') setOrDelete(this.members, record.memberId, record.value)
    else if (record.type === 'share-topic') setOrDelete(this.topics, record.topic, record.value)
    else setOrDelete(this.partitions, partitionKey(record.topicId, record.partition), record.value)
  }
}

export function setOrDelete<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}
