// Predicts when the topics without a retention limit will have filled a broker's disk.
//
// Topics with a limit are left out: their size rises and falls with each deleted segment, and ends at a level. The others are watched on
// several time scales. A scale has four steps, and remembers each topic's smallest size in each of them, which hides the ups and downs of
// compaction. Its growth is the smallest rise from step to step. So a burst or an import counts for nothing, and growth that stops ends the
// forecast. For example, steps with 10, 12, 15 and 17 GB, and a current size of 20 GB, give a growth of 2 GB for each step.

import type { BrokerNode } from '../../broker/broker-node.ts'
import { isTiered, localRetentionOf } from '../../core/metadata/settings/topic-configs.ts'
import type { TopicId } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { type HostedPartition, hostedPartitions } from './hosted-partitions.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

const DISK_SAMPLE_INTERVAL_MS = 600_000

const STEPS_COUNT = 4

/**
 * A scale forecasts only up to `horizonMs` ahead, because a short observation says little about next week. The long steps see through
 * nights and weekends without writes.
 */
const SCALES = [
  { stepMs: HOUR_MS / 2, horizonMs: DAY_MS },
  { stepMs: 3 * HOUR_MS, horizonMs: 7 * DAY_MS },
  { stepMs: DAY_MS, horizonMs: 14 * DAY_MS },
  { stepMs: 7 * DAY_MS, horizonMs: 14 * DAY_MS },
] as const

/** The bytes that each topic without a limit has on the disk. */
type TopicSizes = ReadonlyMap<TopicId, number>

export interface DiskForecast {
  /** The time until the broker refuses records. Whatever else grows on the disk shortens it. */
  readonly leftMs: number
  readonly bytesPerDay: number
  /** How long the growth was observed. */
  readonly observedMs: number
  /** The topics that have grown, the fastest first. */
  readonly topics: readonly TopicId[]
}

interface Step {
  readonly startMs: number
  readonly smallest: Map<TopicId, number>
}

/** Holds at most 21 numbers for each topic. */
export class DiskGrowth {
  /** For each scale, the completed steps and then the current one. */
  readonly #steps: readonly Step[][] = SCALES.map(() => [])
  #latest: { readonly atMs: number; readonly sizes: TopicSizes } | null = null

  /** @param nowMs a monotonic time */
  sample(nowMs: number, sizes: TopicSizes): void {
    const pauseMs = nowMs - (this.#latest?.atMs ?? nowMs)
    this.#latest = { atMs: nowMs, sizes }
    for (const [i, { stepMs }] of SCALES.entries()) {
      const steps = this.#steps[i]!
      // After a step without samples, as in a suspended machine, nothing is known about its growth.
      if (pauseMs > stepMs) steps.length = 0
      const current = steps.at(-1)
      if (current === undefined || nowMs - current.startMs >= stepMs) {
        if (steps.push({ startMs: nowMs, smallest: new Map(sizes) }) > STEPS_COUNT + 1) steps.shift()
      } else
        for (const [topicId, bytes] of current.smallest)
          current.smallest.set(topicId, Math.min(bytes, sizes.get(topicId) ?? 0))
    }
  }

  /**
   * Returns the earliest forecast of any scale. null means only that none is known: a disk may still fill later, or from other causes.
   * @param spareBytes what can be written before the broker refuses records
   * @param isUnlimited leaves out the topics that were deleted or given a limit since they were sampled
   */
  forecast(spareBytes: number, isUnlimited: (topicId: TopicId) => boolean): DiskForecast | null {
    if (this.#latest === null) return null
    const { atMs, sizes } = this.#latest
    const topicIds = [...sizes.keys()].filter(isUnlimited)
    const totalOf = (of: TopicSizes): number => topicIds.reduce((sum, id) => sum + (of.get(id) ?? 0), 0)
    const forecasts = SCALES.flatMap(({ stepMs, horizonMs }, i): DiskForecast[] => {
      const steps = this.#steps[i]!.slice(0, -1)
      if (steps.length < STEPS_COUNT) return []
      const levels = [...steps.map(({ smallest }) => totalOf(smallest)), totalOf(sizes)]
      const lengthOf = (step: number): number =>
        (steps[step + 1]?.startMs ?? steps[step]!.startMs + stepMs) - steps[step]!.startMs
      const bytesPerMs = Math.min(
        ...steps.map((_, step) => (levels[step + 1]! - levels[step]!) / lengthOf(step)),
      )
      if (bytesPerMs <= 0 || spareBytes / bytesPerMs > horizonMs) return []
      const { startMs, smallest } = steps[0]!
      const growthOf = (id: TopicId): number => sizes.get(id)! - (smallest.get(id) ?? 0)
      const topics = topicIds.filter((id) => growthOf(id) > 0).sort((a, b) => growthOf(b) - growthOf(a))
      return [
        {
          leftMs: spareBytes / bytesPerMs,
          bytesPerDay: bytesPerMs * DAY_MS,
          observedMs: atMs - startMs,
          topics,
        },
      ]
    })
    return forecasts.sort((a, b) => a.leftMs - b.leftMs)[0] ?? null
  }
}

/** Measures the logs of a broker's topics without a retention limit, and feeds them to a `DiskGrowth`. */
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
