// Implements FindCoordinator for one kind of coordinator: of groups, transactions or timers. Each kind keeps its state in an internal
// topic. A key, such as a group id, selects a partition of that topic, and the leader of that partition is the key's coordinator. The topic
// is created on first use.

import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { partitionForCoordinatorKey } from '../../model/coordinator-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import {
  type CoordinatorTopic,
  coordinatorIn,
  type FoundCoordinator,
  findCoordinatorTopic,
} from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'

/** The timeout for creating the topic, and again for seeing it in the local metadata. */
const CREATE_TOPIC_TIMEOUT_MS = 2_000

export interface CoordinatorFinderOptions extends Omit<FeatureContext, 'settings'> {
  readonly settings: { readonly topicPartitions: number; readonly topicReplicationFactor: number }
}

export class CoordinatorFinder {
  readonly #topic: CoordinatorTopic
  readonly #options: CoordinatorFinderOptions
  #topicCreation: Promise<void> | null = null

  constructor(topic: CoordinatorTopic, options: CoordinatorFinderOptions) {
    this.#topic = topic
    this.#options = options
  }

  async find(key: string, { create }: { readonly create: boolean }): Promise<FoundCoordinator> {
    await this.#requireTopic(key, create)
    return coordinatorIn(this.#options.registry.appliedImage, this.#topic, key)
  }

  /** The partition that stores the key, whether or not it has a leader. Creates the topic if needed. */
  async partitionOf(key: string): Promise<TopicPartition> {
    const { topicId, partitions } = await this.#requireTopic(key, true)
    return { topicId, partition: partitionForCoordinatorKey(key, partitions.length) }
  }

  async #requireTopic(key: string, create: boolean): Promise<TopicImage> {
    const { registry } = this.#options
    const { name, checkKey, keyNotFoundCode, keyNoun } = this.#topic
    checkKey(key)
    if (!registry.areStartupLogsOpen) throw new VltavaError('BROKER_FENCED')
    if (findCoordinatorTopic(registry.appliedImage, this.#topic) === null) {
      if (!create) throw new VltavaError(keyNotFoundCode, `There is no ${keyNoun} ${JSON.stringify(key)}.`)
      this.#topicCreation ??= this.#createTopic().finally(() => {
        this.#topicCreation = null
      })
      await this.#topicCreation
    }
    const topic = findCoordinatorTopic(registry.appliedImage, this.#topic)
    if (topic === null)
      throw new VltavaError('COORDINATOR_NOT_AVAILABLE', `${name} is being made; try again.`)
    return topic
  }

  async #createTopic(): Promise<void> {
    const { controllerChannel, settings, whenApplied } = this.#options
    const { name, createApi, settingsPrefix } = this.#topic
    const { topicPartitions: partitions, topicReplicationFactor } = settings
    const timeoutMs = CREATE_TOPIC_TIMEOUT_MS
    const request = {
      partitions,
      replicationFactor: topicReplicationFactor === 0 ? null : topicReplicationFactor,
      timeoutMs,
    }
    try {
      const { metadataOffset } = await controllerChannel.request(createApi, request, { timeoutMs })
      await whenApplied(metadataOffset, timeoutMs)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const { code, message, retriable } = error
      const detail = `${name} cannot be made: ${message}`
      if (retriable) throw new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
      throw new VltavaError(
        code,
        `${detail} See ${settingsPrefix}.replication.factor and ${settingsPrefix}.num.partitions.`,
      )
    }
  }
}
