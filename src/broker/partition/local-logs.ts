// The logs in the data directory of a broker: which exist, which must not be used, and how one is opened or deleted. The registry
// decides when, and never runs two of these operations on one partition at a time.
import { messageWithCauses } from '../../base/error-causes.ts'
import { isEligible, type PartitionImage, type TopicImage } from '../../metadata/cluster-image.ts'
import { type TopicConfig, topicConfigOf } from '../../metadata/settings/topic-configs.ts'
import { type PartitionKey, partitionKey, partitionOfKey, type TopicPartition } from '../../model/ids.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from '../../storage/append/log-settings.ts'
import type { LogDirectory } from '../../storage/log-directory.ts'
import { CorruptLogError } from '../../storage/segment/batch-scan.ts'
import { Partition, type PartitionServices } from './partition.ts'

/** A partition of which the metadata gives this broker a replica. */
export interface Assignment {
  readonly topic: TopicImage
  readonly image: PartitionImage
}

export interface LocalLogsOptions extends PartitionServices {
  readonly directory: LogDirectory
  /** Called when damage in a log was found or repaired. */
  readonly onDamaged: () => void
}

export class LocalLogs {
  readonly #options: LocalLogsOptions
  /** Partitions that may have files, from the first attempt to create them until their deletion. */
  readonly #onDisk: Set<PartitionKey>
  /** Logs that must not be opened or created: they are damaged, or missing although this broker is in the ISR or ELR. */
  readonly #offline = new Map<PartitionKey, TopicPartition>()
  /** Partitions whose logs have, or had, damage or a lost end: each heartbeat reports them, and must not search all partitions. */
  readonly #ailing = new Set<Partition>()

  constructor(options: LocalLogsOptions) {
    this.#options = options
    this.#onDisk = new Set(
      options.directory.partitions().map(({ topicId, partition }) => partitionKey(topicId, partition)),
    )
  }

  get onDisk(): ReadonlySet<PartitionKey> {
    return this.#onDisk
  }

  /** Logs that are damaged, missing or lost their end. */
  get offlineLogs(): readonly TopicPartition[] {
    return [...this.#offline.values(), ...this.#logsThat(({ log }) => log.health.isEndLost)]
  }

  /** Logs with a damaged part. */
  get damagedLogs(): readonly TopicPartition[] {
    return this.#logsThat(({ log }) => log.health.damagedRanges.length > 0)
  }

  isOffline(key: PartitionKey): boolean {
    return this.#offline.has(key)
  }

  /** Whether `delete` has something to do. */
  has(key: PartitionKey): boolean {
    return this.#onDisk.has(key) || this.#offline.has(key)
  }

  /**
   * Call it for each partition of the first image after a start. A log is lost if it is missing although this broker is in the ISR
   * or ELR. Created anew, it could become an empty leader. So the broker reports it, and leaves ISR and ELR first.
   */
  checkMissing(key: PartitionKey, { topic, image }: Assignment): void {
    const { directory, environment, nodeId } = this.#options
    if (this.#onDisk.has(key) || !isEligible(image, nodeId)) return
    const target = partitionOfKey(key)
    // The directory records a new log durably before the log is used. Without that record, the broker stopped before the creation
    // was complete, and no commit has counted on this replica.
    if (!directory.hadLog(target)) return
    this.#offline.set(key, target)
    environment.log.error('log-missing', { topic: topic.name, ...target })
  }

  /** Once this broker is not eligible, it may replace a missing log by an empty one. A damaged log stays for the operator. */
  releaseMissing(key: PartitionKey, { image }: Assignment): void {
    if (!this.#onDisk.has(key) && !isEligible(image, this.#options.nodeId)) this.#offline.delete(key)
  }

  /** Opens or creates a log. @returns a partition without a role; null when the log is damaged and now offline. */
  async open(key: PartitionKey, { topic }: Assignment): Promise<Partition | null> {
    const { directory, environment, onDamaged } = this.#options
    const target = partitionOfKey(key)
    let partition: Partition | null = null
    this.#onDisk.add(key)
    try {
      // The log is still open if the partition has moved away and back before its deletion began.
      await directory.closePartition(target)
      const log = await directory.openPartition(target, {
        create: true,
        settings: logSettingsOf(topicConfigOf(topic.configs)),
        observer: {
          onWritten: (endOffset) => partition?.written(endOffset),
          onFlushed: (flushedOffset) => partition?.flushed(flushedOffset),
          onStartMoved: (startOffset) => partition?.logStartMoved(startOffset),
          onDamaged: () => {
            if (partition !== null && !partition.isClosed) {
              this.#ailing.add(partition)
              partition.damageChanged()
            }
            onDamaged()
          },
        },
      })
      const stored = Math.min(directory.highWatermark(target) ?? 0, log.logEndOffset)
      // Records may have been deleted since it was saved, and only committed records are.
      const highWatermark = Math.max(stored, log.logStartOffset)
      partition = new Partition(log, highWatermark, this.#options)
      if (log.health.isEndLost || log.health.damagedRanges.length > 0) this.#ailing.add(partition)
      return partition
    } catch (thrown) {
      if (!(thrown instanceof CorruptLogError)) throw thrown
      this.#offline.set(key, target)
      environment.log.error('log-damaged', {
        topic: topic.name,
        ...target,
        reason: messageWithCauses(thrown),
      })
      return null
    }
  }

  /** Ends the role of a partition for good. Its log stays open until it is deleted or opened again. */
  end(partition: Partition): Promise<void> {
    this.#ailing.delete(partition)
    return partition.end()
  }

  /** @param topic null: the topic was deleted. Otherwise the partition has moved to other brokers. */
  async delete(key: PartitionKey, topic: TopicImage | null): Promise<void> {
    const { directory, environment } = this.#options
    const target = partitionOfKey(key)
    await directory.closePartition(target)
    const delayMs = topic === null ? undefined : topicConfigOf(topic.configs).fileDeleteDelayMs
    await directory.deletePartition(target, delayMs)
    this.#onDisk.delete(key)
    this.#offline.delete(key)
    environment.log.info(topic === null ? 'partition-deleted' : 'partition-moved-away', { ...target })
  }

  #logsThat(test: (partition: Partition) => boolean): readonly TopicPartition[] {
    const found: TopicPartition[] = []
    for (const hosted of this.#ailing)
      if (test(hosted)) found.push({ topicId: hosted.topicId, partition: hosted.partition })
    return found
  }
}

/** The settings of a topic that its logs need. */
export function logSettingsOf(config: TopicConfig): LogSettings {
  const {
    minInsyncReplicas: _isr,
    maxMessageBytes: _bytes,
    uncleanLeaderElection: _election,
    ...logSettings
  } = config
  return { ...LOG_SETTINGS_DEFAULT, ...logSettings }
}
