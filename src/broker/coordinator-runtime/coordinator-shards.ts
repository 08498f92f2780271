// The coordinators of groups, transactions and timers each store their state in an internal topic, where a key (such as a group id) maps to
// one partition. A shard is the state of one such partition, in memory at its leader.
//
// This file keeps one shard for each partition of a coordinator's topic that this broker leads, and routes keys to them. A shard lives for
// one leader epoch; the next epoch gets a new shard, loaded from the log.
//
// Each shard has a *loader*, which replays the partition into the shard and owns its background tasks. A leader is *cut off* when its lease
// has expired, so that it may have been replaced without its knowledge. Its shard then serves no request.

import type { TaskScope } from '../../base/async/task-scope.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { partitionForCoordinatorKey } from '../../model/coordinator-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionIndex, partitionKey } from '../../model/ids.ts'
import { type CoordinatorTopic, findCoordinatorTopic } from '../cluster/coordinator-topic.ts'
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

export interface CoordinatorShardsOptions<S extends Shard> extends Omit<FeatureContext, 'settings'> {
  readonly topic: CoordinatorTopic
  readonly createShard: (loader: ShardLoader) => S
}

/** Do not keep a shard across an await: this broker may lose the leadership of its partition. */
export class CoordinatorShards<S extends Shard> {
  readonly #options: CoordinatorShardsOptions<S>
  readonly #byPartition = new Map<PartitionIndex, { readonly shard: S; readonly loader: ShardLoader }>()
  readonly #loadWaiters: TaskScope

  constructor(options: CoordinatorShardsOptions<S>) {
    this.#options = options
    this.#loadWaiters = options.tasks.child()
    options.tasks.listenToSkips({
      activity: () => (this.hasUnavailablePartition ? { what: `${options.topic.name} is not loaded` } : null),
    })
  }

  get size(): number {
    return this.#byPartition.size
  }

  /** Call after the local partitions have taken their roles from a new metadata image. */
  onMetadataImageApplied(): void {
    const topic = this.#topicImage()
    if (topic === null || this.#options.tasks.isStopped) return
    for (const { partition } of topic.partitions) {
      const hosted = this.#options.registry.find(partitionKey(topic.topicId, partition))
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

  /** The partitions that this broker leads. Throws while any of them is still loading. */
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
    return this.forPartition(this.partitionFor(this.#options.topic.checkKey(key)))
  }

  /** @throws VltavaError NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE */
  forPartition(partition: PartitionIndex): S {
    const { name } = this.#options.topic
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

  /** Whether the shard of a key or partition is loading or about to load, or the topic is not in the metadata yet. */
  isLoading(target: string | PartitionIndex): boolean {
    const topic = this.#topicImage()
    if (topic === null) return !this.#options.tasks.isStopped
    const partition = typeof target === 'string' ? this.partitionFor(target) : target
    const found = this.#byPartition.get(partition)
    if (found !== undefined) return found.loader.isLoading
    this.#options.registry.prioritizeLogCreation(partitionKey(topic.topicId, partition), 'write')
    return this.#isAboutToLoad(partition)
  }

  /** Resolves once `isLoading` is false, or after the timeout. `forKey` or `forPartition` then tells the outcome. */
  async waitWhileLoading(target: string | PartitionIndex, timeoutMs: number): Promise<void> {
    const { clock } = this.#options.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    while (this.isLoading(target) && clock.monotonicMs() < deadlineMs)
      await this.#loadWaiters.sleep(Math.ceil(deadlineMs - clock.monotonicMs()))
  }

  #isCutOff({ role }: ShardLoader): boolean {
    const { registry } = this.#options
    return registry.find(registry.keyOf(role.topicId, role.partition))?.isCutOff === true
  }

  #requireServing(loader: ShardLoader): void {
    if (this.#isCutOff(loader))
      throw new VltavaError(
        'NOT_COORDINATOR',
        `This broker reaches no active controller, and partition ${loader.role.partition} of ${this.#options.topic.name} may have a new leader. If this lasts, check "vltava cluster health".`,
      )
    loader.requireLoaded()
  }

  #topicImage(): TopicImage | null {
    return findCoordinatorTopic(this.#options.registry.appliedImage, this.#options.topic)
  }

  #startShard(role: LeaderRole): void {
    const { environment, topic, createShard } = this.#options
    const tasks = this.#options.tasks.child()
    const loader = new ShardLoader({
      tasks,
      environment,
      topic,
      role,
      onAttemptEnded: () => this.#loadWaiters.wake(),
    })
    const shard = createShard(loader)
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
    const { registry } = this.#options
    const topic = this.#topicImage()
    if (topic === null || this.#options.tasks.isStopped) return false
    const key = partitionKey(topic.topicId, partition)
    return registry.isAboutToLead(key) || (registry.find(key)?.leader ?? null) !== null
  }
}
