// The coordinators of groups, transactions and timers each store their state in an internal topic, where a key (such as a group id) maps to
// one partition. A shard is the state of one such partition, in memory at its leader.
//
// This file keeps one shard for each partition of a coordinator's topic that this broker leads, and routes keys to them. A shard lives for
// one leader epoch; the next epoch gets a new shard, loaded from the log. `CoordinatorFinder` tells clients which broker has a key.
//
// Each shard has a *loader*, which replays the partition into the shard and owns its background tasks. A leader is *cut off* when its lease
// has expired, so that it may have been replaced without its knowledge. Its shard then serves no request.

import type { TaskScope } from '../../base/async/task-scope.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionIndex, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { partitionForCoordinatorKey } from '../../model/topic-name.ts'
import {
  type CoordinatorTopic,
  coordinatorIn,
  type FoundCoordinator,
  findCoordinatorTopic,
} from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { ShardLoader } from './shard-loader.ts'

export interface Shard {
  /** Called once. Must call `load` of the shard's loader. */
  load(): Promise<void>
  /** Called when the loader's scope stops. */
  stop?(): void
  /**
   * Called once a periodic check has confirmed that the leader is cut off (`hasSteppedAside`). The shard must fail its waiting requests,
   * except those that time out soon anyway.
   */
  stepAside?(): void
}

/** Do not keep a shard across an await: this broker may lose the leadership of its partition. */
export class CoordinatorShards<S extends Shard> {
  readonly #context: FeatureContext
  readonly #topic: CoordinatorTopic
  readonly #createShard: (loader: ShardLoader) => S
  readonly #byPartition = new Map<PartitionIndex, { readonly shard: S; readonly loader: ShardLoader }>()
  readonly #loadWaiters: TaskScope

  constructor(context: FeatureContext, topic: CoordinatorTopic, createShard: (loader: ShardLoader) => S) {
    this.#context = context
    this.#topic = topic
    this.#createShard = createShard
    this.#loadWaiters = context.tasks.child()
    context.tasks.listenToSkips({
      activity: () => (this.hasUnavailablePartition ? { what: `${topic.name} is not loaded` } : null),
    })
  }

  get size(): number {
    return this.#byPartition.size
  }

  /** Call after the local partitions have taken their roles from a new metadata image. */
  onMetadataImageApplied(): void {
    const topic = this.#topicImage()
    if (topic === null || this.#context.tasks.isStopped) return
    for (const { partition } of topic.partitions) {
      const hosted = this.#context.registry.find(partitionKey(topic.topicId, partition))
      const role = hosted?.leader ?? null
      if (hosted?.hasSteppedAside) this.#byPartition.get(partition)?.shard.stepAside?.()
      if (this.#byPartition.get(partition)?.loader.role === role) continue
      this.#byPartition.get(partition)?.loader.tasks.cancel()
      if (role !== null) this.#startShard(role)
    }
    this.#loadWaiters.wake()
  }

  /** Replaces a shard by one that is loaded from the log again. Does nothing if the shard has ended. */
  reload(loader: ShardLoader): void {
    if (loader.hasEnded) return
    loader.tasks.cancel()
    this.#startShard(loader.role)
  }

  /** The shards whose leadership lasts, including those that are still loading. */
  *active(): Iterable<S> {
    for (const { shard, loader } of this.#byPartition.values()) if (!loader.hasEnded) yield shard
  }

  /** The partitions that this broker leads. Throws if any of them is not loaded, or is cut off. */
  loadedPartitions(): readonly PartitionIndex[] {
    const led = [...this.#byPartition].filter(([, { loader }]) => !loader.hasEnded)
    for (const [, { loader }] of led) this.#requireServing(loader)
    return led.map(([partition]) => partition)
  }

  /** Whether a partition has no leader, or is not loaded here yet, so that no broker can report all of its keys. */
  get hasUnavailablePartition(): boolean {
    const partitions = this.#topicImage()?.partitions ?? []
    return partitions.some(({ partition, leader }) => {
      const loader = this.#byPartition.get(partition)?.loader
      if (leader === null || (loader !== undefined && this.#isCutOff(loader))) return true
      return loader === undefined || loader.hasEnded ? this.#isAboutToLoad(partition) : !loader.isLoaded
    })
  }

  partitionFor(key: string): PartitionIndex {
    return partitionForCoordinatorKey(key, this.#topicImage()?.partitions.length ?? 1)
  }

  /** The key's shard, in whatever state it is. */
  find(key: string): S | undefined {
    return this.#byPartition.get(this.partitionFor(key))?.shard
  }

  /** Throws unless the key is valid, and this broker coordinates it and has loaded its shard. */
  forKey(key: string): S {
    return this.forPartition(this.partitionFor(this.#topic.checkKey(key)))
  }

  /** @throws VltavaError NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE */
  forPartition(partition: PartitionIndex): S {
    const { name } = this.#topic
    const found = this.#byPartition.get(partition)
    // FindCoordinator already names this broker, so the client should wait and retry here. NOT_COORDINATOR would not do, because librdkafka
    // hands that error to the application.
    if (found === undefined && this.#isAboutToLoad(partition))
      throw new VltavaError(
        'COORDINATOR_LOAD_IN_PROGRESS',
        `The coordinator is creating partition ${partition} of ${name}; try again.`,
      )
    if (found === undefined || found.loader.hasEnded)
      throw new VltavaError(
        'NOT_COORDINATOR',
        `This broker does not lead partition ${partition} of ${name}; find the coordinator again.`,
      )
    this.#requireServing(found.loader)
    return found.shard
  }

  /**
   * Whether the shard of a key or partition is loading or about to load, or the topic is not in the metadata yet. If there is no shard yet,
   * the call also gives priority to the creation of its log.
   */
  isLoading(target: string | PartitionIndex): boolean {
    const topic = this.#topicImage()
    if (topic === null) return !this.#context.tasks.isStopped
    const partition = typeof target === 'string' ? this.partitionFor(target) : target
    const found = this.#byPartition.get(partition)
    if (found !== undefined) return found.loader.isLoading
    this.#context.registry.prioritizeLogCreation(partitionKey(topic.topicId, partition), 'write')
    return this.#isAboutToLoad(partition)
  }

  /** Resolves once `isLoading` is false, or after the timeout. `forKey` or `forPartition` then tells the outcome. */
  async waitWhileLoading(target: string | PartitionIndex, timeoutMs: number): Promise<void> {
    const { clock } = this.#context.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    while (this.isLoading(target) && clock.monotonicMs() < deadlineMs)
      await this.#loadWaiters.sleep(Math.ceil(deadlineMs - clock.monotonicMs()))
  }

  #isCutOff({ role }: ShardLoader): boolean {
    const { registry } = this.#context
    return registry.find(registry.keyOf(role.topicId, role.partition))?.isCutOff === true
  }

  #requireServing(loader: ShardLoader): void {
    if (this.#isCutOff(loader))
      throw new VltavaError(
        'NOT_COORDINATOR',
        `This broker reaches no active controller, and partition ${loader.role.partition} of ${this.#topic.name} may have a new leader. If this lasts, check "vltava cluster health".`,
      )
    loader.requireLoaded()
  }

  #topicImage(): TopicImage | null {
    return findCoordinatorTopic(this.#context.registry.appliedImage, this.#topic)
  }

  #startShard(role: LeaderRole): void {
    const loader = new ShardLoader(this.#context, this.#topic, role, () => this.#loadWaiters.wake())
    const { tasks, topic } = loader
    const shard = this.#createShard(loader)
    this.#byPartition.set(role.partition, { shard, loader })
    tasks.own({
      cancel: () => {
        shard.stop?.()
        this.#byPartition.delete(role.partition)
      },
    })
    tasks.spawn({ name: `${topic.contents}-load`, onError: 'fatal' }, () => shard.load())
  }

  /** Whether a partition that has no shard will get one: this leader is creating its log, or has just done so. */
  #isAboutToLoad(partition: PartitionIndex): boolean {
    const { registry } = this.#context
    const topic = this.#topicImage()
    if (topic === null || this.#context.tasks.isStopped) return false
    const key = partitionKey(topic.topicId, partition)
    return registry.isAboutToLead(key) || (registry.find(key)?.leader ?? null) !== null
  }
}

/** The timeout for creating the topic, and again for seeing it in the local metadata. */
const CREATE_TOPIC_TIMEOUT_MS = 2_000

/**
 * Implements FindCoordinator: the leader of the partition that a key selects is the key's coordinator. It creates the topic on first use.
 */
export class CoordinatorFinder {
  readonly #topic: CoordinatorTopic
  readonly #context: FeatureContext
  #topicCreation: Promise<void> | null = null

  constructor(context: FeatureContext, topic: CoordinatorTopic) {
    this.#topic = topic
    this.#context = context
  }

  async find(key: string, { create }: { readonly create: boolean }): Promise<FoundCoordinator> {
    await this.#requireTopic(key, create)
    return coordinatorIn(this.#context.registry.appliedImage, this.#topic, key)
  }

  /** The partition that stores the key, whether or not it has a leader. Creates the topic if needed. */
  async partitionOf(key: string): Promise<TopicPartition> {
    const { topicId, partitions } = await this.#requireTopic(key, true)
    return { topicId, partition: partitionForCoordinatorKey(key, partitions.length) }
  }

  async #requireTopic(key: string, create: boolean): Promise<TopicImage> {
    const { registry } = this.#context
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
    const { controllerChannel, settings, whenApplied } = this.#context
    const { name, createApi, settingsPrefix, contents } = this.#topic
    const { topicPartitions: partitions, topicReplicationFactor } = settings[contents]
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
