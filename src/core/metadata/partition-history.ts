// Renders the history of one partition for `vltava explain`: each relevant metadata record as a sentence with its cause.
import type { MetadataOffset, NodeId, TopicPartition } from '../../model/ids.ts'
import { type PartitionImage, type Reassignment, sameMembers } from './cluster-image.ts'
import type { Cause, MetadataRecord, MetadataRecordOf } from './metadata-records.ts'
import type { PartitionChanged } from './partition-change.ts'

export interface HistoryEvent {
  readonly metadataOffset: MetadataOffset
  /** When the change's cause was observed, in Unix milliseconds; null if the record names no cause. */
  readonly observedAtMs: number | null
  /** The node that observed the change's cause; null if the record names no cause. */
  readonly observerId: NodeId | null
  readonly cause: Cause['kind'] | null
  readonly what: string
  /** The human-readable reason for the change; empty if there is none. */
  readonly why: string
  readonly record: MetadataRecord
}

type PartitionState = Pick<
  PartitionImage,
  'isr' | 'elr' | 'leader' | 'leaderEpoch' | 'synced' | 'observers' | 'reassignment'
>

/** What is known of the partition before the first available record. */
export interface InitialPartition {
  readonly topicName: string
  readonly replicas: readonly NodeId[]
}

export class PartitionHistory {
  readonly #topicPartition: TopicPartition
  readonly #events: HistoryEvent[] = []
  #topicName: string
  #replicas: readonly NodeId[]
  /** The partition's last known state; null until its first record. */
  #state: PartitionState | null = null

  /** `before` is null if the partition does not exist yet. */
  constructor(topicPartition: TopicPartition, before: InitialPartition | null) {
    this.#topicPartition = topicPartition
    this.#topicName = before?.topicName ?? topicPartition.topicId
    this.#replicas = before?.replicas ?? []
  }

  get events(): readonly HistoryEvent[] {
    return this.#events
  }

  /** Call for every batch of the metadata log, in order. */
  addBatch(metadataOffset: MetadataOffset, records: readonly MetadataRecord[]): void {
    const { topicId } = this.#topicPartition
    const createsTopic = records.some(
      (record) => record.type === 'topic-created' && record.topicId === topicId,
    )
    for (const record of records) {
      const what = this.#describeRecord(record, createsTopic)
      if (what.length === 0) continue
      const cause = 'cause' in record ? record.cause : null
      this.#events.push({
        metadataOffset,
        observedAtMs: cause?.observedAtMs ?? null,
        observerId: cause?.observerId ?? null,
        cause: cause?.kind ?? null,
        what: what.join(' '),
        why: cause?.detail ?? '',
        record,
      })
    }
  }

  #describeRecord(record: MetadataRecord, createsTopic: boolean): readonly string[] {
    switch (record.type) {
      case 'topic-created':
        if (record.topicId === this.#topicPartition.topicId) this.#topicName = record.name
        return []
      case 'topic-deleted':
        return record.topicId === this.#topicPartition.topicId
          ? [`Topic ${this.#topicName} was deleted.`]
          : []
      case 'topic-configs-changed':
        return record.topicId === this.#topicPartition.topicId
          ? [`The settings of topic ${this.#topicName} changed.`]
          : []
      case 'partition-created':
        return this.#isThisPartition(record) ? this.#describeCreation(record, createsTopic) : []
      case 'partition-restored':
        return this.#isThisPartition(record) ? this.#describeRestore(record) : []
      case 'partition-changed':
        return this.#isThisPartition(record) ? this.#describeChange(record) : []
      case 'broker-registered':
        return this.#isReplica(record.brokerId)
          ? [`Broker ${record.brokerId} started and registered at ${record.url}.`]
          : []
      case 'broker-fencing-changed':
        return this.#isReplica(record.brokerId) ? [describeFencingChange(record)] : []
      default:
        return []
    }
  }

  #isThisPartition({ topicId, partition }: TopicPartition): boolean {
    return topicId === this.#topicPartition.topicId && partition === this.#topicPartition.partition
  }

  #isReplica(brokerId: NodeId): boolean {
    return this.#replicas.includes(brokerId)
  }

  #describeCreation(record: MetadataRecordOf<'partition-created'>, createsTopic: boolean): readonly string[] {
    const { replicas, isr, leader, synced, observers } = record
    this.#replicas = replicas
    // A partition that is added later starts at the epoch of a forced recovery, if there was one. Its record does not tell.
    const leads = createsTopic ? 'leads in leader epoch 0' : 'leads'
    this.#state = { isr, elr: [], leader, leaderEpoch: 0, synced, observers, reassignment: null }
    return [
      `${this.#topicName}/${record.partition} was created with replicas ${replicas.join(', ')}.`,
      leader === null ? 'The partition has no leader.' : `Broker ${leader} ${leads}.`,
    ]
  }

  #describeRestore({ leaderEpoch, remoteLog }: MetadataRecordOf<'partition-restored'>): readonly string[] {
    if (this.#state !== null) this.#state = { ...this.#state, leaderEpoch }
    const { endOffset } = remoteLog.range
    return [
      `It was restored from a backup, and continues at offset ${endOffset} in leader epoch ${leaderEpoch}.`,
    ]
  }

  #describeChange(record: PartitionChanged): readonly string[] {
    const before = this.#state
    const replicas = this.#replicas
    this.#state = record
    this.#replicas = record.replicas ?? replicas
    if (before === null) return describeInitialState(record)
    const sentences = [
      ...describeReplicasChange(replicas, this.#replicas),
      ...describeReassignmentChange(before.reassignment, record.reassignment),
      ...describeReplicaRoleChange(before.observers, record.observers, this.#replicas),
      ...describeLeaderChange(before, record),
      ...describeIsrChange(before.isr, record.isr),
      ...describeElrChange(before.elr, record.elr),
      ...describeFsyncedFlagChange(before.synced, record.synced),
    ]
    return sentences.length > 0
      ? sentences
      : [`Nothing changed but the partition epoch, which is ${record.partitionEpoch} now.`]
  }
}

/** Describes a partition's leader and ISR when its previous state is no longer in the metadata log. */
function describeInitialState({ leader, leaderEpoch, isr }: PartitionChanged): readonly string[] {
  return [
    leader === null
      ? 'The partition has no leader.'
      : `Broker ${leader} leads in leader epoch ${leaderEpoch}.`,
    `The in-sync set is ${isr.length === 0 ? 'empty' : isr.join(', ')}.`,
  ]
}

function describeElrChange(before: readonly NodeId[], after: readonly NodeId[]): readonly string[] {
  if (sameMembers(before, after)) return []
  return after.length === 0
    ? ['No other replica is eligible any more.']
    : [`Outside of the in-sync set ${brokersText(after)} may be elected as well.`]
}

function describeReplicasChange(before: readonly NodeId[], after: readonly NodeId[]): readonly string[] {
  if (before === after) return []
  const added = after.filter((id) => !before.includes(id))
  const removed = before.filter((id) => !after.includes(id))
  const changes = [
    ...(added.length === 0 ? [] : [`${brokersText(added)} joined the replicas`]),
    ...(removed.length === 0 ? [] : [`${brokersText(removed)} left the replicas`]),
  ]
  return changes.length === 0
    ? [`The order of the replicas is ${after.join(', ')} now.`]
    : [`${capitalize(changes.join(' and '))}, which are ${after.join(', ')} now.`]
}

function describeReassignmentChange(
  before: Reassignment | null,
  after: Reassignment | null,
): readonly string[] {
  if (after === null) return before === null ? [] : ['The move of the replicas ended.']
  if (before !== null && before.target.join() === after.target.join()) return []
  return [`The replicas move from ${after.original.join(', ')} to ${after.target.join(', ')}.`]
}

function describeReplicaRoleChange(
  before: readonly NodeId[],
  after: readonly NodeId[],
  replicas: readonly NodeId[],
): readonly string[] {
  const promoted = before.filter((id) => !after.includes(id) && replicas.includes(id))
  return [
    ...after.filter((id) => !before.includes(id)).map((id) => `Broker ${id} is an observer now.`),
    ...promoted.map((id) => `Broker ${id} is a voter now.`),
  ]
}

/** The flag says whether every committed record was fsynced before its commit. */
function describeFsyncedFlagChange(before: boolean, after: boolean): readonly string[] {
  if (before === after) return []
  return after
    ? ['Every record that counts is fsynced where it counts.']
    : ['Records may count that are only written.']
}

function describeLeaderChange(
  before: PartitionState,
  { leader, leaderEpoch, isr, elr }: PartitionChanged,
): readonly string[] {
  if (leader === before.leader) {
    if (leader === null || leaderEpoch === before.leaderEpoch) return []
    return [`Broker ${leader} leads on, in leader epoch ${leaderEpoch}.`]
  }
  if (leader === null) {
    return [
      `Broker ${before.leader ?? '-'} leads no more, and no broker does: the partition waits for ${[...isr, ...elr].join(', ') || 'an order by an operator'}.`,
    ]
  }
  const instead = before.leader === null ? '; no broker led before' : `, in place of broker ${before.leader}`
  return [`Broker ${leader} leads in leader epoch ${leaderEpoch}${instead}.`]
}

function describeIsrChange(before: readonly NodeId[], after: readonly NodeId[]): readonly string[] {
  const joined = after.filter((id) => !before.includes(id))
  const left = before.filter((id) => !after.includes(id))
  if (joined.length === 0 && left.length === 0) return []
  const changes = [
    ...(left.length === 0 ? [] : [`${brokersText(left)} left the in-sync set`]),
    ...(joined.length === 0 ? [] : [`${brokersText(joined)} joined the in-sync set`]),
  ]
  return [
    `${capitalize(changes.join(' and '))}, which is ${after.length === 0 ? 'empty' : after.join(', ')} now.`,
  ]
}

export function describeFencingChange(record: MetadataRecordOf<'broker-fencing-changed'>): string {
  const { brokerId, fenced, shuttingDown, metadataVersion } = record
  if (metadataVersion !== null) return `Broker ${brokerId} runs a newer release than before.`
  if (fenced) return `Broker ${brokerId} was fenced.`
  return shuttingDown ? `Broker ${brokerId} began a controlled shutdown.` : `Broker ${brokerId} was unfenced.`
}

function brokersText(ids: readonly NodeId[]): string {
  return `${ids.length === 1 ? 'broker' : 'brokers'} ${ids.join(', ')}`
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}
