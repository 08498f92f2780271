// Samples the lag of active groups periodically, so that a single describe request can report a trend.
import type { GroupView } from '../../core/groups/group-view.ts'
import {
  type GroupOffset,
  groupOffsets,
  isIncludedInLag,
  type LagTrend,
  unsubscribedTopicMatcher,
} from '../../model/group-lag.ts'
import { type PartitionKey, partitionKey, type TopicId } from '../../model/ids.ts'
import {
  LAG_SAMPLE_INTERVAL_MS,
  type LagSample,
  lagGrowthPerSecond,
  withSample,
} from '../../model/lag-trend.ts'
import { LAG_METRIC_PARTITIONS_MAX, LAG_SCAN_PARTITIONS_MAX } from '../../model/limits.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import type { LagMeter } from '../requests/lag-meter.ts'

export interface LagTrendsOptions extends Omit<BrokerContext, 'settings'> {
  readonly lagMeter: Pick<LagMeter, 'measure'>
  readonly groups: () => Iterable<GroupView>
}

interface LagHistory {
  readonly groupOffset: GroupOffset
  readonly samples: readonly LagSample[]
}

interface SampledGroup {
  readonly groupId: string
  readonly offsets: readonly GroupOffset[]
}

export class LagTrends {
  readonly #options: LagTrendsOptions
  /** Lag samples by group id, for lagging partitions only. Rebuilt at each sample to bound its size. */
  #lagHistoriesByGroup = new Map<string, ReadonlyMap<PartitionKey, LagHistory>>()

  constructor(options: LagTrendsOptions) {
    this.#options = options
  }

  start(): void {
    const { environment, tasks } = this.#options
    const onFailure = (error: Error): void => environment.log.error('lag-not-measured', { error })
    tasks.every(
      { name: 'lag-sampling', onError: { retry: Error, backoff: LAG_SAMPLE_INTERVAL_MS, onFailure } },
      () => LAG_SAMPLE_INTERVAL_MS,
      () => this.#sample(),
    )
  }

  /** The lag trends of the group's partitions that have lagged for at least two samples. */
  forGroup(groupId: string): readonly LagTrend[] {
    return [...(this.#lagHistoriesByGroup.get(groupId)?.values() ?? [])].flatMap(
      ({ groupOffset, samples }) => {
        const { topic, topicId, partition } = groupOffset
        const growthPerSecond = lagGrowthPerSecond(samples)
        return growthPerSecond === null ? [] : [{ topic, topicId, partition, growthPerSecond }]
      },
    )
  }

  async #sample(): Promise<void> {
    const { environment, lagMeter } = this.#options
    const groups = this.#chooseGroups()
    const positions = groups.flatMap(({ offsets }) => offsets)
    const atMs = environment.clock.wallMs()
    const lags = (
      positions.length === 0 ? [] : await lagMeter.measure({ relay: true, positions, skipsAges: true })
    ).values()
    const next = new Map<string, ReadonlyMap<PartitionKey, LagHistory>>()
    for (const { groupId, offsets } of groups) {
      const histories = new Map<PartitionKey, LagHistory>()
      for (const groupOffset of offsets) {
        const key = partitionKey(groupOffset.topicId, groupOffset.partition)
        const before = this.#lagHistoriesByGroup.get(groupId)?.get(key)?.samples ?? []
        const { offset: committedOffset, committedAtMs } = groupOffset
        const highWatermark = lags.next().value?.highWatermark
        // Keep the history while the high watermark is unknown, as during a leader change.
        const samples =
          highWatermark === undefined
            ? before
            : withSample(before, { atMs, highWatermark, committedOffset, committedAtMs })
        if (samples.length > 0) histories.set(key, { groupOffset, samples })
      }
      if (histories.size > 0) next.set(groupId, histories)
    }
    this.#lagHistoriesByGroup = next
  }

  /** Selects as many whole groups as fit into one lag request. */
  #chooseGroups(): readonly SampledGroup[] {
    const { topics } = this.#options.registry.appliedImage
    const partitionsCount = (topicId: TopicId): number => topics.get(topicId)?.partitions.length ?? 0
    const chosen: SampledGroup[] = []
    let slotsLeft = LAG_METRIC_PARTITIONS_MAX
    let scannedCount = 0
    for (const view of this.#options.groups()) {
      const all = groupOffsets(view, partitionsCount)
      const isUnsubscribed = unsubscribedTopicMatcher(view)
      const offsets = all.filter((each) => isIncludedInLag(view.kind, each) && !isUnsubscribed(each.topic))
      if (offsets.length <= slotsLeft) {
        chosen.push({ groupId: view.groupId, offsets })
        slotsLeft -= offsets.length
      }
      scannedCount += Math.max(1, all.length)
      if (slotsLeft === 0 || scannedCount >= LAG_SCAN_PARTITIONS_MAX) break
    }
    return chosen
  }
}
