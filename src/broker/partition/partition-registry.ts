// Hosts the partitions that the metadata assigns to this broker. `apply` takes each new *image* (a snapshot of the metadata), and marks
// the partitions that it changes. Each of them then converges on the newest image by itself, one task at a time: it gets a log and a
// role, or loses both when it is deleted or reassigned. So no partition waits for the disk I/O of another.
//
// The *target* image is the one that the partitions converge on. Clients see an image only when it is *published*, which
// ImagePublisher does once the partitions have their roles, or after a short wait.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { settledWithin, ThresholdWaiters } from '../../base/async/waiting.ts'
import {
  type ClusterImage,
  EMPTY_IMAGE,
  hostsPartition,
  isInIsrOrElr,
  partitionOf,
} from '../../core/metadata/cluster-image.ts'
import type { TruncationReport } from '../../core/metadata/decisions/decide-heartbeat.ts'
import { type ImageDelta, imageDeltaForBroker } from '../../core/metadata/image-delta.ts'
import { isOperatorFixable } from '../../io/storage/files/file-system.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type MetadataOffset,
  type PartitionIndex,
  type PartitionKey,
  PartitionMap,
  partitionKey,
  partitionOfKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { PartitionHistory } from '../object-storage/reads/remote-history.ts'
import { ImagePublisher } from './image-publisher.ts'
import { LocalLogs, type LocalPartitionAssignment } from './local-logs.ts'
import type { LogConflicts } from './log-conflicts.ts'
import type { Partition, PartitionContext } from './partition.ts'
import {
  type LogCreationPriority,
  PartitionScheduler,
  type ReconcileTask,
  type ReconcileTaskKind,
} from './partition-scheduler.ts'
import type { RemoteTargetState } from './remote-replica.ts'
import { topicLimitsOf } from './role-context.ts'

/** The backoff after a failure for lack of disk space, file descriptors or permissions. */
const RECONCILE_RETRY_MS = 1_000
/** Startup logs its progress after this many logs. Opening one takes from 0.1 ms to seconds. */
const LOGS_PER_PROGRESS_MESSAGE = 1_000
/** Debounces the notification that partitions became leader or follower after their metadata was published. */
const LATE_ROLE_CHANGE_DEBOUNCE_MS = 50

/** The context of the components that work with the hosted partitions: request handlers, upkeep and features. */
export interface HostingContext extends BrokerContext {
  readonly registry: PartitionRegistry
  /** Resolves to an applied image with every change that was committed before the call. Rejects without a quorum. */
  readonly freshImage: () => Promise<ClusterImage>
  /** Resolves when `image` has reached the offset, or after the timeout. It also waits briefly for the logs of new partitions. */
  readonly whenApplied: (offset: MetadataOffset, timeoutMs: number) => Promise<void>
}

/** The registry's calls into the rest of the broker. */
interface RegistryHooks {
  readonly historyOf: (image: ClusterImage, partition: TopicPartition) => PartitionHistory
  /** Called when an image is published. At that point no hosted partition has a role from a newer image. */
  readonly onImagePublished: (before: ClusterImage, after: ClusterImage) => void
  /** Called when partitions took their roles after their image was published. No role is then from an unpublished image. */
  readonly onRoleChangeAfterPublish: () => void
  /** Called when corruption in a log was found or repaired. */
  readonly onCorruption: () => void
}

export class PartitionRegistry {
  readonly #context: PartitionContext
  readonly #hooks: RegistryHooks
  readonly #logs: LocalLogs
  readonly #scheduler: PartitionScheduler
  readonly #imagePublisher: ImagePublisher
  readonly #hostedPartitions = new Map<PartitionKey, Partition>()
  readonly #hostedKeys = new PartitionMap<PartitionKey>()
  /** Assigned partitions that are not yet open as leader or follower, with the requests that wait for them; null until one waits. */
  readonly #pendingPartitions = new Map<PartitionKey, ThresholdWaiters | null>()
  /** Assigned partitions whose latest metadata change is not applied yet. */
  readonly #outdatedPartitions = new Set<PartitionKey>()
  /** Partitions that committed metadata deleted or reassigned. No other partition's files may be deleted. */
  readonly #partitionsToDelete = new Set<PartitionKey>()
  /** Topics whose deletion was committed since the last metadata image was applied. */
  readonly #deletedTopics = new Set<TopicId>()
  /** Partitions to retry: opening, updating or deleting them failed for lack of space, file descriptors or permissions. */
  readonly #failedPartitions = new Set<PartitionKey>()
  /** Assigned logs that existed at startup and are not open yet. Until all are open, the broker cannot tell which are lost. */
  readonly #unopenedStartupLogs = new Set<PartitionKey>()
  /** The logs that were opened with `wasTruncatedByRecovery`, until that flag is seen to be cleared. */
  readonly #truncatedLogs = new Set<PartitionKey>()
  #logCountAtStartup = 0
  readonly #retryTimer: WakeTimer
  readonly #lateRoleChangeTimer: WakeTimer
  #targetImage: ClusterImage = EMPTY_IMAGE
  /** An image that is held back until this broker has registered. */
  #deferredImage: ClusterImage | null = null
  #stopping: Promise<void> | null = null

  constructor(context: PartitionContext, hooks: RegistryHooks) {
    const { clock } = context.environment
    const onFailure = this.#failProcess
    this.#context = context
    this.#hooks = hooks
    this.#logs = new LocalLogs(context, hooks.onCorruption)
    this.#scheduler = new PartitionScheduler({
      nextReconcileTask: (key) => this.#nextReconcileTask(key),
      onFailure,
    })
    this.#imagePublisher = new ImagePublisher(clock, hooks.onImagePublished, onFailure)
    this.#retryTimer = new WakeTimer(clock, () => {
      for (const key of [...this.#failedPartitions]) this.#scheduleReconcile(key).catch(this.#failProcess)
    })
    this.#lateRoleChangeTimer = new WakeTimer(clock, () => {
      if (this.#imagePublisher.isNewestPublished) hooks.onRoleChangeAfterPublish()
    })
  }

  /** The published image, which clients see. Partitions with disk I/O in progress may not have their roles from it yet. */
  get appliedImage(): ClusterImage {
    return this.#imagePublisher.publishedImage
  }

  get appliedOffset(): MetadataOffset {
    return this.appliedImage.metadataOffset
  }

  /** Whether the broker has its metadata and has opened the logs that existed at startup, except corrupt ones. */
  get areStartupLogsOpen(): boolean {
    return this.appliedImage !== EMPTY_IMAGE && this.#unopenedStartupLogs.size === 0
  }

  /** The logs that are missing, are too corrupt to open, or have lost fsynced records at their end. null until `areStartupLogsOpen`. */
  get offlineLogs(): readonly TopicPartition[] | null {
    return this.areStartupLogsOpen ? this.#logs.offlineLogs : null
  }

  /** The open logs that have corrupt records or a *gap*: records that are missing between the object store and the local log. */
  get damagedLogs(): readonly TopicPartition[] {
    return this.#logs.damagedLogs
  }

  /**
   * The logs that crash recovery truncated. They may lack acknowledged records, so the controller must learn of them before it
   * unfences this broker. The list includes the truncated logs that the metadata still has from an earlier run, since their end offset
   * may have changed. The list is complete once `areStartupLogsOpen` is true.
   */
  get logsTruncatedByRecovery(): readonly TruncationReport[] {
    const { nodeId } = this.#context
    const reports: TruncationReport[] = []
    for (const partition of this.#hostedPartitions.values()) {
      const { log } = partition
      const listed = partitionOf(this.appliedImage, partition)?.droppedTails ?? []
      if (!log.health.wasTruncatedByRecovery && !listed.some(({ brokerId }) => brokerId === nodeId)) continue
      const endOffset = log.logEndOffset
      const leaderEpoch = endOffset > log.logStartOffset ? log.epochs.epochAt(endOffset - 1) : -1
      reports.push({ topicId: log.topicId, partition: log.partition, leaderEpoch, endOffset })
    }
    return reports
  }

  /** Tracks the partitions whose leader lacks records of another replica that are, or may be, committed. */
  get conflicts(): LogConflicts {
    return this.#context.conflicts
  }

  get pendingLogCount(): number {
    return this.#pendingPartitions.size + this.#partitionsToDelete.size
  }

  get hostedPartitions(): Iterable<Partition> {
    return this.#hostedPartitions.values()
  }

  /** Like `partitionKey`, but reuses the string of a hosted partition, which makes lookups several times faster. */
  keyOf(topicId: TopicId, partition: PartitionIndex): PartitionKey {
    return this.#hostedKeys.get(topicId, partition) ?? partitionKey(topicId, partition)
  }

  find(key: PartitionKey): Partition | null {
    return this.#hostedPartitions.get(key) ?? null
  }

  /**
   * @param priority the priority for creating the log, if it does not exist yet
   * @throws VltavaError BROKER_FENCED, UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER or STORAGE_ERROR. The request has had no effect then.
   */
  require(key: PartitionKey, priority: LogCreationPriority = 'read'): Partition {
    const partition = this.#hostedPartitions.get(key)
    if (partition !== undefined) return partition
    this.prioritizeLogCreation(key, priority)
    throw this.#notHostedError(key)
  }

  /** Raises the priority for creating a partition's log. Returns whether the log is still pending. */
  prioritizeLogCreation(key: PartitionKey, priority: LogCreationPriority): boolean {
    if (!this.#pendingPartitions.has(key)) return false
    this.#scheduler.prioritize(key, priority)
    return true
  }

  /** Whether this broker will lead the partition as soon as it has created its log. */
  isAboutToLead(key: PartitionKey): boolean {
    return this.#stopping === null && this.#scheduler.has(key) && this.#isAssignedLeader(key)
  }

  /**
   * Lets a request wait for the log of a partition that this broker is about to lead. Requests resume in call order.
   * @returns null if there is nothing to wait for; else resolves when the broker leads or no longer will, when the creation
   * fails, or after the timeout
   */
  whenLogCreated(
    key: PartitionKey,
    timeoutMs: number,
    priority: LogCreationPriority = 'write',
  ): Promise<void> | null {
    if (this.#pendingPartitions.size === 0 || !this.#pendingPartitions.has(key) || !this.isAboutToLead(key))
      return null
    this.#scheduler.prioritize(key, priority)
    const waiters = this.#pendingPartitions.get(key) ?? new ThresholdWaiters(this.#context.environment.clock)
    this.#pendingPartitions.set(key, waiters)
    // The value never reaches 1. Only `wakeAll`, `close` or the timeout ends the wait.
    return waiters.waitUntilReached(1, timeoutMs)
  }

  /** Lets an admin request wait, up to the timeout, for the log creations and deletions of the published record at `offset`. */
  async whenLogChangesApplied(offset: MetadataOffset, timeoutMs: number): Promise<void> {
    const work = this.#imagePublisher.pendingChangesFor(offset)
    if (work !== null) await settledWithin(this.#context.environment.clock, [work], timeoutMs)
  }

  /** Records a committed topic deletion, which permits deleting the topic's files. Call it before `apply`. */
  recordTopicDeletion(topicId: TopicId): void {
    this.#deletedTopics.add(topicId)
  }

  /**
   * Makes the partitions converge on the image. A busy partition skips to the newest image (REP-42). An image older than this broker's
   * registration, whose metadata offset is the broker epoch, is never applied (REP-27).
   */
  apply(image: ClusterImage): void {
    if (this.#stopping !== null) return
    const brokerEpoch = this.#context.brokerEpoch()
    this.#deferredImage = brokerEpoch === null || image.metadataOffset < brokerEpoch ? image : null
    if (this.#deferredImage !== null) return
    const before = this.#targetImage
    this.#targetImage = image
    const delta = imageDeltaForBroker(this.#context.nodeId, before, image)
    const removed = this.#markRemovedPartitions(before, delta)
    const changed = this.#markChangedPartitions(before, delta)
    const awaited: Promise<void>[] = []
    for (const key of [...removed, ...changed]) {
      // Publishing this image waits for disk I/O of an earlier image only if the partition is already hosted. At startup it waits only for
      // logs that already exist on disk.
      const isAwaited =
        before === EMPTY_IMAGE
          ? this.#unopenedStartupLogs.has(key)
          : this.#hostedPartitions.has(key) || !this.#scheduler.has(key)
      const done = this.#scheduleReconcile(key)
      if (isAwaited) awaited.push(done)
    }
    // Once the controller knows which logs crash recovery has truncated, a `cleanup` task clears the flag of each.
    if (this.#areTruncationsReported)
      for (const key of [...this.#truncatedLogs]) {
        if (this.find(key)?.log.health.wasTruncatedByRecovery)
          this.#scheduleReconcile(key).catch(this.#failProcess)
        else this.#truncatedLogs.delete(key)
      }
    this.#imagePublisher.add(image, awaited)
  }

  applyDeferredImage(): void {
    if (this.#deferredImage !== null) this.apply(this.#deferredImage)
  }

  /** Stops updating partitions and waits for operations in flight. The next startup creates and deletes the remaining logs. */
  stop(): Promise<void> {
    this.#stopping ??= this.#scheduler.stop()
    this.#imagePublisher.stop()
    this.#retryTimer.cancel()
    this.#lateRoleChangeTimer.cancel()
    for (const waiters of this.#pendingPartitions.values()) waiters?.close()
    return this.#stopping
  }

  /** Ends all roles; the logs stay open until the directory closes them. */
  async close(): Promise<void> {
    await this.stop()
    await Promise.all([...this.#hostedPartitions.values()].map((partition) => this.#logs.endRole(partition)))
    this.#hostedPartitions.clear()
  }

  /** Returns the partitions that the target image removes from this broker. */
  #markRemovedPartitions(before: ClusterImage, delta: ImageDelta): ReadonlySet<PartitionKey> {
    const removed = new Set(
      delta.partitionsToStop.map(({ topic, before }) => partitionKey(topic.topicId, before.partition)),
    )
    for (const { topicId, partitions } of delta.deletedTopics)
      for (const image of partitions)
        if (hostsPartition(before, image, this.#context.nodeId))
          removed.add(partitionKey(topicId, image.partition))
    // While this broker was down, topics may have been deleted and partitions reassigned. A metadata snapshot may have replaced
    // the records of those changes, so check every log on disk.
    if (before === EMPTY_IMAGE) {
      // "Unsorted" logs are from before a forced recovery, and the recovered metadata does not assign them to this broker.
      for (const key of this.#logs.findUnsortedLogs(this.#targetImage)) removed.add(key)
      for (const key of this.#logs.partitionsOnDisk) {
        const target = partitionOfKey(key)
        const exists = partitionOf(this.#targetImage, target) !== null
        if (exists ? this.#assignment(key) === null : this.#deletedTopics.has(target.topicId))
          removed.add(key)
      }
    }
    this.#deletedTopics.clear()
    for (const key of removed) {
      if (this.#logs.has(key)) this.#partitionsToDelete.add(key)
      this.#outdatedPartitions.delete(key)
      this.#unopenedStartupLogs.delete(key)
      this.#clearPendingPartition(key)
    }
    return removed
  }

  /** Returns the assigned partitions that changed in the target image. */
  #markChangedPartitions(before: ClusterImage, delta: ImageDelta): ReadonlySet<PartitionKey> {
    const changed = new Set<PartitionKey>()
    // Use partition order rather than leaders first, so that all brokers create a partition's replicas at about the same time.
    for (const { topic, after } of [...delta.newOrChangedPartitions, ...delta.reconfiguredLocalPartitions])
      if (hostsPartition(this.#targetImage, after, this.#context.nodeId))
        changed.add(partitionKey(topic.topicId, after.partition))
    // Broker changes affect which replicas may join the ISR, so update every partition whose assigned leader is this broker.
    if (delta.changedBrokerIds.length > 0)
      for (const key of this.#hostedPartitions.keys()) if (this.#isAssignedLeader(key)) changed.add(key)
    for (const key of changed) {
      const assignment = this.#assignment(key)!
      this.#partitionsToDelete.delete(key)
      this.#outdatedPartitions.add(key)
      // At startup, a log that was here and is gone goes offline if this broker is in the ISR or ELR, because an empty replica could be
      // elected. It may be created again once the broker has left both.
      if (before === EMPTY_IMAGE) this.#logs.markOfflineIfMissing(key, assignment)
      else this.#logs.allowRecreateIfMissing(key, assignment)
      if (before === EMPTY_IMAGE && this.#logs.partitionsOnDisk.has(key)) this.#unopenedStartupLogs.add(key)
      if (!this.#hostedPartitions.has(key) && !this.#pendingPartitions.has(key) && !this.#logs.isOffline(key))
        this.#pendingPartitions.set(key, null)
    }
    if (before === EMPTY_IMAGE) this.#logCountAtStartup = this.#unopenedStartupLogs.size
    return changed
  }

  #scheduleReconcile(key: PartitionKey): Promise<void> {
    const done = this.#scheduler.schedule(key)
    if (!this.#scheduler.has(key)) this.#failedPartitions.delete(key)
    if (!this.isAboutToLead(key)) this.#pendingPartitions.get(key)?.wakeAll()
    return done
  }

  /**
   * The next step that brings the partition closer to the target image; null if there is none.
   * - Not assigned here: end its role, and then delete its log if it is in `#partitionsToDelete`.
   * - Assigned: open or create its log unless that is offline, then apply the assignment, then clear a reported truncation flag.
   */
  #nextReconcileTask(key: PartitionKey): ReconcileTask | null {
    const task = (kind: ReconcileTaskKind, work: () => Promise<void>): ReconcileTask => ({
      kind,
      run: () => this.#runOrScheduleRetry(key, work),
    })
    const assignment = this.#assignment(key)
    const hosted = this.#hostedPartitions.get(key)
    if (assignment === null) {
      if (hosted !== undefined) return task('role', () => this.#stopHosting(hosted))
      return this.#partitionsToDelete.has(key) ? task('cleanup', () => this.#delete(key)) : null
    }
    if (hosted === undefined) {
      if (this.#logs.isOffline(key)) return null
      return task(this.#unopenedStartupLogs.has(key) ? 'recover' : 'create', () =>
        this.#open(key, assignment),
      )
    }
    if (this.#outdatedPartitions.has(key))
      return task('role', () => this.#applyAssignment(hosted, assignment))
    const { health } = hosted.log
    return health.wasTruncatedByRecovery && this.#areTruncationsReported
      ? task('cleanup', () => health.clearRecoveryTruncationFlag())
      : null
  }

  /**
   * If the work fails for lack of space, file descriptors or permissions, only its partition waits and retries. A restart would not help.
   */
  async #runOrScheduleRetry(key: PartitionKey, work: () => Promise<void>): Promise<boolean> {
    const { clock, log } = this.#context.environment
    try {
      await work()
      this.#failedPartitions.delete(key)
      return true
    } catch (error) {
      if (!isOperatorFixable(error)) throw error
      if (!this.#failedPartitions.has(key)) {
        const advice =
          this.#context.environment.explainFileError?.(error) ??
          'free space, raise the limit of open files, correct the permissions, or close the program that uses the files; it goes on by itself'
        const event = this.#partitionsToDelete.has(key) ? 'partition-not-deleted' : 'partition-waits-for-disk'
        log.error(event, { key, error, advice })
      }
      this.#failedPartitions.add(key)
      this.#pendingPartitions.get(key)?.wakeAll()
      if (this.#stopping === null) this.#retryTimer.arm(clock.monotonicMs() + RECONCILE_RETRY_MS)
      return false
    }
  }

  async #open(key: PartitionKey, assignment: LocalPartitionAssignment): Promise<void> {
    const partition = await this.#logs.open(key, assignment)
    if (partition === null) this.#clearPendingPartition(key)
    else {
      this.#hostedPartitions.set(partition.key, partition)
      this.#hostedKeys.set(partition, partition.key)
      if (partition.log.health.wasTruncatedByRecovery) this.#truncatedLogs.add(key)
      if (partition.log.health.corruptRanges.length > 0) this.#hooks.onCorruption()
    }
    if (!this.#unopenedStartupLogs.delete(key)) return
    const total = this.#logCountAtStartup
    const opened = total - this.#unopenedStartupLogs.size
    if (opened % LOGS_PER_PROGRESS_MESSAGE === 0 || opened === total)
      this.#context.environment.log.info('logs-opened', { opened, total })
  }

  /** Gives an open partition the configs and the role that the target image assigns. */
  async #applyAssignment(partition: Partition, { topic, image }: LocalPartitionAssignment): Promise<void> {
    const { nodeId, environment } = this.#context
    const { key, log } = partition
    const { brokers, recovery } = this.#targetImage
    const { config, logSettings } = this.#logs.settingsOf(topic)
    const limits = topicLimitsOf(topic, image, config)
    // Clear the outdated flag before the update, so that metadata that arrives meanwhile sets it again.
    this.#outdatedPartitions.delete(key)
    try {
      // A log that may have lost fsynced records at its end must not lead. Outside the ISR and the ELR, the replica has to catch up before
      // it is eligible again, so the flag is no longer needed.
      if (log.health.mayHaveLostLastRecords && !isInIsrOrElr(image, nodeId))
        await log.health.clearLostRecordsFlag()
      log.updateSettings(logSettings)
      const remote = image.remoteLog && this.#remoteTargetState(partition, image.remoteLog)
      await partition.update({
        image,
        brokerEpoch: this.#context.brokerEpoch()!,
        brokers,
        limits,
        remote,
        recoveryEpoch: recovery?.leaderEpoch,
      })
    } catch (error) {
      this.#outdatedPartitions.add(key)
      throw error
    }
    if (partition.hasGap) this.#logs.reportGap(partition, topic)
    this.#clearPendingPartition(key)
    if (this.#imagePublisher.isNewestPublished && this.#stopping === null)
      this.#lateRoleChangeTimer.arm(environment.clock.monotonicMs() + LATE_ROLE_CHANGE_DEBOUNCE_MS)
  }

  /**
   * For a partition with records in the object store. `onPrepared` says that its log is now ready to lead, so its role is updated again.
   */
  #remoteTargetState(partition: Partition, remoteLog: RemoteLog): RemoteTargetState {
    return {
      remoteLog,
      history: () => this.#hooks.historyOf(this.#targetImage, partition),
      onPrepared: () => {
        if (this.#stopping !== null || this.#assignment(partition.key) === null) return
        this.#outdatedPartitions.add(partition.key)
        this.#scheduleReconcile(partition.key).catch(this.#failProcess)
      },
    }
  }

  #stopHosting(partition: Partition): Promise<void> {
    this.#hostedPartitions.delete(partition.key)
    this.#hostedKeys.delete(partition)
    return this.#logs.endRole(partition)
  }

  async #delete(key: PartitionKey): Promise<void> {
    await this.#logs.delete(key, this.#targetImage.topics.get(partitionOfKey(key).topicId) ?? null)
    this.#partitionsToDelete.delete(key)
  }

  readonly #failProcess = (error: unknown): void => {
    this.#context.environment.process.fail('metadata could not be applied to the hosted partitions', error)
  }

  #clearPendingPartition(key: PartitionKey): void {
    this.#pendingPartitions.get(key)?.close()
    this.#pendingPartitions.delete(key)
  }

  /** null if the target image assigns no replica of the partition to this broker. */
  #assignment(key: PartitionKey): LocalPartitionAssignment | null {
    const { topicId, partition } = partitionOfKey(key)
    const topic = this.#targetImage.topics.get(topicId)
    const image = topic?.partitions[partition]
    return topic !== undefined &&
      image !== undefined &&
      hostsPartition(this.#targetImage, image, this.#context.nodeId)
      ? { topic, image }
      : null
  }

  #isAssignedLeader(key: PartitionKey): boolean {
    return this.#assignment(key)?.image.leader === this.#context.nodeId
  }

  /**
   * Whether the controller has stored `logsTruncatedByRecovery`, so that the logs may forget their truncation. It commits those reports
   * when it unfences the broker.
   */
  get #areTruncationsReported(): boolean {
    const { nodeId, brokerEpoch } = this.#context
    return (this.#targetImage.brokers.get(nodeId)?.unfencedEpoch ?? -1) >= brokerEpoch()!
  }

  #notHostedError(key: PartitionKey): VltavaError {
    const { nodeId } = this.#context
    const { topicId, partition } = partitionOfKey(key)
    const definite = (code: 'STORAGE_ERROR' | 'NOT_LEADER_OR_FOLLOWER', detail: string): VltavaError =>
      new VltavaError(code, detail, { definite: true })
    if (this.#logs.isOffline(key))
      return definite(
        'STORAGE_ERROR',
        `The log of partition ${partition} is damaged or missing on broker ${nodeId}.`,
      )
    // Without metadata, the broker cannot tell that a topic does not exist.
    if (this.#targetImage === EMPTY_IMAGE)
      return new VltavaError(
        'BROKER_FENCED',
        `Broker ${nodeId} is starting and has not loaded the metadata yet.`,
      )
    const topic = this.#targetImage.topics.get(topicId)
    if (topic === undefined)
      return new VltavaError('UNKNOWN_TOPIC_ID', `Broker ${nodeId} knows no topic with the id ${topicId}.`)
    const name = `partition ${partition} of topic ${topic.name}`
    return definite(
      'NOT_LEADER_OR_FOLLOWER',
      this.#pendingPartitions.has(key)
        ? `The log of ${name} is not ready on broker ${nodeId} yet; try again.`
        : `Broker ${nodeId} does not host ${name}.`,
    )
  }
}
