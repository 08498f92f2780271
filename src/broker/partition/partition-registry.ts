// Hosts the partitions that metadata gives this broker. Each partition follows the newest image by itself: it gets a log and a
// role, or loses both when it was deleted or moved away. So no partition waits for the disk work of another.
import { settledWithin } from '../../base/async/settled-within.ts'
import { ThresholdWaiters } from '../../base/async/threshold-waiters.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../metadata/cluster-image.ts'
import type { ReportedTail } from '../../metadata/decisions/decide-heartbeat.ts'
import { minIsrOf } from '../../metadata/eligible-replicas.ts'
import { deltaFor, type ImageDelta } from '../../metadata/image-delta.ts'
import { topicConfigOf } from '../../metadata/settings/topic-configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import {
  type BrokerEpoch,
  type MetadataOffset,
  type PartitionKey,
  partitionKey,
  partitionOfKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import { isMendable } from '../../storage/files/storage-failure.ts'
import { ImagePublisher } from './image-publisher.ts'
import { type Assignment, LocalLogs, type LocalLogsOptions, logSettingsOf } from './local-logs.ts'
import type { Partition } from './partition.ts'
import { PartitionScheduler, type Priority, type Step, type StepKind } from './partition-scheduler.ts'
import { areTailsReported, tailReports } from './tail-reports.ts'

/** The pause after a failure for lack of space, file descriptors or permission. */
const RETRY_MS = 1_000
/** A start logs its progress after this many logs. Opening one takes from a tenth of a millisecond to seconds. */
const PROGRESS_EVERY = 1_000
/** Role changes that end after their image was published are reported together, after this delay. */
const LATE_ROLES_DELAY_MS = 50

export interface PartitionRegistryOptions extends LocalLogsOptions {
  readonly brokerEpoch: () => BrokerEpoch | null
  /** Called when an image is published. The hosted partitions have no role of a newer image then. */
  readonly onApplied: (before: ClusterImage, after: ClusterImage) => void
  /** Called when partitions have taken their roles after their image was published. The same condition holds. */
  readonly onLateRoles: () => void
}

export class PartitionRegistry {
  readonly #options: PartitionRegistryOptions
  readonly #logs: LocalLogs
  readonly #scheduler: PartitionScheduler
  readonly #publisher: ImagePublisher
  readonly #hosted = new Map<PartitionKey, Partition>()
  /** Assigned partitions that have no log yet, or have not taken their first role, with the produce requests that wait for them. */
  readonly #pending = new Map<PartitionKey, ThresholdWaiters | null>()
  /** Assigned partitions that have not seen the target image although it concerns them. */
  readonly #outdated = new Set<PartitionKey>()
  /** Partitions that committed metadata deleted or moved to other brokers. Only their files may be deleted. */
  readonly #unwanted = new Set<PartitionKey>()
  /** Committed deletions that the next image includes. */
  readonly #deletedTopics = new Set<TopicId>()
  /** Partitions whose last step failed for a reason that may pass. */
  readonly #failed = new Set<PartitionKey>()
  /** Assigned logs that existed at the start and are not open yet. Until they are, the broker does not know which logs are lost. */
  readonly #unopened = new Set<PartitionKey>()
  #logsAtStart = 0
  readonly #retryTimer: WakeTimer
  readonly #lateRolesTimer: WakeTimer
  /** The image that the partitions follow. */
  #target: ClusterImage = EMPTY_IMAGE
  /** An image that waits for the registration of this broker. */
  #held: ClusterImage | null = null
  #stopping: Promise<void> | null = null

  constructor(options: PartitionRegistryOptions) {
    const { clock } = options.environment
    const onFailure = this.#fail
    this.#options = options
    this.#logs = new LocalLogs(options)
    this.#scheduler = new PartitionScheduler({ nextStep: (key) => this.#nextStep(key), onFailure })
    this.#publisher = new ImagePublisher({ clock, onPublished: options.onApplied, onFailure })
    this.#retryTimer = new WakeTimer(clock, () => {
      for (const key of [...this.#failed]) this.#schedule(key).catch(this.#fail)
    })
    this.#lateRolesTimer = new WakeTimer(clock, () => {
      if (this.#publisher.isCurrent) options.onLateRoles()
    })
  }

  /** The image that clients see. Partitions with disk work in progress may not have its roles yet. */
  get applied(): ClusterImage {
    return this.#publisher.published
  }

  get appliedOffset(): MetadataOffset {
    return this.applied.metadataOffset
  }

  /** Whether the broker has its metadata, and has opened the logs that existed at the start, except the damaged ones. */
  get isOpened(): boolean {
    return this.applied !== EMPTY_IMAGE && this.#unopened.size === 0
  }

  /** Logs that are damaged, missing or lost their end; null until `isOpened`. */
  get offlineLogs(): readonly TopicPartition[] | null {
    return this.isOpened ? this.#logs.offlineLogs : null
  }

  /** Logs with a damaged part. */
  get damagedLogs(): readonly TopicPartition[] {
    return this.#logs.damagedLogs
  }

  /** Logs whose tail was dropped at the start, for the controller. Complete once `isOpened`. */
  get droppedTails(): readonly ReportedTail[] {
    return tailReports({ nodeId: this.#options.nodeId, image: this.applied, hosted: this.#hosted.values() })
  }

  /** The number of logs that have yet to be created, opened or deleted. */
  get pendingLogs(): number {
    return this.#pending.size + this.#unwanted.size
  }

  get hosted(): Iterable<Partition> {
    return this.#hosted.values()
  }

  find(key: PartitionKey): Partition | null {
    return this.#hosted.get(key) ?? null
  }

  /**
   * @param priority for the creation of the log, if it does not exist yet.
   * @throws VltavaError BROKER_FENCED, UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER or STORAGE_ERROR, all definite.
   */
  require(key: PartitionKey, priority: Priority = 'read'): Partition {
    const partition = this.#hosted.get(key)
    if (partition !== undefined) return partition
    this.prioritize(key, priority)
    throw this.#notHostedError(key)
  }

  /** Creates the log of a partition before those with a lower priority. @returns whether the partition waits for its log. */
  prioritize(key: PartitionKey, priority: Priority): boolean {
    if (!this.#pending.has(key)) return false
    this.#scheduler.prioritize(key, priority)
    return true
  }

  /**
   * Lets a produce request wait for the log of a partition that this broker is to lead. Requests resume in the order of their calls.
   * @returns null when there is nothing to wait for. Otherwise it resolves when the broker leads, when it no longer will, when the
   *   creation has failed, or after the timeout.
   */
  whenLogCreated(key: PartitionKey, timeoutMs: number): Promise<void> | null {
    if (this.#pending.size === 0 || !this.#pending.has(key) || !this.#isAboutToLead(key)) return null
    this.#scheduler.prioritize(key, 'write')
    const waiters = this.#pending.get(key) ?? new ThresholdWaiters(this.#options.environment.clock)
    this.#pending.set(key, waiters)
    return waiters.when(1, timeoutMs)
  }

  /** Lets a command wait briefly for the logs that its metadata record, which is published, creates or deletes on this broker. */
  async whenLogsSettled(offset: MetadataOffset, timeoutMs: number): Promise<void> {
    const work = this.#publisher.workFor(offset)
    if (work !== null) await settledWithin(this.#options.environment.clock, [work], timeoutMs)
  }

  /** A deletion was committed; only then may data on disk be deleted. Call it before `apply` with the image that lacks the topic. */
  topicDeleted(topicId: TopicId): void {
    this.#deletedTopics.add(topicId)
  }

  /**
   * Makes the partitions follow the image. A partition that is busy skips to the newest image (REP-42). No image is applied that
   * is older than this broker's registration (REP-27).
   */
  apply(image: ClusterImage): void {
    if (this.#stopping !== null) return
    const brokerEpoch = this.#options.brokerEpoch()
    this.#held = brokerEpoch === null || image.metadataOffset < brokerEpoch ? image : null
    if (this.#held !== null) return
    const before = this.#target
    this.#target = image
    const delta = deltaFor(this.#options.nodeId, before, image)
    const removed = this.#markRemoved(before, delta)
    const changed = this.#markChanged(before, delta)
    const awaited: Promise<void>[] = []
    for (const key of [...removed, ...changed]) {
      // An image does not wait for disk work that an earlier one caused. A start waits only for the logs that exist.
      const isAwaited =
        before === EMPTY_IMAGE ? this.#unopened.has(key) : this.#hosted.has(key) || !this.#scheduler.has(key)
      const done = this.#schedule(key)
      if (isAwaited) awaited.push(done)
    }
    if (this.#areTailsReported)
      for (const { key, log } of [...this.#hosted.values()])
        if (log.health.isTailDropped) this.#schedule(key).catch(this.#fail)
    this.#publisher.add(image, awaited)
  }

  /** Applies the newest image after the broker has registered. */
  resume(): void {
    if (this.#held !== null) this.apply(this.#held)
  }

  /** Starts no more steps; the next start creates and deletes the remaining logs. Resolves when no step is in flight. */
  stop(): Promise<void> {
    this.#stopping ??= this.#scheduler.stop()
    this.#publisher.stop()
    this.#retryTimer.cancel()
    this.#lateRolesTimer.cancel()
    for (const waiters of this.#pending.values()) waiters?.close()
    return this.#stopping
  }

  /** Ends all roles; the logs stay open until the directory closes them. */
  async close(): Promise<void> {
    await this.stop()
    await Promise.all([...this.#hosted.values()].map((partition) => this.#logs.end(partition)))
    this.#hosted.clear()
  }

  /** @returns the partitions that the target image takes away from this broker. */
  #markRemoved(before: ClusterImage, delta: ImageDelta): ReadonlySet<PartitionKey> {
    const removed = new Set(
      delta.stop.map(({ topic, before }) => partitionKey(topic.topicId, before.partition)),
    )
    for (const { topicId, partitions } of delta.deletedTopics)
      for (const { partition, replicas } of partitions)
        if (replicas.includes(this.#options.nodeId)) removed.add(partitionKey(topicId, partition))
    // While this broker was away, topics may have been deleted and partitions moved, and a snapshot may have replaced those records.
    if (before === EMPTY_IMAGE) {
      for (const key of this.#logs.onDisk) {
        const { topicId, partition } = partitionOfKey(key)
        const exists = this.#target.topics.get(topicId)?.partitions[partition] !== undefined
        if (exists ? this.#assignmentOf(key) === null : this.#deletedTopics.has(topicId)) removed.add(key)
      }
    }
    this.#deletedTopics.clear()
    for (const key of removed) {
      if (this.#logs.has(key)) this.#unwanted.add(key)
      this.#outdated.delete(key)
      this.#unopened.delete(key)
      this.#endPending(key)
    }
    return removed
  }

  /** @returns the assigned partitions that the target image concerns. */
  #markChanged(before: ClusterImage, delta: ImageDelta): ReadonlySet<PartitionKey> {
    const changed = new Set<PartitionKey>()
    // In the order of the partitions, not leaders first: then the brokers create the replicas of a partition at about the same time.
    for (const { topic, after } of [...delta.changed, ...delta.configured])
      if (after.replicas.includes(this.#options.nodeId))
        changed.add(partitionKey(topic.topicId, after.partition))
    // A change of brokers decides which replicas may join the ISR. A partition that is taking its role has the earlier brokers.
    if (delta.brokers.length > 0)
      for (const key of this.#hosted.keys()) if (this.#isAssignedLeader(key)) changed.add(key)
    for (const key of changed) {
      const assignment = this.#assignmentOf(key)!
      this.#unwanted.delete(key)
      this.#outdated.add(key)
      if (before === EMPTY_IMAGE) this.#logs.checkMissing(key, assignment)
      else this.#logs.releaseMissing(key, assignment)
      if (before === EMPTY_IMAGE && this.#logs.onDisk.has(key)) this.#unopened.add(key)
      if (!this.#hosted.has(key) && !this.#pending.has(key) && !this.#logs.isOffline(key))
        this.#pending.set(key, null)
    }
    if (before === EMPTY_IMAGE) this.#logsAtStart = this.#unopened.size
    return changed
  }

  #schedule(key: PartitionKey): Promise<void> {
    const done = this.#scheduler.schedule(key)
    if (!this.#scheduler.has(key)) this.#failed.delete(key)
    if (!this.#isAboutToLead(key)) this.#pending.get(key)?.close()
    return done
  }

  #nextStep(key: PartitionKey): Step | null {
    const step = (kind: StepKind, work: () => Promise<void>): Step => ({
      kind,
      run: () => this.#attempt(key, work),
    })
    const assignment = this.#assignmentOf(key)
    const hosted = this.#hosted.get(key)
    if (assignment === null) {
      if (hosted !== undefined) return step('role', () => this.#end(hosted))
      return this.#unwanted.has(key) ? step('cleanup', () => this.#delete(key)) : null
    }
    if (hosted === undefined) {
      if (this.#logs.isOffline(key)) return null
      return step(this.#unopened.has(key) ? 'recover' : 'create', () => this.#open(key, assignment))
    }
    if (this.#outdated.has(key)) return step('role', () => this.#update(hosted, assignment))
    const { health } = hosted.log
    return health.isTailDropped && this.#areTailsReported
      ? step('cleanup', () => health.tailReported())
      : null
  }

  /** A partition whose step fails for lack of space or file descriptors waits, and the others go on. A restart would not help. */
  async #attempt(key: PartitionKey, work: () => Promise<void>): Promise<boolean> {
    const { clock, log } = this.#options.environment
    try {
      await work()
      this.#failed.delete(key)
      return true
    } catch (error) {
      if (!isMendable(error)) throw error
      if (!this.#failed.has(key)) {
        const advice =
          'free space, raise the limit of open files, or correct the permissions; it goes on by itself'
        const event = this.#unwanted.has(key) ? 'partition-not-deleted' : 'partition-waits-for-disk'
        log.error(event, { key, error, advice })
      }
      this.#failed.add(key)
      this.#pending.get(key)?.close()
      if (this.#stopping === null) this.#retryTimer.arm(clock.monotonicMs() + RETRY_MS)
      return false
    }
  }

  async #open(key: PartitionKey, assignment: Assignment): Promise<void> {
    const partition = await this.#logs.open(key, assignment)
    if (partition === null) this.#endPending(key)
    else {
      this.#hosted.set(key, partition)
      if (partition.log.health.damagedRanges.length > 0) this.#options.onDamaged()
    }
    if (!this.#unopened.delete(key)) return
    const total = this.#logsAtStart
    const opened = total - this.#unopened.size
    if (opened % PROGRESS_EVERY === 0 || opened === total)
      this.#options.environment.log.info('logs-opened', { opened, total })
  }

  async #update(partition: Partition, { topic, image }: Assignment): Promise<void> {
    const { nodeId, environment } = this.#options
    const { key, log } = partition
    const { brokers } = this.#target
    const config = topicConfigOf(topic.configs)
    const limits = {
      ...config,
      minInsyncReplicas: minIsrOf(topic, image),
      isInternal: topic.name === OFFSETS_TOPIC,
    }
    // First, so that an image that arrives during the step marks the partition again.
    this.#outdated.delete(key)
    try {
      if (log.health.isEndLost && !image.isr.includes(nodeId)) await log.health.endLossReported()
      log.updateSettings(logSettingsOf(config))
      await partition.update({ image, brokerEpoch: this.#options.brokerEpoch()!, brokers, limits })
    } catch (error) {
      this.#outdated.add(key)
      throw error
    }
    this.#endPending(key)
    if (this.#publisher.isCurrent && this.#stopping === null)
      this.#lateRolesTimer.arm(environment.clock.monotonicMs() + LATE_ROLES_DELAY_MS)
  }

  #end(partition: Partition): Promise<void> {
    this.#hosted.delete(partition.key)
    return this.#logs.end(partition)
  }

  async #delete(key: PartitionKey): Promise<void> {
    await this.#logs.delete(key, this.#target.topics.get(partitionOfKey(key).topicId) ?? null)
    this.#unwanted.delete(key)
  }

  readonly #fail = (error: unknown): void => {
    this.#options.environment.process.fail('metadata could not be applied to the hosted partitions', error)
  }

  #endPending(key: PartitionKey): void {
    this.#pending.get(key)?.close()
    this.#pending.delete(key)
  }

  /** null: the target image gives this broker no replica of the partition. */
  #assignmentOf(key: PartitionKey): Assignment | null {
    const { topicId, partition } = partitionOfKey(key)
    const topic = this.#target.topics.get(topicId)
    const image = topic?.partitions[partition]
    return topic !== undefined && image?.replicas.includes(this.#options.nodeId) === true
      ? { topic, image }
      : null
  }

  #isAssignedLeader(key: PartitionKey): boolean {
    return this.#assignmentOf(key)?.image.leader === this.#options.nodeId
  }

  #isAboutToLead(key: PartitionKey): boolean {
    return this.#stopping === null && this.#scheduler.has(key) && this.#isAssignedLeader(key)
  }

  get #areTailsReported(): boolean {
    const { nodeId, brokerEpoch } = this.#options
    return areTailsReported({ nodeId, image: this.#target, brokerEpoch: brokerEpoch()! })
  }

  #notHostedError(key: PartitionKey): VltavaError {
    const { nodeId } = this.#options
    const { topicId, partition } = partitionOfKey(key)
    const definite = (code: 'STORAGE_ERROR' | 'NOT_LEADER_OR_FOLLOWER', detail: string): VltavaError =>
      new VltavaError(code, detail, { definite: true })
    if (this.#logs.isOffline(key))
      return definite(
        'STORAGE_ERROR',
        `The log of partition ${partition} is damaged or missing on broker ${nodeId}.`,
      )
    // Without its metadata the broker cannot say that a topic does not exist.
    if (this.#target === EMPTY_IMAGE)
      return new VltavaError(
        'BROKER_FENCED',
        `Broker ${nodeId} is starting and has not loaded the metadata yet.`,
      )
    const topic = this.#target.topics.get(topicId)
    if (topic === undefined)
      return new VltavaError('UNKNOWN_TOPIC_ID', `Broker ${nodeId} knows no topic with the id ${topicId}.`)
    const name = `partition ${partition} of topic ${topic.name}`
    return definite(
      'NOT_LEADER_OR_FOLLOWER',
      this.#pending.has(key)
        ? `The log of ${name} is not ready on broker ${nodeId} yet; try again.`
        : `Broker ${nodeId} does not host ${name}.`,
    )
  }
}
