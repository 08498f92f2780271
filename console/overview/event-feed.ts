// Tails the metadata log and describes its changes with the same wording as `vltava explain`.
import type { Admin } from '../../src/client/admin/admin.ts'
import {
  type Cause,
  type MetadataRecord,
  type MetadataRecordOf,
  metadataBatchSchema,
} from '../../src/core/metadata/metadata-records.ts'
import { describeFencingChange, PartitionHistory } from '../../src/core/metadata/partition-history.ts'
import { decodeWire } from '../../src/formats/protocol/wire/codec.ts'
import type { NodeId, TopicId, TopicPartition } from '../../src/model/ids.ts'
import { plural } from '../ui/format.ts'

/** The maximum number of events kept, and of metadata log entries read back. */
const EVENTS_MAX = 100
/** The maximum partition changes listed per batch. One failover can change thousands; the rest are summarized. */
const PARTITION_EVENTS_MAX = 4

export interface ClusterEvent {
  readonly id: number
  readonly partition: TopicPartition | null
  readonly description: string
  readonly cause: Cause
}

interface PartitionState {
  readonly record: MetadataRecordOf<'partition-created'> | MetadataRecordOf<'partition-changed'>
  readonly replicas: readonly NodeId[] | null
}

export class EventFeed {
  readonly #admin: Pick<Admin, 'readMetadataLog'>
  readonly #partitions = new Map<TopicId, Map<number, PartitionState>>()
  #events: readonly ClusterEvent[] = []
  #nextOffset = 0
  #nextId = 0

  constructor(admin: Pick<Admin, 'readMetadataLog'>) {
    this.#admin = admin
  }

  /** Returns the events, newest first. Sends no request if `endOffset` is unchanged. Calls must not overlap. */
  async readUpTo(endOffset: number): Promise<readonly ClusterEvent[]> {
    while (this.#nextOffset <= endOffset) {
      const startOffset = Math.max(this.#nextOffset, endOffset - EVENTS_MAX)
      const { fromOffset, entries } = await this.#admin.readMetadataLog({
        fromOffset: startOffset,
        timeoutMs: 5_000,
      })
      // Entries were skipped, so the cached partition records may be outdated.
      if (fromOffset > this.#nextOffset) this.#partitions.clear()
      for (const entry of entries) if (entry !== null) this.#addBatch(decodeWire(metadataBatchSchema, entry))
      this.#nextOffset = fromOffset + entries.length
      if (entries.length === 0) break
    }
    return this.#events
  }

  #addBatch(records: readonly MetadataRecord[]): void {
    const added: Omit<ClusterEvent, 'id'>[] = []
    let changes = 0
    for (const record of records) {
      if (record.type === 'topic-deleted') this.#partitions.delete(record.topicId)
      if (record.type === 'broker-fencing-changed')
        added.push({ partition: null, description: describeFencingChange(record), cause: record.cause })
      if (record.type !== 'partition-created' && record.type !== 'partition-changed') continue
      const partitions = this.#partitions.get(record.topicId) ?? new Map<number, PartitionState>()
      const before = partitions.get(record.partition)
      partitions.set(record.partition, { record, replicas: record.replicas ?? before?.replicas ?? null })
      this.#partitions.set(record.topicId, partitions)
      if (record.type === 'partition-changed' && ++changes <= PARTITION_EVENTS_MAX)
        added.push({ partition: record, description: describeChange(record, before), cause: record.cause })
    }
    if (changes > PARTITION_EVENTS_MAX) {
      const description = `${plural(changes - PARTITION_EVENTS_MAX, 'more partition')} changed at the same time.`
      added.push({ partition: null, description, cause: added.at(-1)!.cause })
    }
    const events = added.map((event) => ({ ...event, id: this.#nextId++ }))
    this.#events = [...events, ...this.#events].slice(0, EVENTS_MAX)
  }
}

function describeChange(
  record: MetadataRecordOf<'partition-changed'>,
  before: PartitionState | undefined,
): string {
  const story = new PartitionHistory(record, {
    topicName: '',
    replicas: before?.replicas ?? record.replicas ?? [],
  })
  story.addBatch(0, before === undefined ? [record] : [before.record, record])
  return story.events.at(-1)!.what
}
