// Converts a metadata image to the records of a controller's snapshot, and back. A snapshot is a header, one record for each broker, topic,
// partition and other item, and an end record with their count. The order of the maps is preserved, so that decisions do not depend on
// whether a node replayed the log or loaded a snapshot (RAFT-33).

import { unreachable } from '../../base/assert.ts'
import { copyMapWithChanges } from '../../base/layered-map.ts'
import { VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, NodeId, TopicId, TopicName } from '../../model/ids.ts'
import { withAcceptedLoss } from './accepted-loss.ts'
import { AccessDraft, accessRecordsOf } from './access-draft.ts'
import {
  type BrokerImage,
  type ClusterImage,
  EMPTY_IMAGE,
  type PartitionImage,
  type TopicImage,
  withStandbyRole,
} from './cluster-image.ts'
import { applyRemoteStorageRecord, remoteStorageOf, remoteStorageRecordsOf } from './remote-storage-image.ts'
import { toConfigList, toConfigMap } from './settings/topic-configs.ts'
import { configResolver, topicDefaultsOf } from './settings/topic-defaults.ts'
import type { SnapshotRecord } from './snapshot-records.ts'
import { withVoteChange } from './vote-changes.ts'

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
  yield* accessRecordsOf(image)
  yield* remoteStorageRecordsOf(image)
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
