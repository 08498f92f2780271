// Applies metadata records to an image. Must be deterministic, since every node has to reach the same image (RAFT-33). The
// controller applies each batch before proposing it, so the assertions keep an invalid batch out of the log.

import { assert } from '../../base/assert.ts'
import type { MetadataOffset, NodeId } from '../../model/ids.ts'
import { damageWithin, type LogDamage, type RemoteLog } from '../../model/object-storage/remote-log.ts'
import { isSuspectElection, trackAcceptedLoss } from './accepted-loss.ts'
import {
  type ClusterImage,
  isBrokerActive,
  isCordonedByRecovery,
  isStandbyNode,
  type PartitionImage,
  type TopicImage,
  withVoteChange,
} from './cluster-image.ts'
import { minIsrOf } from './eligible-replicas.ts'
import { applyRemoteStorageRecord, ImageDraft } from './image-draft.ts'
import type { MetadataRecord, MetadataRecordOf } from './metadata-records.ts'
import { metadataVersionNeeded } from './readable-records.ts'
import { toConfigMap } from './settings/topic-configs.ts'

/** Applies one batch atomically. `metadataOffset` is its Raft index; a leader's no-op entry has no records. */
export function applyBatch(
  image: ClusterImage,
  records: readonly MetadataRecord[],
  metadataOffset: MetadataOffset,
): ClusterImage {
  assert(
    metadataOffset === image.metadataOffset + 1,
    `metadata batch ${metadataOffset} does not follow ${image.metadataOffset}`,
  )
  const draft = new ImageDraft(image)
  for (const record of records) applyRecord(draft, record, metadataOffset)
  for (const { topic, partitions } of draft.changedTopics()) {
    assert(topic.partitions.length > 0, `topic ${topic.name} has no partitions`)
    for (const partition of partitions) {
      assertMembersActive(draft, partition)
      assertValidElr(topic, partition)
      assert(
        !partition.replicas.some((brokerId) => isStandbyNode(draft, brokerId)),
        `a standby is among the replicas of partition ${partition.partition}`,
      )
    }
  }
  return draft.finish(metadataOffset)
}

/** Also raises the metadata version to the one that the record needs. For the records without fields, that is their only effect. */
export function applyRecord(draft: ImageDraft, record: MetadataRecord, metadataOffset: MetadataOffset): void {
  draft.metadataVersion = Math.max(draft.metadataVersion, metadataVersionNeeded(record))
  applyByType(draft, record, metadataOffset)
}

// biome-ignore lint/complexity/noExcessiveLinesPerFunction: One switch is a table, and reads worse when it is split.
function applyByType(draft: ImageDraft, record: MetadataRecord, metadataOffset: MetadataOffset): void {
  switch (record.type) {
    case 'cluster-recovered':
    case 'cluster-formed':
    case 'voters-changed':
    case 'vote-changed':
      applyQuorumRecord(draft, record)
      return
    case 'broker-registered':
      applyRegistration(draft, record, metadataOffset)
      return
    case 'broker-fencing-changed':
      applyFencing(draft, record, metadataOffset)
      return
    case 'broker-cordon-changed':
    case 'kafka-address-changed':
    case 'listeners-changed':
      applyBrokerChange(draft, record)
      return
    case 'broker-unregistered':
      applyUnregistration(draft, record)
      return
    case 'producer-ids-allocated':
    case 'groups-enabled':
    case 'journal-enabled':
    case 'kafka-topics-enabled':
    case 'acl-ranges-enabled':
    case 'topic-defaults-enabled':
    case 'transactions-enabled':
    case 'share-groups-enabled':
    case 'timers-enabled':
    case 'tiering-enabled':
    case 'restores-extended':
    case 'job-controls-enabled':
    case 'key-index-enabled':
    case 'upgrade-finalized':
    case 'queue-patches-enabled':
      return
    case 'topic-created':
      applyTopicCreated(draft, record)
      return
    case 'topic-configs-changed':
      draft.setOverrides(record.topicId, toConfigMap(record.configs))
      return
    case 'replication-factor-changed':
      draft.setReplication(record.topicId, record.replication)
      return
    case 'topic-deleted':
      draft.removeTopic(record.topicId, metadataOffset)
      return
    case 'standbys-changed':
      draft.setStandbys({ nodeIds: record.nodeIds, removedDirectoryIds: record.removedDirectoryIds })
      return
    case 'key-check-changed':
      draft.setKeyCheck(record.topicId, record.keyCheck)
      return
    case 'broker-configs-changed':
      draft.setBrokerConfigs(record.brokerId, toConfigMap(record.configs))
      return
    case 'group-configs-changed':
      draft.setGroupConfigs(record.groupId, toConfigMap(record.configs))
      return
    case 'static-topic-defaults-changed':
      draft.setStaticTopicDefaults(toConfigMap(record.configs))
      return
    case 'partition-created':
      applyPartitionCreated(draft, record)
      return
    case 'partition-changed':
      applyPartitionChanged(draft, record)
      return
    case 'partition-restored':
    case 'remote-log-changed':
      applyRemoteLog(draft, record)
      return
    case 'remote-damage-changed':
      applyRemoteDamage(draft, record)
      return
    case 'user-changed':
      draft.access.apply({ ...record, createdAtOffset: metadataOffset })
      return
    case 'acl-added':
    case 'acl-removed':
    case 'quota-changed':
      draft.access.apply(record)
      return
    default:
      draft.remoteStorage = applyRemoteStorageRecord(draft.remoteStorage, record)
  }
}

function applyQuorumRecord(
  draft: ImageDraft,
  record: MetadataRecordOf<'cluster-recovered' | 'cluster-formed' | 'voters-changed' | 'vote-changed'>,
): void {
  if (record.type === 'cluster-recovered') {
    draft.recovery = record.recovery
    return
  }
  if (record.type === 'cluster-formed') {
    assert(draft.clusterId === null, 'a cluster is formed once')
    draft.clusterId = record.clusterId
  }
  assert(draft.clusterId !== null, 'the voters change before the cluster is formed')
  if (record.type === 'vote-changed') draft.voteChanges = withVoteChange(draft.voteChanges, record)
  else draft.voters = record.voters
}

function applyRegistration(
  draft: ImageDraft,
  record: MetadataRecordOf<'broker-registered'>,
  metadataOffset: MetadataOffset,
): void {
  assert(
    record.brokerEpoch === (metadataOffset as number),
    `broker epoch ${record.brokerEpoch} is not the metadata offset ${metadataOffset} of its registration`,
  )
  const previous = draft.broker(record.brokerId)
  assert(
    previous === undefined || previous.fenced,
    `broker ${record.brokerId} registers while an earlier run is not fenced`,
  )
  draft.setBroker({
    unfencedEpoch: previous?.unfencedEpoch ?? -1,
    brokerId: record.brokerId,
    brokerEpoch: record.brokerEpoch,
    incarnationId: record.incarnationId,
    directoryId: record.directoryId,
    url: record.url,
    fenced: true,
    shuttingDown: false,
    stateOffset: metadataOffset,
    rack: record.rack,
    ...(record.host !== undefined && { host: record.host }),
    cordoned: previous?.cordoned === true && !isCordonedByRecovery(draft, previous),
    metadataVersion: record.metadataVersion,
    kafkaAddress: null,
    // Kept until the first heartbeat, so that clients are not given another listener's address meanwhile.
    listeners: previous?.listeners ?? null,
  })
}

function applyFencing(
  draft: ImageDraft,
  record: MetadataRecordOf<'broker-fencing-changed'>,
  metadataOffset: MetadataOffset,
): void {
  const broker = draft.broker(record.brokerId)
  assert(broker !== undefined, `fencing of broker ${record.brokerId}, which is not registered`)
  assert(
    broker.brokerEpoch === record.brokerEpoch,
    `fencing under broker epoch ${record.brokerEpoch}, registered is ${broker.brokerEpoch}`,
  )
  const { fenced, shuttingDown } = record
  const unfencedEpoch = fenced ? broker.unfencedEpoch : broker.brokerEpoch
  const metadataVersion = record.metadataVersion ?? broker.metadataVersion
  const changed = { fenced, shuttingDown, unfencedEpoch, metadataVersion, stateOffset: metadataOffset }
  draft.setBroker({ ...broker, ...changed })
}

function applyBrokerChange(
  draft: ImageDraft,
  record: MetadataRecordOf<'broker-cordon-changed' | 'kafka-address-changed' | 'listeners-changed'>,
): void {
  const broker = draft.broker(record.brokerId)
  assert(broker !== undefined, `${record.type} of broker ${record.brokerId}, which is not registered`)
  if (record.type === 'broker-cordon-changed') draft.setBroker({ ...broker, cordoned: record.cordoned })
  else if (record.type === 'listeners-changed') draft.setBroker({ ...broker, listeners: record.listeners })
  else {
    const { kafkaAddress, host } = record
    draft.setBroker({ ...broker, kafkaAddress, ...(host !== undefined && { host }) })
  }
}

function applyUnregistration(draft: ImageDraft, record: MetadataRecordOf<'broker-unregistered'>): void {
  const { brokerId, brokerEpoch } = record
  const broker = draft.broker(brokerId)
  assert(broker !== undefined, `broker ${brokerId} is taken away, which is not registered`)
  assert(
    broker.brokerEpoch === brokerEpoch && broker.fenced,
    `broker ${brokerId} is taken away under broker epoch ${brokerEpoch}, registered is ${broker.brokerEpoch}${broker.fenced ? '' : ', unfenced'}`,
  )
  for (const { name, partitions } of draft.topics()) {
    const hosted = partitions.find(({ replicas }) => replicas.includes(brokerId))
    assert(hosted === undefined, `broker ${brokerId} is taken away and hosts ${name}/${hosted?.partition}`)
  }
  draft.removeBroker(brokerId)
  // A node that is still a controller voter keeps its dynamic configs.
  if (!draft.voters.some(({ nodeId }) => nodeId === brokerId)) draft.setBrokerConfigs(brokerId, new Map())
}

function applyTopicCreated(draft: ImageDraft, record: MetadataRecordOf<'topic-created'>): void {
  assert(draft.topic(record.topicId) === undefined, `topic id ${record.topicId} is used twice`)
  assert(draft.topicIdOf(record.name) === undefined, `topic ${record.name} exists already`)
  draft.addTopic({ topicId: record.topicId, name: record.name, overrides: toConfigMap(record.configs) })
  const requested = record.requestedReplicationFactor
  if (requested !== undefined) draft.setReplication(record.topicId, { requested, target: null })
}

function applyPartitionCreated(draft: ImageDraft, record: MetadataRecordOf<'partition-created'>): void {
  const { topicId, partition, replicas, isr, leader, synced, observers } = record
  assert(
    draft.topic(topicId)?.partitions.length === partition,
    `partition ${topicId}/${partition} leaves a gap or exists`,
  )
  assert(replicas.length > 0, `partition ${topicId}/${partition} has no replicas`)
  assert(!hasDuplicates(replicas), `partition ${topicId}/${partition} names a replica twice`)
  // A topic from before a forced recovery may have had this partition in the lost history. The partition then starts at the recovery's
  // leader epoch, so that it repeats none of the lost epochs. Such a topic is recognized by its partition 0, which the recovery has raised
  // to that epoch.
  const recoveredEpoch = draft.recovery?.leaderEpoch ?? 0
  const leaderEpoch =
    (draft.partition({ topicId, partition: 0 })?.leaderEpoch ?? 0) >= recoveredEpoch ? recoveredEpoch : 0
  const none = { leaderEpoch, partitionEpoch: 0, elr: [], lastKnownElr: [], droppedTails: [] }
  const created = { partition, replicas, isr, leader, synced, observers, reassignment: null, ...none }
  assertValidIsr(created)
  // `acceptedLoss` marks the last decision that may have given up committed records, and lists the replicas that have been in the ISR
  // since. The replicas of such a partition may still have logs from the lost history, so not even its first ISR counts as rejoined.
  const acceptedLoss = { leaderEpoch, rejoined: [] }
  draft.setPartition(topicId, leaderEpoch === 0 ? created : { ...created, acceptedLoss })
}

/**
 * Applies a new leader, ISR or list of replicas. An election is *suspect* if the winner's disk may be an old copy. The image keeps its
 * epoch, so that followers do not assume that what this leader lacks was never committed.
 */
function applyPartitionChanged(draft: ImageDraft, record: MetadataRecordOf<'partition-changed'>): void {
  const previous = draft.partition(record)
  const label = `partition ${record.topicId}/${record.partition}`
  assert(previous !== undefined, `${label} does not exist`)
  assert(
    record.partitionEpoch === previous.partitionEpoch + 1,
    `${label}: partition epoch ${record.partitionEpoch} does not follow ${previous.partitionEpoch}`,
  )
  assert(
    record.leaderEpoch === previous.leaderEpoch || record.leaderEpoch === previous.leaderEpoch + 1,
    `${label}: leader epoch ${record.leaderEpoch} does not follow ${previous.leaderEpoch}`,
  )
  assert(
    record.leader === previous.leader || record.leaderEpoch > previous.leaderEpoch,
    `${label}: the leader changes within leader epoch ${record.leaderEpoch}`,
  )
  const { isr, leader, leaderEpoch, partitionEpoch, elr, lastKnownElr, synced, droppedTails } = record
  const { observers, reassignment } = record
  const replicas = record.replicas ?? previous.replicas
  const eligible = { elr, lastKnownElr, synced, droppedTails }
  const state = { isr, leader, leaderEpoch, partitionEpoch, ...eligible }
  const election = isSuspectElection(previous, record) && { suspectElectionEpoch: leaderEpoch }
  const changed = { ...previous, ...state, ...election, replicas, observers, reassignment }
  assert(
    leaderEpoch > previous.leaderEpoch ||
      (record.replicas === null && (reassignment !== null || previous.reassignment === null)),
    `${label}: the replicas change, or their move ends, within leader epoch ${leaderEpoch}`,
  )
  assertValidReplicas(changed)
  assertValidIsr(changed)
  draft.setPartition(record.topicId, trackAcceptedLoss(changed, record.cause.kind))
}

function applyRemoteLog(
  draft: ImageDraft,
  record: MetadataRecordOf<'partition-restored' | 'remote-log-changed'>,
): void {
  const { topicId, remoteLog } = record
  const previous = draft.partition(record)
  const label = `partition ${topicId}/${record.partition}`
  assert(previous !== undefined, `${label} does not exist`)
  const previousVersion = previous.remoteLog?.version ?? 0
  assert(
    remoteLog.version === previousVersion + 1,
    `${label}: version ${remoteLog.version} of the remote log does not follow ${previousVersion}`,
  )
  if (record.type === 'remote-log-changed') {
    draft.setPartition(topicId, { ...previous, remoteLog: withDamage(remoteLog, previous.remoteLog?.damage) })
    return
  }
  assert(previousVersion === 0 && previous.partitionEpoch === 0, `${label} is restored, but is not new`)
  draft.setPartition(topicId, { ...previous, leaderEpoch: record.leaderEpoch, remoteLog })
}

function applyRemoteDamage(draft: ImageDraft, record: MetadataRecordOf<'remote-damage-changed'>): void {
  const previous = draft.partition(record)
  assert(previous?.remoteLog !== undefined, `partition ${record.topicId}/${record.partition} has no objects`)
  const remoteLog = withDamage(previous.remoteLog, record.damage ?? undefined)
  draft.setPartition(record.topicId, { ...previous, remoteLog })
}

/** Sets the known damage of a remote log. Damage at offsets that the log no longer has is dropped, whatever has deleted them. */
function withDamage(previous: RemoteLog, known: LogDamage | undefined): RemoteLog {
  const { damage: _, ...remoteLog } = previous
  const damage = damageWithin(known, remoteLog.range)
  return damage === undefined ? remoteLog : { ...remoteLog, damage }
}

function assertValidReplicas({ partition, replicas, reassignment }: PartitionImage): void {
  assert(replicas.length > 0, `partition ${partition} has no replicas`)
  assert(!hasDuplicates(replicas), `partition ${partition} names a replica twice`)
  if (reassignment === null) return
  const both = new Set([...reassignment.original, ...reassignment.target])
  assert(
    both.size === replicas.length && replicas.every((brokerId) => both.has(brokerId)),
    `partition ${partition} moves from ${reassignment.original.join(',')} to ${reassignment.target.join(',')} with replicas ${replicas.join(',')}`,
  )
}

function assertValidIsr({ partition, replicas, isr, leader }: PartitionImage): void {
  assert(!hasDuplicates(isr), `the ISR of partition ${partition} names a replica twice`)
  assert(
    isr.every((brokerId) => replicas.includes(brokerId)),
    `the ISR ${isr.join(',')} of partition ${partition} is not within its replicas ${replicas.join(',')}`,
  )
  assert(
    leader === null || isr.includes(leader),
    `the leader ${leader} of partition ${partition} is not in its ISR ${isr.join(',')}`,
  )
}

function assertValidElr(
  topic: TopicImage,
  { partition, replicas, isr, elr, lastKnownElr, droppedTails, observers }: PartitionImage,
): void {
  assert(
    !hasDuplicates(observers) && observers.every((brokerId) => replicas.includes(brokerId)),
    `the observers ${observers.join(',')} of partition ${partition} are not within its replicas ${replicas.join(',')}`,
  )
  assert(
    observers.length < replicas.length &&
      !observers.some((brokerId) => isr.includes(brokerId) || elr.includes(brokerId)),
    `partition ${partition}: an observer of ${observers.join(',')} is in the ISR ${isr.join(',')} or ELR ${elr.join(',')}, or there is no voter`,
  )
  const known = [...isr, ...elr, ...lastKnownElr]
  assert(
    !hasDuplicates(known) && known.every((brokerId) => replicas.includes(brokerId)),
    `partition ${partition}: ISR ${isr.join(',')}, ELR ${elr.join(',')} and last known ELR ${lastKnownElr.join(',')} overlap or leave the replicas`,
  )
  assert(
    elr.length === 0 || isr.length < minIsrOf(topic, topic.partitions[partition]!),
    `partition ${partition} has the ELR ${elr.join(',')} beside a large enough ISR ${isr.join(',')}`,
  )
  const truncated = droppedTails.map(({ brokerId }) => brokerId)
  assert(
    !hasDuplicates(truncated) && truncated.every((brokerId) => elr.includes(brokerId)),
    `partition ${partition}: the tails of ${truncated.join(',')} are not those of members of the ELR ${elr.join(',')}`,
  )
}

/**
 * A fenced broker must not be a leader or ISR member; a broker in controlled shutdown may only be the last ISR member. Exception:
 * metadata logs that predate the ELR keep a fenced last member in the ISR of a leaderless partition.
 */
function assertMembersActive(draft: ImageDraft, { partition, isr, elr, leader }: PartitionImage): void {
  assert(
    leader === null || draft.broker(leader)?.fenced === false,
    `the leader ${leader} of partition ${partition} is fenced or not registered`,
  )
  assert(
    isr.every((brokerId) => isBrokerActive(draft.broker(brokerId))) ||
      (isr.length === 1 && (leader !== null || elr.length === 0)),
    `the ISR ${isr.join(',')} of partition ${partition} has an inactive member that is not its last one`,
  )
}

function hasDuplicates(brokers: readonly NodeId[]): boolean {
  return brokers.some((brokerId, i) => brokers.indexOf(brokerId) !== i)
}

/**
 * The committed image plus every batch proposed in this term, on which the active controller decides. With the committed image alone it
 * could, for example, elect a replica that a pending ISR shrink removes. Discarded when the controller steps down.
 */
export class SpeculativeImage {
  #image: ClusterImage

  /** The committed image must include the last entry of the Raft log. */
  constructor(committed: ClusterImage) {
    this.#image = committed
  }

  get image(): ClusterImage {
    return this.#image
  }

  get nextOffset(): MetadataOffset {
    return this.#image.metadataOffset + 1
  }

  /** Does not adopt the new image, since Raft may still reject the batch. Throws if the batch violates an invariant. */
  imageAfterRecords(records: readonly MetadataRecord[]): ClusterImage {
    return applyBatch(this.#image, records, this.nextOffset)
  }

  /** Adopts the result of `imageAfterRecords`, once the Raft log has accepted its batch at `nextOffset`. */
  accept(image: ClusterImage): void {
    this.#image = image
  }
}
