// Measures the logs of a broker's topics without a retention limit, for the forecast of a full disk (disk-forecast.ts).
import type { BrokerNode } from '../../broker/broker-node.ts'
import { isTiered, localRetentionOf } from '../../core/metadata/settings/topic-configs.ts'
import type { TopicId } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { DISK_SAMPLE_INTERVAL_MS, type DiskForecast, DiskGrowth } from './disk-forecast.ts'
import { type HostedPartition, hostedPartitions } from './hosted-partitions.ts'

export class DiskSampler {
  readonly #broker: BrokerNode
  readonly #growth = new DiskGrowth()
  /** A log that cannot be measured for a moment keeps its last size, because a dip would end the forecast for a long time. */
  readonly #logBytes = new WeakMap<HostedPartition['localReplica'], number>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
  }

  /** The sampling ends with the broker's tasks. */
  start(): void {
    this.#broker.tasks.every(
      { name: 'disk-forecast', onError: 'fatal' },
      () => DISK_SAMPLE_INTERVAL_MS,
      () => this.#sample(),
    )
  }

  /** null also while the disk is full, which is a problem of its own. */
  get forecast(): DiskForecast | null {
    const { spareBytes } = this.#broker.directory
    if (spareBytes === null || spareBytes === 0) return null
    const unlimited = new Set(this.#unlimitedLogs().map(({ topic }) => topic.topicId))
    return this.#growth.forecast(spareBytes, (topicId) => unlimited.has(topicId))
  }

  async #sample(): Promise<void> {
    const { tasks } = this.#broker
    const sizes = new Map<TopicId, number>()
    for (const { topic, localReplica } of this.#unlimitedLogs()) {
      if (tasks.isStopped) return
      const { retentionStats, localLogStartOffset } = localReplica.log
      const bytes = await retentionStats
        .bytesFrom(localLogStartOffset)
        .catch(() => this.#logBytes.get(localReplica) ?? 0)
      this.#logBytes.set(localReplica, bytes)
      sizes.set(topic.topicId, (sizes.get(topic.topicId) ?? 0) + bytes)
    }
    this.#growth.sample(tasks.clock.monotonicMs(), sizes)
  }

  #unlimitedLogs(): readonly HostedPartition[] {
    return [...hostedPartitions(this.#broker)].filter(({ topic, localReplica: { log } }) => {
      if (isInternalTopicName(topic.name)) return false
      const { retentionMs, retentionBytes } = isTiered(topic.configs)
        ? localRetentionOf(topic.configs)
        : log.settings
      return !log.settings.cleanupDeletes || (retentionMs === null && retentionBytes === null)
    })
  }
}
