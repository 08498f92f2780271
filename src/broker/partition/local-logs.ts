// Opens and deletes the logs in a broker's data directory, and tracks which exist and which are offline. `PartitionRegistry` decides when,
// and never runs two operations on one partition at once.
//
// A log that may have the last copy of some records is not deleted but *set aside*: its directory is kept for the operator. On a standby
// (a node for disaster recovery), `pointGuard` is called before a log loses records of the *point*, the state that a recovery restores.

import { messageWithCauses } from '../../base/errors.ts'
import { rangeInPlace } from '../../core/log/remote-part.ts'
import {
  type ClusterImage,
  hostsPartition,
  isInIsrOrElr,
  type PartitionImage,
  partitionOf,
  type TopicImage,
} from '../../core/metadata/cluster-image.ts'
import { type TopicConfig, topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from '../../io/storage/partition-log/log-context.ts'
import { CorruptLogError } from '../../io/storage/segment/batch-scan.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { type PartitionKey, partitionKey, partitionOfKey, type TopicPartition } from '../../model/ids.ts'
import { isWrittenOnlyByBrokers, TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { CleanerSettings } from '../common/broker-environment.ts'
import { Partition, type PartitionContext } from './partition.ts'

/** A partition that the metadata assigns to this broker. */
export interface LocalPartitionAssignment {
  readonly topic: TopicImage
  readonly image: PartitionImage
}

interface TopicSettings {
  readonly config: TopicConfig
  readonly logSettings: LogSettings
}

export class LocalLogs {
  readonly #context: PartitionContext
  /** Called when corruption in a log was found or repaired. */
  readonly #onCorruption: () => void
  /** Partitions that may have files on disk, from the first attempt to create them until their deletion. */
  readonly #partitionsOnDisk: Set<PartitionKey>
  /** Logs that must not be opened or created: they are corrupt, or missing although this broker is in the ISR or ELR. */
  readonly #offlinePartitions = new Map<PartitionKey, TopicPartition>()
  /** Partitions whose logs are or were corrupt. Tracked so that heartbeats need not scan all partitions. */
  readonly #unhealthyPartitions = new Set<Partition>()
  /** Logs from before a forced recovery that are still to be set aside. */
  readonly #unsortedLogs = new Set<PartitionKey>()
  readonly #settingsByConfigs = new WeakMap<TopicImage['configs'], TopicSettings>()

  constructor(context: PartitionContext, onCorruption: () => void) {
    this.#context = context
    this.#onCorruption = onCorruption
    this.#partitionsOnDisk = new Set(
      context.directory.partitions().map(({ topicId, partition }) => partitionKey(topicId, partition)),
    )
  }

  get partitionsOnDisk(): ReadonlySet<PartitionKey> {
    return this.#partitionsOnDisk
  }

  /** Logs that are too corrupt to open, are missing, or lost flushed records at their end. */
  get offlineLogs(): readonly TopicPartition[] {
    return [
      ...this.#offlinePartitions.values(),
      ...this.#unhealthyLogs(({ log }) => log.health.mayHaveLostLastRecords),
    ]
  }

  get damagedLogs(): readonly TopicPartition[] {
    return this.#unhealthyLogs(({ log, hasGap }) => log.health.corruptRanges.length > 0 || hasGap)
  }

  /** Marks a log as damaged that lacks the records between the end of its objects in the store and its local start. */
  reportGap(partition: Partition, topic: TopicImage): void {
    const { environment } = this.#context
    const { log, topicId } = partition
    if (this.#unhealthyPartitions.has(partition)) return
    this.#unhealthyPartitions.add(partition)
    environment.log.warn('log-gap-after-objects', {
      topic: topic.name,
      topicId,
      partition: partition.partition,
      remoteEndOffset: log.remoteRange?.endOffset,
      localLogStartOffset: log.localLogStartOffset,
      advice:
        'this replica lacks the records in between; it recovers by itself if an in-sync replica has them',
    })
    this.#onCorruption()
  }

  /** Parses the configs of a topic once for all its partitions. */
  settingsOf({ name, configs }: TopicImage): TopicSettings {
    let settings = this.#settingsByConfigs.get(configs)
    if (settings === undefined) {
      const config = topicConfigOf(configs)
      settings = { config, logSettings: toLogSettings(config) }
      this.#settingsByConfigs.set(configs, settings)
    }
    if (name !== TIMERS_TOPIC && name !== OFFSETS_TOPIC) return settings
    return { ...settings, logSettings: withErasureLag(settings.logSettings, this.#context.settings.cleaner) }
  }

  isOffline(key: PartitionKey): boolean {
    return this.#offlinePartitions.has(key)
  }

  has(key: PartitionKey): boolean {
    return this.#partitionsOnDisk.has(key) || this.#offlinePartitions.has(key)
  }

  /**
   * Call for each partition of the first metadata image after startup. A missing log counts as lost if this broker is in the ISR
   * or ELR, because the recreated, empty replica could become leader. The broker reports such a log, and recreates it only after
   * leaving the ISR and ELR.
   */
  markOfflineIfMissing(key: PartitionKey, { topic, image }: LocalPartitionAssignment): void {
    const { directory, environment, nodeId } = this.#context
    if (this.#partitionsOnDisk.has(key) || !isInIsrOrElr(image, nodeId)) return
    const target = partitionOfKey(key)
    // The data directory durably lists each log before its first use, so an unlisted log was never created and nothing is lost.
    if (!directory.wasLogCreatedHere(target)) return
    this.#offlinePartitions.set(key, target)
    environment.log.error('log-missing', { topic: topic.name, ...target })
  }

  /**
   * Call with the first metadata image. Returns the logs from before a forced recovery that it does not assign to this broker.
   * The recovered metadata may have missed a move or a new partition, so `delete` sets these aside. Logs of unknown topics can
   * stay where they are, because no later topic gets their id.
   */
  findUnsortedLogs(image: ClusterImage): readonly PartitionKey[] {
    const { directory, nodeId } = this.#context
    // After a forced recovery, the data directory is in the stage `unsorted` until each of its old logs is assigned or set aside.
    if (directory.recovery?.stage !== 'unsorted') return []
    for (const key of this.#partitionsOnDisk) {
      const target = partitionOfKey(key)
      const assigned = partitionOf(image, target)
      const isHosted = assigned !== null && hostsPartition(image, assigned, nodeId)
      if (image.topics.has(target.topicId) && !isHosted) this.#unsortedLogs.add(key)
    }
    this.#finishSorting()
    return [...this.#unsortedLogs]
  }

  /** Once this broker has left the ISR and ELR, it may recreate a missing log. A corrupt log stays offline for the operator. */
  allowRecreateIfMissing(key: PartitionKey, { image }: LocalPartitionAssignment): void {
    if (!this.#partitionsOnDisk.has(key) && !isInIsrOrElr(image, this.#context.nodeId))
      this.#offlinePartitions.delete(key)
  }

  /** Opens or creates a log. Resolves to a partition without a role, or to null if the log is corrupt and now offline. */
  async open(key: PartitionKey, { topic, image }: LocalPartitionAssignment): Promise<Partition | null> {
    const { directory, environment, pointGuard } = this.#context
    const target = partitionOfKey(key)
    let partition: Partition | null = null
    if (this.#unsortedLogs.delete(key)) this.#finishSorting()
    this.#partitionsOnDisk.add(key)
    try {
      // The log is still open if the partition was reassigned away and back before its deletion began.
      await directory.closePartition(target)
      const log = await directory.openPartition(target, {
        create: true,
        // The part of the log that is read from the object store; null if there is none, or if a restore downloads it instead.
        remoteRange: rangeInPlace(image.remoteLog),
        settings: this.settingsOf(topic).logSettings,
        observer: {
          // This is the way from an append to replication: `logEndMoved` tells the role, and wakes the followers' fetches.
          onLogEndAdvanced: (endOffset) => partition?.logEndMoved(endOffset),
          onFlushed: (flushedOffset) => partition?.flushed(flushedOffset),
          onLogStartAdvanced: (startOffset) => partition?.logStartMoved(startOffset),
          onCorruptionChanged: () => {
            if (partition !== null && !partition.isClosed) {
              this.#unhealthyPartitions.add(partition)
              partition.corruptionChanged()
            }
            this.#onCorruption()
          },
        },
      })
      // The coordinators' topics may use the reserve of a full disk. A queue frees space only if its progress can be stored, and the
      // transactions that block it can end (JOB-04).
      if (isWrittenOnlyByBrokers(topic.name)) log.grantDiskReserve('coordinator')
      // If the log has shrunk, its checkpointed high watermark must follow, or new records would count as committed after a crash.
      await directory.lowerHighWatermark(key, log.logEndOffset)
      // On a standby, a log that ends before the point has lost records of that point, so the guard removes the point.
      if (log.logEndOffset < pointGuard.limitsOf(key).endOffset)
        await pointGuard.beforeDiscard(key, log.logEndOffset, 'a log has lost records')
      // After an unclean start, the disk may be an old copy. If this broker is in the ELR, `conflicts` then marks the log as unconfirmed
      // until it shares an ISR with another replica.
      this.#context.conflicts.onLogOpened(key, image)
      const stored = Math.min(directory.highWatermark(target) ?? 0, log.logEndOffset)
      // Only committed records are deleted, so the log start offset is a lower bound if the checkpointed high watermark is stale.
      // On a standby, the log's end in the point (`committedEndOf`) is another lower bound. It is 0 without a point.
      const highWatermark = Math.max(stored, log.localLogStartOffset, pointGuard.committedEndOf(key))
      partition = new Partition(this.#context, log, highWatermark)
      if (log.health.mayHaveLostLastRecords || log.health.corruptRanges.length > 0)
        this.#unhealthyPartitions.add(partition)
      return partition
    } catch (thrown) {
      if (!(thrown instanceof CorruptLogError)) throw thrown
      this.#offlinePartitions.set(key, target)
      environment.log.error('log-damaged', {
        topic: topic.name,
        ...target,
        reason: messageWithCauses(thrown),
      })
      return null
    }
  }

  /** Ends the role of a partition permanently. Its log stays open until it is deleted or reopened. */
  endRole(partition: Partition): Promise<void> {
    this.#unhealthyPartitions.delete(partition)
    return partition.end()
  }

  /**
   * Deletes a log, or sets it aside if it is from before a forced recovery or may have committed records that the new replicas lack.
   * `topic` is null if the topic was deleted; otherwise this broker no longer hosts the partition.
   */
  async delete(key: PartitionKey, topic: TopicImage | null): Promise<void> {
    const { directory, environment, conflicts } = this.#context
    const target = partitionOfKey(key)
    const delayMs = topic === null ? undefined : topicConfigOf(topic.configs).fileDeleteDelayMs
    if (topic !== null)
      await this.#context.pointGuard.beforeDiscard(key, 0, 'this node is no longer a standby')
    if (this.#unsortedLogs.has(key)) return await this.#setAside(key)
    const { savedTails } = directory.topicDirectories
    // Set if this replica has refused a leader that lacked committed records, or failed to save such records before a truncation.
    const conflictEpoch = conflicts.refusals.get(key)?.leaderEpoch ?? savedTails.failed.get(key)
    // Such a log is set aside: a reassignment decides to move records, not to give up those that the new replicas lack.
    if (topic !== null && conflictEpoch !== undefined) {
      await directory.closePartition(target)
      const path = await directory.setPartitionAside(target, `conflict-${conflictEpoch}`)
      const advice = 'it has committed records that the new replicas may lack; delete it once you need none'
      environment.log.warn('log-set-aside', { ...target, path, advice })
    } else await directory.deletePartition(target, delayMs)
    conflicts.onLogDeleted(key)
    savedTails.failed.delete(key)
    this.#partitionsOnDisk.delete(key)
    this.#offlinePartitions.delete(key)
    environment.log.info(topic === null ? 'partition-deleted' : 'partition-moved-away', { ...target })
  }

  async #setAside(key: PartitionKey): Promise<void> {
    const { directory, environment } = this.#context
    const target = partitionOfKey(key)
    const path = await directory.setPartitionAside(target)
    this.#partitionsOnDisk.delete(key)
    this.#unsortedLogs.delete(key)
    const advice =
      'the recovered cluster has no replica here; delete the directory once you need none of its records'
    environment.log.warn('log-set-aside', { ...target, path, advice })
    this.#finishSorting()
  }

  /**
   * Stores that every log from before the recovery is either assigned or set aside. If that write fails, the next start checks the
   * logs again, which at worst keeps a log that could have been deleted.
   */
  #finishSorting(): void {
    const { directory, environment } = this.#context
    if (this.#unsortedLogs.size > 0) return
    const sortedAtMs = Math.floor(environment.clock.wallMs())
    directory.setRecovery({ ...directory.recovery!, stage: 'done', sortedAtMs }).catch((error: unknown) => {
      environment.log.warn('checkpoint-failed', { path: directory.path, error })
    })
  }

  #unhealthyLogs(test: (partition: Partition) => boolean): readonly TopicPartition[] {
    const found: TopicPartition[] = []
    for (const hosted of this.#unhealthyPartitions)
      if (test(hosted)) found.push({ topicId: hosted.topicId, partition: hosted.partition })
    return found
  }
}

/**
 * Shortens the compaction lags of the timer and offsets topics. Timers hold the values of delayed records, and the state of a queue holds
 * error texts. Only compaction removes those of an erased key, so it must begin as early as an erasure does. The getters follow a change of
 * the broker's setting.
 */
function withErasureLag(configured: LogSettings, cleaner: CleanerSettings): LogSettings {
  return {
    ...configured,
    get maxCompactionLagMs(): number {
      return Math.min(configured.maxCompactionLagMs ?? Number.POSITIVE_INFINITY, cleaner.eraseMaxLagMs / 2)
    },
    get minCompactionLagMs(): number {
      return Math.min(configured.minCompactionLagMs, cleaner.eraseMaxLagMs / 4)
    },
  }
}

export function toLogSettings(config: TopicConfig): LogSettings {
  const {
    minInsyncReplicas: _isr,
    maxMessageBytes: _bytes,
    uncleanLeaderElection: _election,
    compressionType: _compression,
    gzipLevel: _gzip,
    zstdLevel: _zstd,
    timestampType: _timestamps,
    timestampBeforeMaxMs: _before,
    timestampAfterMaxMs: _after,
    ...logSettings
  } = config
  return { ...LOG_SETTINGS_DEFAULT, ...logSettings }
}
