// Hosts the partitions that metadata gives this broker: it opens their logs, gives each its role, and deletes the logs of those
// that were deleted or moved away.

import type { Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { type ClusterImage, EMPTY_IMAGE, isEligible } from '../../metadata/cluster-image.ts'
import type { ReportedTail } from '../../metadata/decisions/decide-heartbeat.ts'
import { minIsrOf } from '../../metadata/eligible-replicas.ts'
import { deltaFor, type PartitionDelta } from '../../metadata/image-delta.ts'
import { type TopicConfig, topicConfigOf } from '../../metadata/settings/topic-configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import {
  type BrokerEpoch,
  type MetadataOffset,
  type NodeId,
  type PartitionKey,
  partitionKey,
  partitionOfKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from '../../storage/append/log-settings.ts'
import { isMendable } from '../../storage/files/storage-failure.ts'
import type { LogDirectory } from '../../storage/log-directory.ts'
import { CorruptLogError } from '../../storage/segment/batch-scan.ts'
import { Partition, type PartitionServices, type PartitionTarget } from './partition.ts'
import { settleTails, tailReports } from './tail-reports.ts'

/** How many partitions take a role at the same time; each costs some file operations. */
const UPDATES_AT_ONCE = 16
/** The pause after a failure for lack of space, file descriptors or permission. */
const RETRY_MS = 1_000
/** A start logs its progress after this many logs. Opening one takes from a tenth of a millisecond to seconds. */
const PROGRESS_EVERY = 1_000

export interface PartitionRegistryOptions extends PartitionServices {
  readonly directory: LogDirectory
  readonly brokerEpoch: () => BrokerEpoch | null
  /** Called when damage in a log was found or repaired. */
  readonly onDamaged: () => void
  /** Called after the hosted partitions have taken the roles of the image. */
  readonly onApplied: (before: ClusterImage, after: ClusterImage) => void
}

/** Applies one image after the other. `applied` is the image whose roles the partitions have; requests see no newer one. */
export class PartitionRegistry {
  readonly #options: PartitionRegistryOptions
  readonly #hosted = new Map<PartitionKey, Partition>()
  /**
   * Partitions whose logs have, or had, damage or a lost end: each heartbeat reports them, and must not search all partitions.
   */
  readonly #ailing = new Set<Partition>()
  /** Logs that must not be opened or created: they are damaged, or missing although this broker is in the ISR or ELR. */
  readonly #offline = new Map<PartitionKey, TopicPartition>()
  readonly #onDisk: Set<PartitionKey>
  readonly #deletedTopics = new Set<TopicId>()
  /** Partitions that committed metadata moved to other brokers; their files are to be deleted. */
  readonly #movedAway = new Set<PartitionKey>()
  /** Partitions that could not take their role for a reason that may pass; the next attempt includes them. */
  readonly #waiting = new Set<PartitionKey>()
  /**
   * The waiting partitions whose logs existed at the start. Until they are open, the broker does not know which logs are lost.
   */
  readonly #unopened = new Set<PartitionKey>()
  #retryTimer: Timer | null = null
  #applied: ClusterImage = EMPTY_IMAGE
  #next: ClusterImage | null = null
  #applying: Promise<void> | null = null
  #closed = false

  constructor(options: PartitionRegistryOptions) {
    this.#options = options
    this.#onDisk = new Set(
      options.directory.partitions().map(({ topicId, partition }) => partitionKey(topicId, partition)),
    )
  }

  get applied(): ClusterImage {
    return this.#applied
  }

  get appliedOffset(): MetadataOffset {
    return this.#applied.metadataOffset
  }

  /** Whether all logs of the first image are open, except those that are damaged or missing. */
  get isOpened(): boolean {
    return this.#applied !== EMPTY_IMAGE && this.#unopened.size === 0
  }

  /** Logs that are damaged, missing or lost their end; null until `isOpened`. */
  get offlineLogs(): readonly TopicPartition[] | null {
    if (!this.isOpened) return null
    return [...this.#offline.values(), ...this.#logsThat(({ log }) => log.health.isEndLost)]
  }

  /** Logs with a damaged part. */
  get damagedLogs(): readonly TopicPartition[] {
    return this.#logsThat(({ log }) => log.health.damagedRanges.length > 0)
  }

  /** Logs whose tail was dropped at the start, for the controller. Complete once `isOpened`. */
  get droppedTails(): readonly ReportedTail[] {
    return tailReports({ nodeId: this.#options.nodeId, image: this.#applied, hosted: this.#hosted.values() })
  }

  get hosted(): Iterable<Partition> {
    return this.#hosted.values()
  }

  find(key: PartitionKey): Partition | null {
    return this.#hosted.get(key) ?? null
  }

  /** @throws VltavaError UNKNOWN_TOPIC_ID, NOT_LEADER_OR_FOLLOWER or STORAGE_ERROR, all definite. */
  require(key: PartitionKey): Partition {
    const partition = this.#hosted.get(key)
    if (partition !== undefined) return partition
    const { topicId, partition: index } = partitionOfKey(key)
    if (this.#offline.has(key)) {
      throw new VltavaError(
        'STORAGE_ERROR',
        `The log of partition ${index} is damaged or missing on broker ${this.#options.nodeId}.`,
        { definite: true },
      )
    }
    const topic = this.#applied.topics.get(topicId)
    if (topic === undefined)
      throw new VltavaError(
        'UNKNOWN_TOPIC_ID',
        `Broker ${this.#options.nodeId} knows no topic with the id ${topicId}.`,
      )
    throw new VltavaError(
      'NOT_LEADER_OR_FOLLOWER',
      `Broker ${this.#options.nodeId} does not host partition ${index} of topic ${topic.name}.`,
      { definite: true },
    )
  }

  /** A deletion was committed; only then may data on disk be deleted. */
  topicDeleted(topicId: TopicId): void {
    this.#deletedTopics.add(topicId)
  }

  /**
   * Gives the partitions the roles of the image. Of the images that arrive while one is applied, only the newest counts (REP-42).
   * No image is applied that is older than this broker's registration (REP-27).
   */
  apply(image: ClusterImage): void {
    if (this.#closed) return
    this.#next = image
    this.#applying ??= this.#applyAll().finally(() => {
      this.#applying = null
      // An image may have arrived after the last check and before this turn.
      if (this.#next !== null && this.#mayApply(this.#next)) this.apply(this.#next)
    })
  }

  /** Applies the newest image after the broker has registered. */
  resume(): void {
    if (this.#next !== null) this.apply(this.#next)
  }

  /** Ends all roles; the logs stay open until the directory closes them. */
  async close(): Promise<void> {
    this.#closed = true
    this.#retryTimer?.cancel()
    await this.#applying
    await Promise.all([...this.#hosted.values()].map((partition) => partition.end()))
    this.#hosted.clear()
    this.#ailing.clear()
  }

  async #applyAll(): Promise<void> {
    for (;;) {
      const image = this.#next
      const brokerEpoch = this.#options.brokerEpoch()
      if (image === null || brokerEpoch === null || !this.#mayApply(image)) return
      this.#next = null
      const before = this.#applied
      try {
        await this.#applyOne({ before, after: image, brokerEpoch })
        await settleTails({
          nodeId: this.#options.nodeId,
          image,
          hosted: this.#hosted.values(),
          brokerEpoch,
        })
      } catch (error) {
        this.#options.environment.process.fail(
          'metadata could not be applied to the hosted partitions',
          error,
        )
        return
      }
      this.#applied = image
      this.#options.onApplied(before, image)
    }
  }

  #logsThat(test: (partition: Partition) => boolean): readonly TopicPartition[] {
    const found: TopicPartition[] = []
    for (const hosted of this.#ailing)
      if (test(hosted)) found.push({ topicId: hosted.topicId, partition: hosted.partition })
    return found
  }

  #mayApply(image: ClusterImage): boolean {
    const brokerEpoch = this.#options.brokerEpoch()
    return !this.#closed && brokerEpoch !== null && image.metadataOffset >= brokerEpoch
  }

  async #applyOne(change: {
    before: ClusterImage
    after: ClusterImage
    brokerEpoch: BrokerEpoch
  }): Promise<void> {
    const { before, after, brokerEpoch } = change
    const delta = deltaFor(this.#options.nodeId, before, after)
    if (before === EMPTY_IMAGE) this.#setMissingAside(delta.follow.concat(delta.lead))
    for (const { topic, before: image } of delta.stop)
      this.#movedAway.add(partitionKey(topic.topicId, image.partition))
    // While this broker was away, partitions may have moved, and a snapshot may have replaced the records that say so.
    if (before === EMPTY_IMAGE)
      for (const key of this.#onDisk)
        if (isElsewhere(after, key, this.#options.nodeId)) this.#movedAway.add(key)
    await this.#deleteMovedAway(after)
    // Also the deletions between the images: one may have arrived while an older image opened the same topic.
    for (const { topicId } of delta.deletedTopics) this.#deletedTopics.add(topicId)
    await this.#deleteTopics()
    const changed = new Map<PartitionKey, PartitionDelta>()
    // Leaders first, because producers wait for them.
    for (const change of [...delta.lead, ...delta.follow, ...delta.configured])
      changed.set(partitionKey(change.topic.topicId, change.after.partition), change)
    if (delta.brokers.length > 0) this.#addLed(changed, after)
    this.#addWaiting(changed, after)
    const total = changed.size
    const waiting = changed.entries()
    const isStart = before === EMPTY_IMAGE
    let opened = 0
    const worker = async (): Promise<void> => {
      for (const [key, change] of waiting) {
        await this.#tryUpdate(key, { before, delta: change, image: after, brokerEpoch })
        if (isStart && (++opened % PROGRESS_EVERY === 0 || opened === total))
          this.#options.environment.log.info('logs-opened', { opened, total })
      }
    }
    await Promise.all(Array.from({ length: Math.min(UPDATES_AT_ONCE, total) }, worker))
  }

  /** Adds every partition led here, because a change of brokers decides which replicas may join the ISR. */
  #addLed(changed: Map<PartitionKey, PartitionDelta>, after: ClusterImage): void {
    for (const [key, partition] of this.#hosted) {
      if (partition.leader === null || changed.has(key)) continue
      const topic = after.topics.get(partition.topicId)
      const image = topic?.partitions[partition.partition]
      if (topic !== undefined && image !== undefined) changed.set(key, { topic, before: image, after: image })
    }
  }

  /** Adds the partitions that could not take their role before, unless they moved away or were deleted. */
  #addWaiting(changed: Map<PartitionKey, PartitionDelta>, after: ClusterImage): void {
    for (const key of this.#waiting) {
      const { topicId, partition } = partitionOfKey(key)
      const topic = after.topics.get(topicId)
      const image = topic?.partitions[partition]
      if (topic === undefined || image === undefined || !image.replicas.includes(this.#options.nodeId)) {
        this.#waiting.delete(key)
        this.#unopened.delete(key)
      } else if (!changed.has(key)) changed.set(key, { topic, before: image, after: image })
    }
  }

  /**
   * A partition that cannot take its role for lack of space or file descriptors waits, and the others go on. A restart of the
   * process would not help.
   */
  async #tryUpdate(
    key: PartitionKey,
    to: { before: ClusterImage; delta: PartitionDelta; image: ClusterImage; brokerEpoch: BrokerEpoch },
  ): Promise<void> {
    try {
      await this.#update(key, to)
      this.#waiting.delete(key)
      this.#unopened.delete(key)
    } catch (thrown) {
      if (!isMendable(thrown)) throw thrown
      const isFirst = !this.#waiting.has(key)
      this.#waiting.add(key)
      if (to.before === EMPTY_IMAGE && this.#onDisk.has(key)) this.#unopened.add(key)
      this.#retryLater()
      if (!isFirst) return
      this.#options.environment.log.error('partition-waits-for-disk', {
        key,
        error: thrown,
        advice: 'free space, raise the limit of open files, or correct the permissions; it goes on by itself',
      })
    }
  }

  #retryLater(): void {
    if (this.#closed || this.#retryTimer !== null) return
    this.#retryTimer = this.#options.environment.clock.setTimer(RETRY_MS, () => {
      this.#retryTimer = null
      // An image that is being applied now is newer than `#applied`.
      if (this.#applying !== null) this.#retryLater()
      else this.apply(this.#next ?? this.#applied)
    })
  }

  /**
   * At the first image after a start, a log is lost if it is missing although this broker is in the ISR or ELR. Created anew, it
   * could become an empty leader. So the broker reports it, and leaves ISR and ELR first.
   */
  #setMissingAside(assigned: readonly PartitionDelta[]): void {
    for (const { topic, after } of assigned) {
      const key = partitionKey(topic.topicId, after.partition)
      if (this.#onDisk.has(key) || !isEligible(after, this.#options.nodeId)) continue
      // This broker never created the log, because it stopped too soon: then no record ever counted here.
      if (!this.#options.directory.hadLog({ topicId: topic.topicId, partition: after.partition })) continue
      this.#offline.set(key, { topicId: topic.topicId, partition: after.partition })
      this.#options.environment.log.error('log-missing', {
        topic: topic.name,
        topicId: topic.topicId,
        partition: after.partition,
      })
    }
  }

  async #update(
    key: PartitionKey,
    to: { delta: PartitionDelta; image: ClusterImage; brokerEpoch: BrokerEpoch },
  ): Promise<void> {
    const { delta, image, brokerEpoch } = to
    const { nodeId } = this.#options
    if (this.#offline.has(key)) {
      // Once this broker is not eligible, it may begin with an empty log. A damaged log stays for the operator.
      if (this.#onDisk.has(key) || isEligible(delta.after, nodeId)) return
      this.#offline.delete(key)
    }
    const partition = this.#hosted.get(key) ?? (await this.#open(key, delta))
    if (partition === null) return
    const { health } = partition.log
    if (health.isEndLost && !delta.after.isr.includes(nodeId)) await health.endLossReported()
    const config = topicConfigOf(delta.topic.configs)
    partition.log.updateSettings(logSettingsOf(config))
    const target: PartitionTarget = {
      image: delta.after,
      brokerEpoch,
      brokers: image.brokers,
      limits: {
        ...config,
        minInsyncReplicas: minIsrOf(delta.topic, delta.after),
        isInternal: delta.topic.name === OFFSETS_TOPIC,
      },
    }
    await partition.update(target)
  }

  async #open(key: PartitionKey, { topic, after }: PartitionDelta): Promise<Partition | null> {
    const { directory, environment } = this.#options
    const { topicId } = topic
    const config = topicConfigOf(topic.configs)
    let partition: Partition | null = null
    try {
      const target = { topicId, partition: after.partition }
      const log = await directory.openPartition(target, {
        create: !this.#onDisk.has(key),
        settings: logSettingsOf(config),
        observer: {
          onWritten: (endOffset) => partition?.written(endOffset),
          onFlushed: (flushedOffset) => partition?.flushed(flushedOffset),
          onStartMoved: (startOffset) => partition?.logStartMoved(startOffset),
          onDamaged: () => {
            if (partition !== null) {
              this.#ailing.add(partition)
              partition.damageChanged()
            }
            this.#options.onDamaged()
          },
        },
      })
      const stored = Math.min(directory.highWatermark(target) ?? 0, log.logEndOffset)
      // Records may have been deleted since it was saved, and only committed records are.
      const highWatermark = Math.max(stored, log.logStartOffset)
      partition = new Partition(log, highWatermark, this.#options)
      this.#onDisk.add(key)
      this.#hosted.set(key, partition)
      if (log.health.isEndLost) this.#ailing.add(partition)
      if (log.health.damagedRanges.length > 0) {
        this.#ailing.add(partition)
        this.#options.onDamaged()
      }
      return partition
    } catch (thrown) {
      if (!(thrown instanceof CorruptLogError)) throw thrown
      this.#offline.set(key, { topicId, partition: after.partition })
      environment.log.error('log-damaged', {
        topic: topic.name,
        topicId,
        partition: after.partition,
        reason: messageWithCauses(thrown),
      })
      return null
    }
  }

  async #remove(keys: readonly PartitionKey[]): Promise<void> {
    for (const key of keys) {
      const partition = this.#hosted.get(key)
      if (partition === undefined) continue
      this.#hosted.delete(key)
      this.#ailing.delete(partition)
      await partition.end()
      await this.#options.directory.closePartition(partition)
    }
  }

  async #deleteTopics(): Promise<void> {
    const { environment } = this.#options
    for (const topicId of this.#deletedTopics) {
      try {
        await this.#deleteTopic(topicId)
        this.#deletedTopics.delete(topicId)
      } catch (thrown) {
        if (!isMendable(thrown)) throw thrown
        environment.log.error('topic-not-deleted', { topicId, error: thrown })
        this.#retryLater()
      }
    }
  }

  /** The log of a partition that has moved back here meanwhile stays; the replica fetches what it lacks. */
  async #deleteMovedAway(image: ClusterImage): Promise<void> {
    const { environment, directory, nodeId } = this.#options
    for (const key of this.#movedAway) {
      try {
        if (isElsewhere(image, key, nodeId)) {
          const target = partitionOfKey(key)
          await this.#remove([key])
          const { fileDeleteDelayMs } = topicConfigOf(image.topics.get(target.topicId)!.configs)
          if (this.#onDisk.has(key)) await directory.deletePartition(target, fileDeleteDelayMs)
          this.#onDisk.delete(key)
          this.#offline.delete(key)
          environment.log.info('partition-moved-away', { ...target })
        }
        this.#movedAway.delete(key)
      } catch (thrown) {
        if (!isMendable(thrown)) throw thrown
        environment.log.error('partition-not-deleted', { key, error: thrown })
        this.#retryLater()
      }
    }
  }

  async #deleteTopic(topicId: TopicId): Promise<void> {
    const { directory, environment } = this.#options
    const keys = [...this.#onDisk].filter((key) => key.startsWith(`${topicId}/`))
    await this.#remove(keys)
    for (const key of keys) {
      const partition = Number(key.slice(topicId.length + 1))
      await directory.deletePartition({ topicId, partition })
      this.#onDisk.delete(key)
      this.#offline.delete(key)
      environment.log.info('partition-deleted', { topicId, partition })
    }
  }
}

/** Whether the partition exists and this broker has no replica of it. */
function isElsewhere(image: ClusterImage, key: PartitionKey, nodeId: NodeId): boolean {
  const { topicId, partition } = partitionOfKey(key)
  const replicas = image.topics.get(topicId)?.partitions[partition]?.replicas
  return replicas !== undefined && !replicas.includes(nodeId)
}

/** The settings of a topic that its logs need. */
function logSettingsOf(config: TopicConfig): LogSettings {
  const {
    minInsyncReplicas: _isr,
    maxMessageBytes: _bytes,
    uncleanLeaderElection: _election,
    ...logSettings
  } = config
  return { ...LOG_SETTINGS_DEFAULT, ...logSettings }
}
