// Metadata records are applied to a draft, and `finish` turns it into the next immutable image. The draft is copy-on-write: each map or
// list is copied at its first change, and the rest is shared with the previous image. A field that is null has not been copied yet.
//
// A topic's `overrides` are the configs that were set for it. Its `configs` also have the cluster-wide defaults that it inherits.

import { assert, unreachable } from '../../base/assert.ts'
import { copyMapWithChanges, MapDraft } from '../../base/layered-map.ts'
import { type Acl, aclKey } from '../../model/acls.ts'
import type { MetadataOffset, NodeId, TopicId, TopicName, TopicPartition } from '../../model/ids.ts'
import type { KeyCheck } from '../../model/key-check.ts'
import { DELETED_TOPICS_MAX } from '../../model/limits.ts'
import { BACKUPS_MAX } from '../../model/object-storage/backup-state.ts'
import { type Quota, quotaKey, toQuotaValues } from '../../model/quotas.ts'
import type { ScramCredential, User } from '../../model/users.ts'
import {
  type AccessImage,
  type BrokerImage,
  type ClusterImage,
  type PartitionImage,
  type RemoteStorageImage,
  type StandbysImage,
  type TopicImage,
  type TopicReplication,
  withStandbyRole,
} from './cluster-image.ts'
import type { MetadataRecordOf } from './metadata-records.ts'
import { type ConfigMap, isSameConfigs } from './settings/topic-configs.ts'
import { configResolver, type ResolveConfigs, topicDefaultsOf } from './settings/topic-defaults.ts'

export class ImageDraft {
  /** Users, ACLs and quotas. */
  readonly access = new AccessDraft()
  clusterId: ClusterImage['clusterId']
  voters: ClusterImage['voters']
  voteChanges: ClusterImage['voteChanges']
  metadataVersion: number
  remoteStorage: RemoteStorageImage
  recovery: ClusterImage['recovery']
  readonly #base: ClusterImage
  #standbys: ClusterImage['standbys']
  #brokers: Map<NodeId, BrokerImage> | null = null
  readonly #topics: MapDraft<TopicImage>
  readonly #topicIds: MapDraft<TopicId>
  readonly #deletedTopics: MapDraft<MetadataOffset>
  #brokerConfigs: Map<NodeId | null, ReadonlyMap<string, string>> | null = null
  readonly #groupConfigs: MapDraft<ReadonlyMap<string, string>>
  #staticTopicDefaults: ConfigMap
  readonly #copiedPartitions = new Map<TopicId, PartitionImage[]>()
  readonly #changedPartitions = new Map<TopicId, Set<number>>()

  constructor(base: ClusterImage) {
    this.#base = base
    this.#topics = new MapDraft(base.topics)
    this.#topicIds = new MapDraft(base.topicIds)
    this.#deletedTopics = new MapDraft(base.deletedTopics)
    this.#groupConfigs = new MapDraft(base.groupConfigs)
    this.clusterId = base.clusterId
    this.voters = base.voters
    this.recovery = base.recovery
    this.#standbys = base.standbys
    this.voteChanges = base.voteChanges
    this.remoteStorage = remoteStorageOf(base)
    this.metadataVersion = base.metadataVersion
    this.#staticTopicDefaults = base.staticTopicDefaults
  }

  broker(brokerId: NodeId): BrokerImage | undefined {
    return (this.#brokers ?? this.#base.brokers).get(brokerId)
  }

  setBroker(broker: BrokerImage): void {
    this.#brokers ??= new Map(this.#base.brokers)
    this.#brokers.set(broker.brokerId, withStandbyRole(broker, this))
  }

  get standbys(): ClusterImage['standbys'] {
    return this.#standbys
  }

  setStandbys(standbys: StandbysImage): void {
    this.#standbys = standbys
    for (const broker of [...(this.#brokers ?? this.#base.brokers).values()]) this.setBroker(broker)
  }

  removeBroker(brokerId: NodeId): void {
    this.#brokers ??= new Map(this.#base.brokers)
    this.#brokers.delete(brokerId)
  }

  topic(topicId: TopicId): TopicImage | undefined {
    return this.#topics.get(topicId)
  }

  topicIdOf(name: TopicName): TopicId | undefined {
    return this.#topicIds.get(name)
  }

  addTopic(topic: Omit<TopicImage, 'configs' | 'partitions'>): void {
    const partitions: PartitionImage[] = []
    this.#copiedPartitions.set(topic.topicId, partitions)
    this.#changedPartitions.set(topic.topicId, new Set())
    const configs = this.#configResolver()(topic)
    this.#topics.set(topic.topicId, { ...topic, configs, partitions })
    this.#topicIds.set(topic.name, topic.topicId)
  }

  setOverrides(topicId: TopicId, overrides: ConfigMap): void {
    const topic = this.topic(topicId)
    assert(topic !== undefined, `settings of unknown topic ${topicId}`)
    const changed = { ...topic, overrides }
    this.#setConfigs(changed, this.#configResolver()(changed))
  }

  setReplication(topicId: TopicId, replication: TopicReplication): void {
    const topic = this.topic(topicId)
    assert(topic !== undefined, `replication factor of unknown topic ${topicId}`)
    const { replication: _, ...rest } = topic
    const isEmpty = replication.requested === null && replication.target === null
    this.#topics.set(topicId, isEmpty ? rest : { ...rest, replication })
  }

  /** Sets the state of the check that an existing topic must pass before it gets a key index. */
  setKeyCheck(topicId: TopicId, keyCheck: KeyCheck | null): void {
    const topic = this.topic(topicId)
    assert(topic !== undefined, `key check of unknown topic ${topicId}`)
    const { keyCheck: _, ...rest } = topic
    this.#topics.set(topicId, keyCheck === null ? rest : { ...rest, keyCheck })
  }

  /** Sets the topic defaults on which the brokers' own configurations agree. */
  setStaticTopicDefaults(configs: ConfigMap): void {
    this.#staticTopicDefaults = configs
    this.#applyTopicDefaults()
  }

  /** @param brokerId null for the configs of all brokers, which include topic defaults */
  setBrokerConfigs(brokerId: NodeId | null, configs: ReadonlyMap<string, string>): void {
    this.#brokerConfigs ??= new Map(this.#base.brokerConfigs)
    if (configs.size === 0) this.#brokerConfigs.delete(brokerId)
    else this.#brokerConfigs.set(brokerId, configs)
    if (brokerId === null) this.#applyTopicDefaults()
  }

  setGroupConfigs(groupId: string, configs: ReadonlyMap<string, string>): void {
    this.#groupConfigs.set(groupId, configs.size === 0 ? null : configs)
  }

  removeTopic(topicId: TopicId, metadataOffset: MetadataOffset): void {
    const topic = this.topic(topicId)
    assert(topic !== undefined, `deleted topic ${topicId} does not exist`)
    this.#deletedTopics.set(topic.topicId, metadataOffset)
    if (this.#deletedTopics.size > DELETED_TOPICS_MAX) {
      const [oldest] = this.#deletedTopics.entries()
      this.#deletedTopics.set(oldest![0], null)
    }
    this.#copiedPartitions.delete(topic.topicId)
    this.#changedPartitions.delete(topic.topicId)
    this.#topics.set(topic.topicId, null)
    this.#topicIds.set(topic.name, null)
  }

  partition({ topicId, partition }: TopicPartition): PartitionImage | undefined {
    return this.topic(topicId)?.partitions[partition]
  }

  setPartition(topicId: TopicId, partition: PartitionImage): void {
    const topic = this.topic(topicId)
    assert(topic !== undefined, `partition of unknown topic ${topicId}`)
    const partitions = this.#writablePartitions(topic)
    assert(partition.partition <= partitions.length, `partition ${partition.partition} leaves a gap`)
    partitions[partition.partition] = partition
    this.#changedPartitions.get(topicId)!.add(partition.partition)
  }

  *topics(): Iterable<TopicImage> {
    for (const [, topic] of this.#topics.entries()) yield topic
  }

  *changedTopics(): Iterable<{ readonly topic: TopicImage; readonly partitions: readonly PartitionImage[] }> {
    for (const [topicId, indexes] of this.#changedPartitions) {
      const topic = this.topic(topicId)!
      yield { topic, partitions: [...indexes].map((index) => topic.partitions[index]!) }
    }
  }

  /** The draft must not be used afterwards. */
  finish(metadataOffset: MetadataOffset): ClusterImage {
    return {
      metadataOffset,
      clusterId: this.clusterId,
      voters: this.voters,
      voteChanges: this.voteChanges,
      metadataVersion: this.metadataVersion,
      brokers: this.#brokers ?? this.#base.brokers,
      topics: this.#topics.finish(),
      topicIds: this.#topicIds.finish(),
      deletedTopics: this.#deletedTopics.finish(),
      brokerConfigs: this.#brokerConfigs ?? this.#base.brokerConfigs,
      groupConfigs: this.#groupConfigs.finish(),
      staticTopicDefaults: this.#staticTopicDefaults,
      ...(this.recovery && { recovery: this.recovery }),
      ...(this.#standbys && { standbys: this.#standbys }),
      ...this.remoteStorage,
      ...this.access.finish(this.#base),
    }
  }

  #configResolver(): ResolveConfigs {
    const brokerConfigs = this.#brokerConfigs ?? this.#base.brokerConfigs
    return configResolver(topicDefaultsOf({ brokerConfigs, staticTopicDefaults: this.#staticTopicDefaults }))
  }

  /** A topic whose configs stay the same keeps its object, so that brokers and clients see no change. */
  #applyTopicDefaults(): void {
    const resolve = this.#configResolver()
    for (const topic of [...this.topics()]) {
      const configs = resolve(topic)
      if (!isSameConfigs(configs, topic.configs)) this.#setConfigs(topic, configs)
    }
  }

  /** Marks all the topic's partitions as changed, because their invariants depend on its configs. */
  #setConfigs(topic: TopicImage, configs: ConfigMap): void {
    const partitions = this.#writablePartitions(topic)
    this.#topics.set(topic.topicId, { ...topic, configs, partitions })
    for (const { partition } of partitions) this.#changedPartitions.get(topic.topicId)!.add(partition)
  }

  #writablePartitions(topic: TopicImage): PartitionImage[] {
    const { topicId } = topic
    let partitions = this.#copiedPartitions.get(topicId)
    if (partitions === undefined) {
      partitions = [...topic.partitions]
      this.#copiedPartitions.set(topicId, partitions)
      this.#changedPartitions.set(topicId, new Set())
      this.#topics.set(topicId, { ...topic, partitions })
    }
    return partitions
  }
}

type AccessRecord =
  | MetadataRecordOf<'acl-added' | 'acl-removed' | 'quota-changed'>
  | (MetadataRecordOf<'user-changed'> & Pick<User, 'createdAtOffset'>)

/** Collects changes to users, ACLs and quotas, from log records or snapshot records. A null value stands for a removal. */
export class AccessDraft {
  readonly #users: [string, User | null][] = []
  readonly #acls: [string, Acl | null][] = []
  readonly #quotas: [string, Quota | null][] = []

  /** The `createdAtOffset` of a user's record counts only if the user is new. */
  apply(record: AccessRecord): void {
    switch (record.type) {
      case 'user-changed': {
        const { name, createdAtOffset } = record
        const credentials = record.credentials.map(copyCredential)
        this.#users.push([name, credentials.length === 0 ? null : { name, credentials, createdAtOffset }])
        return
      }
      case 'acl-added':
      case 'acl-removed':
        this.#acls.push([aclKey(record.acl), record.type === 'acl-added' ? record.acl : null])
        return
      case 'quota-changed': {
        const { entity, values } = record
        this.#quotas.push([
          quotaKey(entity),
          values.length === 0 ? null : { entity, values: toQuotaValues(values) },
        ])
        return
      }
      default:
        unreachable(record)
    }
  }

  finish(base: AccessImage): AccessImage {
    const latest = new Map<string, User | null>()
    const users = this.#users.map(([name, user]): [string, User | null] => {
      const before = latest.has(name) ? latest.get(name) : base.users.get(name)
      latest.set(name, user && { ...user, createdAtOffset: (before ?? user).createdAtOffset })
      return [name, latest.get(name)!]
    })
    return {
      users: copyMapWithChanges(base.users, users),
      acls: copyMapWithChanges(base.acls, this.#acls),
      quotas: copyMapWithChanges(base.quotas, this.#quotas),
    }
  }
}

/** Decoded bytes are views, which would pin a whole message or snapshot in memory. */
function copyCredential({ salt, storedKey, serverKey, ...rest }: ScramCredential): ScramCredential {
  return {
    ...rest,
    salt: new Uint8Array(salt),
    storedKey: new Uint8Array(storedKey),
    serverKey: new Uint8Array(serverKey),
  }
}

type RemoteStorageRecord = MetadataRecordOf<
  | 'backup-changed'
  | 'backup-removed'
  | 'restore-changed'
  | 'restore-removed'
  | 'producer-id-base-raised'
  | 'object-store-changed'
  | 'store-ownership-changed'
  | 'store-check-changed'
>

export function remoteStorageOf(image: RemoteStorageImage): RemoteStorageImage {
  const { backups, removedBackups, restores, producerIdBase, objectStoreId, storeOwnership, storeCheck } =
    image
  return { backups, removedBackups, restores, producerIdBase, objectStoreId, storeOwnership, storeCheck }
}

/** Applies a record about backups, restores or the object store as a whole. That state is small, so each record copies it. */
export function applyRemoteStorageRecord(
  image: RemoteStorageImage,
  record: RemoteStorageRecord,
): RemoteStorageImage {
  switch (record.type) {
    case 'backup-changed':
      return { ...image, backups: new Map(image.backups).set(record.backup.backupId, record.backup) }
    case 'backup-removed':
      return {
        ...image,
        backups: without(image.backups, record.backupId),
        removedBackups: [...image.removedBackups, record.backupId].slice(-BACKUPS_MAX),
      }
    case 'store-check-changed':
      return { ...image, storeCheck: record.check }
    case 'restore-changed':
      return { ...image, restores: new Map(image.restores).set(record.restore.restoreId, record.restore) }
    case 'restore-removed':
      return { ...image, restores: without(image.restores, record.restoreId) }
    case 'producer-id-base-raised':
      return { ...image, producerIdBase: Math.max(image.producerIdBase, record.base) }
    case 'object-store-changed':
      return { ...image, objectStoreId: record.storeId }
    case 'store-ownership-changed':
      return { ...image, storeOwnership: record.ownership }
    default:
      return unreachable(record)
  }
}

function without<Value>(map: ReadonlyMap<string, Value>, key: string): ReadonlyMap<string, Value> {
  const copy = new Map(map)
  copy.delete(key)
  return copy
}
