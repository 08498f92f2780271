// Implements FindCoordinator, and creates the offsets topic on first use.

import { partitionForGroup } from '../../groups/record-format.ts'
import type { ClusterImage, TopicImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId, OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { LeaderEpoch, MetadataOffset, NodeId, TopicPartition } from '../../model/ids.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { createOffsetsTopic } from '../../protocol/groups/group-admin.ts'
import type { findCoordinator } from '../../protocol/groups/membership.ts'
import type { ControllerChannel } from '../cluster/controller-channel.ts'
import type { GroupSettings } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** The timeout for creating the offsets topic, and again for seeing it in the local metadata. */
const CREATE_TOPIC_TIMEOUT_MS = 2_000

export interface CoordinatorFinderOptions {
  readonly settings: GroupSettings
  readonly registry: Pick<PartitionRegistry, 'appliedImage' | 'areStartupLogsOpen'>
  readonly controllerChannel: Pick<ControllerChannel, 'request'>
  readonly whenApplied: (metadataOffset: MetadataOffset, timeoutMs: number) => Promise<void>
}

export interface FoundCoordinator extends TopicPartition {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
}

export function findOffsetsTopic({ topics, topicIds }: ClusterImage): TopicImage | null {
  return topics.get(topicIds.get(OFFSETS_TOPIC) ?? '') ?? null
}

export class CoordinatorFinder {
  readonly #options: CoordinatorFinderOptions
  #offsetsTopicCreation: Promise<void> | null = null

  constructor(options: CoordinatorFinderOptions) {
    this.#options = options
  }

  async find({ groupId, create }: RequestOf<typeof findCoordinator>): Promise<FoundCoordinator> {
    const { registry } = this.#options
    checkGroupId(groupId)
    if (!registry.areStartupLogsOpen) throw new VltavaError('BROKER_FENCED')
    if (findOffsetsTopic(registry.appliedImage) === null) {
      if (!create)
        throw new VltavaError('GROUP_ID_NOT_FOUND', `There is no group ${JSON.stringify(groupId)}.`)
      this.#offsetsTopicCreation ??= this.#createOffsetsTopic().finally(() => {
        this.#offsetsTopicCreation = null
      })
      await this.#offsetsTopicCreation
    }
    const topic = findOffsetsTopic(registry.appliedImage)
    if (topic === null)
      throw new VltavaError('COORDINATOR_NOT_AVAILABLE', `${OFFSETS_TOPIC} is being made; try again.`)
    const { partition, leader, leaderEpoch, replicas } =
      topic.partitions[partitionForGroup(groupId, topic.partitions.length)]!
    if (leader !== null) return { brokerId: leader, topicId: topic.topicId, partition, leaderEpoch }
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `Partition ${partition} of ${OFFSETS_TOPIC} stores group ${groupId} and has no leader. Start its brokers: ${replicas.join(', ')}.`,
    )
  }

  async #createOffsetsTopic(): Promise<void> {
    const { controllerChannel, settings, whenApplied } = this.#options
    const { topicPartitions: partitions, topicReplicationFactor } = settings
    const timeoutMs = CREATE_TOPIC_TIMEOUT_MS
    const request = {
      partitions,
      replicationFactor: topicReplicationFactor === 0 ? null : topicReplicationFactor,
      timeoutMs,
    }
    try {
      const { metadataOffset } = await controllerChannel.request(createOffsetsTopic, request, { timeoutMs })
      await whenApplied(metadataOffset, timeoutMs)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const { code, message, retriable } = error
      if (code === 'UNSUPPORTED_VERSION')
        throw new VltavaError(code, `Groups need a release newer than 0.1.0 on all nodes. ${message}`)
      const detail = `${OFFSETS_TOPIC} cannot be made: ${message}`
      if (retriable) throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
      throw new VltavaError(
        code,
        `${detail} See offsets.topic.replication.factor and offsets.topic.num.partitions.`,
      )
    }
  }
}
