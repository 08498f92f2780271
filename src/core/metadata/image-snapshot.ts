// A controller's snapshot of the metadata: the schemas of its records, and the conversion of an image to those records and back. A snapshot
// is a header, one record for each broker, topic, partition and other item, and an end record with their count. The order of the maps is
// preserved, so that decisions do not depend on whether a node replayed the log or loaded a snapshot (RAFT-33).
//
// The records hold state rather than changes, and the compiler checks that they cover every image field. Append a new field with a
// fallback.

import { unreachable } from '../../base/assert.ts'
import { copyMapWithChanges } from '../../base/layered-map.ts'
import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  optional,
  type Schema,
  struct,
  text,
  union,
  withOmittedFallback,
} from '../../base/schema.ts'
import { advertisedListenersSchema, kafkaAddressSchema } from '../../model/broker-addresses.ts'
import { hostSchema, rackSchema } from '../../model/broker-location.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  brokerEpochSchema,
  clusterIdSchema,
  directoryIdSchema,
  incarnationIdSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import type { BrokerEpoch, MetadataOffset, NodeId, TopicId, TopicName } from '../../model/ids.ts'
import { keyCheckSchema } from '../../model/key-check.ts'
import { GROUP_NAME_MAX_CHARACTERS, REPLICAS_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { metadataVersionSchema } from '../../model/metadata-format-changes.ts'
import { lineageSchema } from '../../model/metadata-lineage.ts'
import { remoteLogSchema } from '../../model/object-storage/remote-log.ts'
import { toQuotaValueList } from '../../model/quotas.ts'
import { credentialsSchema, userNameSchema } from '../../model/users.ts'
import { withAcceptedLoss } from './accepted-loss.ts'
import {
  type BrokerImage,
  type ClusterImage,
  EMPTY_IMAGE,
  type PartitionImage,
  type TopicImage,
  type VoterImage,
  withStandbyRole,
  withVoteChange,
} from './cluster-image.ts'
import { AccessDraft, applyRemoteStorageRecord, remoteStorageOf } from './image-draft.ts'
import {
  aclRecordSchema,
  backupRecordSchema,
  configsSchema,
  objectStoreRecordSchema,
  producerIdBaseRecordSchema,
  quotaRecordSchema,
  reassignmentSchema,
  recoveryRecordSchema,
  removedBackupRecordSchema,
  restoreRecordSchema,
  standbysRecordSchema,
  storeCheckRecordSchema,
  storedReplicationSchema,
  storeOwnershipRecordSchema,
  truncatedLogEndsSchema,
  voteChangeSchema,
  votersSchema,
} from './metadata-records.ts'
import { toConfigList, toConfigMap } from './settings/topic-configs.ts'
import { configResolver, topicDefaultsOf } from './settings/topic-defaults.ts'

type FieldsOf<T> = { readonly [Field in keyof T]-?: Schema<T[Field]> }

const replicas = list(nodeIdSchema, REPLICAS_MAX)

const brokerFields: Readonly<
  FieldsOf<Omit<BrokerImage, 'isStandby' | 'host'>> & { host: typeof hostSchema }
> = {
  brokerId: nodeIdSchema,
  brokerEpoch: brokerEpochSchema,
  incarnationId: incarnationIdSchema,
  directoryId: directoryIdSchema,
  url: text(500),
  fenced: boolean(),
  shuttingDown: boolean(),
  /** -1 if the broker was never unfenced. */
  unfencedEpoch: integer<BrokerEpoch>(-1, Number.MAX_SAFE_INTEGER),
  stateOffset: metadataOffsetSchema,
  rack: rackSchema,
  cordoned: withOmittedFallback(boolean(), false),
  metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
  /** host:port of the broker's Kafka listener, or null. */
  kafkaAddress: kafkaAddressSchema,
  /** The addresses of the broker's named listeners, or null. */
  listeners: advertisedListenersSchema,
  /** The broker's broker.host; absent if it is unknown. */
  host: hostSchema,
}

const partitionFields = {
  partition: partitionIndexSchema,
  replicas,
  isr: replicas,
  leader: nullable(nodeIdSchema),
  leaderEpoch: leaderEpochSchema,
  partitionEpoch: partitionEpochSchema,
  elr: replicas,
  lastKnownElr: replicas,
  synced: boolean(),
  droppedTails: truncatedLogEndsSchema,
  observers: replicas,
  reassignment: nullable(reassignmentSchema),
  /** The part of the partition that is in the object store, if there ever was one. */
  remoteLog: optional(remoteLogSchema),
  /** The last decision that may have given up committed records, if there was one. */
  acceptedLoss: optional(
    struct({
      /** The leader epoch that the decision began. */
      leaderEpoch: leaderEpochSchema,
      /** The replicas that have been in the ISR since. */
      rejoined: replicas,
    }),
  ),
  /** The last leader epoch whose leader may have had a rolled-back disk, if there was one. */
  suspectElectionEpoch: optional(leaderEpochSchema),
} as const satisfies FieldsOf<PartitionImage>

export const snapshotRecordSchema = union({
  /** The header record: the last applied offset and the cluster-level state. */
  snapshot: struct({
    metadataOffset: metadataOffsetSchema,
    clusterId: nullable(clusterIdSchema),
    voters: votersSchema satisfies Schema<readonly VoterImage[]>,
    metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
    /** False in the snapshots of releases up to 0.4.0, which did not write `acceptedLoss`. */
    tracksAcceptedLoss: withOmittedFallback(boolean(), false),
    // A lineage has the last entry of each Raft term, by which nodes detect that their histories differ.
    /** Of the log that the snapshot replaces. Releases up to 0.4.0 and a forced recovery write none. */
    lineage: optional(lineageSchema),
  }),
  broker: struct(brokerFields),
  /** Followed by the topic's partition records, in order. */
  topic: struct({
    topicId: topicIdSchema,
    name: text(TOPIC_NAME_MAX_CHARACTERS),
    configs: configsSchema,
    /** Absent unless the owner chose the replication factor, or it is being changed. */
    replication: optional(storedReplicationSchema),
    /** Present while the topic waits for the key index, or after that was refused. */
    keyCheck: optional(keyCheckSchema),
  }),
  partition: struct(partitionFields),
  'deleted-topic': struct({ topicId: topicIdSchema, metadataOffset: metadataOffsetSchema }),
  /** The last record. A snapshot without it is incomplete. */
  end: struct({
    /** The number of records before this one. */
    recordsCount: integer(1, Number.MAX_SAFE_INTEGER),
  }),
  /** The dynamic configs of a node, or the cluster-wide defaults if brokerId is null. */
  'broker-configs': struct({
    brokerId: nullable(nodeIdSchema),
    configs: configsSchema,
  }),
  'user-changed': struct({
    /** The user name, without the `User:` prefix. */
    name: userNameSchema,
    /** At most one credential per SCRAM mechanism. */
    credentials: credentialsSchema,
    /** The metadata offset of the user's creation. Releases up to 0.6.0 write none. */
    createdAtOffset: optional(metadataOffsetSchema),
  }),
  'acl-added': aclRecordSchema,
  'quota-changed': quotaRecordSchema,
  'group-configs': struct({ groupId: text(GROUP_NAME_MAX_CHARACTERS), configs: configsSchema }),
  /** The topic defaults on which the configurations of all brokers agree. Absent if there are none. */
  'static-topic-defaults': struct({ configs: configsSchema }),
  'backup-changed': backupRecordSchema,
  'backup-removed': removedBackupRecordSchema,
  'restore-changed': restoreRecordSchema,
  'producer-id-base-raised': producerIdBaseRecordSchema,
  'object-store-changed': objectStoreRecordSchema,
  'cluster-recovered': recoveryRecordSchema,
  'vote-changed': voteChangeSchema,
  'store-ownership-changed': storeOwnershipRecordSchema,
  'store-check-changed': storeCheckRecordSchema,
  'standbys-changed': standbysRecordSchema,
})

export type SnapshotRecord = Infer<typeof snapshotRecordSchema>

/** The metadata image must not be EMPTY_IMAGE. */
export function* recordsOfImage(image: ClusterImage): Generator<SnapshotRecord> {
  let recordsCount = 0
  for (const record of headerAndStateRecords(image)) {
    recordsCount++
    yield record
  }
  yield { type: 'end', recordsCount }
}

function* headerAndStateRecords(image: ClusterImage): Generator<SnapshotRecord> {
  const { metadataOffset, clusterId, voters, metadataVersion } = image
  yield { type: 'snapshot', metadataOffset, clusterId, voters, metadataVersion, tracksAcceptedLoss: true }
  if (image.standbys !== undefined) yield { type: 'standbys-changed', ...image.standbys }
  for (const { isStandby: _, ...broker } of image.brokers.values()) yield { type: 'broker', ...broker }
  for (const { topicId, name, overrides, partitions, replication, keyCheck } of image.topics.values()) {
    yield {
      type: 'topic',
      topicId,
      name,
      configs: toConfigList(overrides),
      ...(replication && { replication }),
      ...(keyCheck && { keyCheck }),
    }
    for (const partition of partitions) yield { type: 'partition', ...partition }
  }
  for (const [topicId, deletedAt] of image.deletedTopics) {
    yield { type: 'deleted-topic', topicId, metadataOffset: deletedAt }
  }
  for (const [brokerId, configs] of image.brokerConfigs) {
    yield { type: 'broker-configs', brokerId, configs: toConfigList(configs) }
  }
  for (const [groupId, configs] of image.groupConfigs) {
    yield { type: 'group-configs', groupId, configs: toConfigList(configs) }
  }
  if (image.staticTopicDefaults.size > 0)
    yield { type: 'static-topic-defaults', configs: toConfigList(image.staticTopicDefaults) }
  for (const change of image.voteChanges.values()) yield { type: 'vote-changed', ...change }
  for (const user of image.users.values()) yield { type: 'user-changed', ...user }
  for (const acl of image.acls.values()) yield { type: 'acl-added', acl }
  for (const { entity, values } of image.quotas.values())
    yield { type: 'quota-changed', entity, values: toQuotaValueList(values) }
  for (const backupId of image.removedBackups) yield { type: 'backup-removed', backupId }
  for (const backup of image.backups.values()) yield { type: 'backup-changed', backup }
  const check = image.storeCheck
  if (check.requestedAt > 0 || check.lastPass !== null) yield { type: 'store-check-changed', check }
  for (const restore of image.restores.values()) yield { type: 'restore-changed', restore }
  if (image.producerIdBase > 0) yield { type: 'producer-id-base-raised', base: image.producerIdBase }
  if (image.objectStoreId !== null) yield { type: 'object-store-changed', storeId: image.objectStoreId }
  if (image.storeOwnership !== undefined)
    yield { type: 'store-ownership-changed', ownership: image.storeOwnership }
  if (image.recovery !== undefined) yield { type: 'cluster-recovered', recovery: image.recovery }
}

/** Throws CORRUPT_MESSAGE if the records are not a complete snapshot. */
export function imageOfRecords(records: Iterable<SnapshotRecord>): ClusterImage {
  const builder = new ImageBuilder()
  for (const record of records) builder.add(record)
  return builder.finish()
}

class ImageBuilder {
  #header: Extract<SnapshotRecord, { readonly type: 'snapshot' }> | null = null
  readonly #brokers = new Map<NodeId, BrokerImage>()
  readonly #topics = new Map<TopicId, Omit<TopicImage, 'configs'>>()
  readonly #topicIdsByName = new Map<TopicName, TopicId>()
  readonly #deletionOffsetByTopicId = new Map<TopicId, MetadataOffset>()
  readonly #brokerConfigs = new Map<NodeId | null, ReadonlyMap<string, string>>()
  readonly #groupConfigs: [string, ReadonlyMap<string, string>][] = []
  #voteChanges = EMPTY_IMAGE.voteChanges
  #staticTopicDefaults = EMPTY_IMAGE.staticTopicDefaults
  #remoteStorage = remoteStorageOf(EMPTY_IMAGE)
  #recovery: ClusterImage['recovery']
  /** A snapshot lists the standbys before the brokers, so each broker's `isStandby` can be derived as it is read. */
  #standbys: ClusterImage['standbys']
  readonly #accessDraft = new AccessDraft()
  /** The partitions of the topic being read. */
  #partitions: PartitionImage[] = []
  #recordsCount = 0
  #hasSeenEndRecord = false

  add(record: SnapshotRecord): void {
    requireValidSnapshot(!this.#hasSeenEndRecord, 'has records behind its end')
    requireValidSnapshot(
      (this.#header === null) === (record.type === 'snapshot'),
      'does not begin with one header',
    )
    this.#apply(record)
    this.#recordsCount++
  }

  #apply(record: SnapshotRecord): void {
    switch (record.type) {
      case 'snapshot':
        this.#header = record
        break
      case 'broker': {
        const { type: _, ...broker } = record
        this.#brokers.set(broker.brokerId, withStandbyRole(broker, { standbys: this.#standbys }))
        break
      }
      case 'topic':
        this.#addTopic(record)
        break
      case 'partition':
        this.#addPartition(record)
        break
      case 'deleted-topic':
        this.#deletionOffsetByTopicId.set(record.topicId, record.metadataOffset)
        break
      case 'broker-configs':
        this.#brokerConfigs.set(record.brokerId, toConfigMap(record.configs))
        break
      case 'group-configs':
        this.#groupConfigs.push([record.groupId, toConfigMap(record.configs)])
        break
      case 'static-topic-defaults':
        this.#staticTopicDefaults = toConfigMap(record.configs)
        break
      case 'vote-changed':
        this.#voteChanges = withVoteChange(this.#voteChanges, record)
        break
      case 'user-changed':
      case 'acl-added':
      case 'quota-changed':
        this.#accessDraft.apply(record)
        break
      case 'backup-changed':
      case 'backup-removed':
      case 'restore-changed':
      case 'producer-id-base-raised':
      case 'store-check-changed':
      case 'object-store-changed':
      case 'store-ownership-changed':
        this.#remoteStorage = applyRemoteStorageRecord(this.#remoteStorage, record)
        break
      case 'cluster-recovered':
        this.#recovery = record.recovery
        break
      case 'standbys-changed':
        this.#standbys = { nodeIds: record.nodeIds, removedDirectoryIds: record.removedDirectoryIds }
        break
      case 'end':
        requireValidSnapshot(
          record.recordsCount === this.#recordsCount,
          `lacks records: there are ${this.#recordsCount}`,
        )
        this.#hasSeenEndRecord = true
        break
      default:
        unreachable(record)
    }
  }

  #addTopic(record: Extract<SnapshotRecord, { readonly type: 'topic' }>): void {
    const { topicId, name, replication, keyCheck } = record
    requireValidSnapshot(
      !this.#topics.has(topicId) && !this.#topicIdsByName.has(name),
      `has topic ${name} twice`,
    )
    this.#partitions = []
    const overrides = toConfigMap(record.configs)
    const partitions = this.#partitions
    this.#topics.set(topicId, {
      topicId,
      name,
      overrides,
      partitions,
      ...(replication && { replication }),
      ...(keyCheck && { keyCheck }),
    })
    this.#topicIdsByName.set(name, topicId)
  }

  /**
   * A partition's `acceptedLoss` records its last unclean election or forced recovery, after which followers may discard committed records
   * that the leader lacks. A snapshot without `tracksAcceptedLoss` is from 0.4.0 or before, and lacks that. Such an election may
   * have happened, so one is assumed in the partition's current leader epoch.
   */
  #addPartition(record: Extract<SnapshotRecord, { readonly type: 'partition' }>): void {
    const { type: _, remoteLog, acceptedLoss, suspectElectionEpoch, ...partition } = record
    requireValidSnapshot(
      this.#topics.size > 0 && partition.partition === this.#partitions.length,
      `has partition ${partition.partition} in the wrong place`,
    )
    const loaded = {
      ...partition,
      ...(remoteLog && { remoteLog }),
      ...(acceptedLoss && { acceptedLoss }),
      ...(suspectElectionEpoch !== undefined && { suspectElectionEpoch }),
    }
    this.#partitions.push(this.#header!.tracksAcceptedLoss ? loaded : withAcceptedLoss(loaded))
  }

  finish(): ClusterImage {
    const header = this.#header
    requireValidSnapshot(header !== null && this.#hasSeenEndRecord, 'has no end')
    const { metadataOffset, clusterId, voters, metadataVersion } = header
    const settings = { brokerConfigs: this.#brokerConfigs, staticTopicDefaults: this.#staticTopicDefaults }
    const resolve = configResolver(topicDefaultsOf(settings))
    return {
      metadataOffset,
      clusterId,
      voters,
      voteChanges: this.#voteChanges,
      brokers: this.#brokers,
      topics: copyMapWithChanges(
        EMPTY_IMAGE.topics,
        Array.from(this.#topics, ([id, topic]) => [id, { ...topic, configs: resolve(topic) }] as const),
      ),
      topicIds: copyMapWithChanges(EMPTY_IMAGE.topicIds, this.#topicIdsByName),
      deletedTopics: copyMapWithChanges(EMPTY_IMAGE.deletedTopics, this.#deletionOffsetByTopicId),
      groupConfigs: copyMapWithChanges(EMPTY_IMAGE.groupConfigs, this.#groupConfigs),
      ...settings,
      ...(this.#recovery && { recovery: this.#recovery }),
      ...(this.#standbys && { standbys: this.#standbys }),
      ...this.#remoteStorage,
      ...this.#accessDraft.finish(EMPTY_IMAGE),
      metadataVersion,
    }
  }
}

function requireValidSnapshot(isValid: boolean, problem: string): asserts isValid {
  if (!isValid) throw new VltavaError('CORRUPT_MESSAGE', `The metadata snapshot ${problem}.`)
}
