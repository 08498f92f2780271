// Metadata records are applied to a draft, and `finish` turns it into the next immutable image. The draft is copy-on-write: each map or
// list is copied at its first change, and the rest is shared with the previous image. A field that is null has not been copied yet.
//
// A topic's `overrides` are the configs that were set for it. Its `configs` also have the cluster-wide defaults that it inherits.

import { assert } from '../../base/assert.ts'
import { MapDraft } from '../../base/layered-map.ts'
import type { MetadataOffset, NodeId, TopicId, TopicName, TopicPartition } from '../../model/ids.ts'
import type { KeyCheck } from '../../model/key-check.ts'
import { DELETED_TOPICS_MAX } from '../../model/limits.ts'
import { AccessDraft } from './access-draft.ts'
import {
  type BrokerImage,
  type ClusterImage,
  type PartitionImage,
  type RemoteStorageImage,
  type StandbysImage,
  type TopicImage,
  type TopicReplication,
  withStandbyRole,
} from './cluster-image.ts'
import { remoteStorageOf } from './remote-storage-image.ts'
import type { ConfigMap } from './settings/topic-configs.ts'
import {
  configResolver,
  isSameConfigs,
  type ResolveConfigs,
  topicDefaultsOf,
} from './settings/topic-defaults.ts'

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

  removeTopic(topic: TopicImage, metadataOffset: MetadataOffset): void {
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
