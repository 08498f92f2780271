// Measures the lag of the groups that this broker coordinates, for two purposes:
// - A *trend* is how fast a group's lag grows in one partition. Groups with members are sampled periodically, so that a single describe
//   request can report it.
// - The console's charts show the last hour of groups and queues (ADR 46). `groups.histories` keeps those series, within a budget. They
//   grow by one *step* every few samples.
//
// `probeGroup` lists the offsets of a group that a step must measure, and turns their lags into one reading of the group.
import type { GroupHistoryResponse } from '../../formats/protocol/surveys/group-history.ts'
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
import {
  LAG_METRIC_PARTITIONS_MAX,
  LAG_SCAN_PARTITIONS_MAX,
  TRAFFIC_HISTORY_STEP_MS,
} from '../../model/limits.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { Lag, LagMeter } from '../requests/lag-meter.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import { type GroupProbe, probeGroup } from './group-readings.ts'

const SAMPLES_PER_STEP = TRAFFIC_HISTORY_STEP_MS / LAG_SAMPLE_INTERVAL_MS

export interface LagTrendsOptions extends Omit<FeatureContext, 'settings'> {
  readonly lagMeter: Pick<LagMeter, 'measure'>
  readonly groups: Pick<GroupCoordinator, 'groupViews' | 'allGroups' | 'viewOf' | 'histories'>
}

/** The recent samples behind the trend of one partition. They are no part of the charts. */
interface LagHistory {
  readonly groupOffset: GroupOffset
  readonly samples: readonly LagSample[]
}

interface SampledGroup {
  readonly groupId: string
  readonly offsets: readonly GroupOffset[]
}

type Positions = GroupProbe['positions']
type Lags = readonly (Lag | null)[]

function keyOf({ topicId, partition }: Positions[number]): PartitionKey {
  return partitionKey(topicId, partition)
}

export class LagTrends {
  readonly #options: LagTrendsOptions
  /** Lag samples by group id, for lagging partitions only. Rebuilt at each sample to bound its size. */
  #lagHistoriesByGroup = new Map<string, ReadonlyMap<PartitionKey, LagHistory>>()
  #sampleCount = 0

  constructor(options: LagTrendsOptions) {
    this.#options = options
  }

  start(): void {
    const { environment, tasks } = this.#options
    const onFailure = (error: Error): void => environment.log.error('lag-not-measured', { error })
    tasks.every(
      { name: 'lag-sampling', onError: { retry: Error, backoff: LAG_SAMPLE_INTERVAL_MS, onFailure } },
      () => LAG_SAMPLE_INTERVAL_MS,
      () => this.#measure(++this.#sampleCount % SAMPLES_PER_STEP === 0),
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

  /**
   * Returns a group's series for the charts. It has totals over all of the group's topics, which cannot be filtered, so a caller who may
   * not describe one of them gets none.
   */
  async history(groupId: string, isVisible: (topic: string) => boolean): Promise<GroupHistoryResponse> {
    const { groups } = this.#options
    const probe = probeGroup(await groups.viewOf(groupId), this.#partitionsCount)
    if (!probe.topics.every(isVisible)) return { history: null, absence: 'acls' }
    const series = groups.histories.open(groupId, probe)
    if (series === null) return { history: null, absence: 'budget' }
    if (![...series.topics].every(isVisible)) return { history: null, absence: 'acls' }
    return { history: series.read(groups.histories.nowMs) }
  }

  readonly #partitionsCount = (topicId: TopicId): number =>
    this.#options.registry.appliedImage.topics.get(topicId)?.partitions.length ?? 0

  /**
   * Takes one sample for the trends, and with `endsStep` also ends a step of the charts' histories. A trend needs only the high watermarks,
   * so it reuses those that the histories measure anyway.
   */
  async #measure(endsStep: boolean): Promise<void> {
    const { environment, lagMeter } = this.#options
    const measure = async (positions: Positions, skipsAges: boolean): Promise<Lags> =>
      positions.length === 0 ? [] : await lagMeter.measure({ relay: true, positions, skipsAges })
    const groups = this.#chooseGroups()
    const atMs = environment.clock.wallMs()
    const step = endsStep ? this.#beginHistoryStep() : null
    const inStep = step?.positions ?? []
    const stepKeys = new Set(inStep.map(keyOf))
    const others = groups.flatMap(({ offsets }) => offsets).filter((one) => !stepKeys.has(keyOf(one)))
    const [stepLags, otherLags] = await Promise.all([measure(inStep, false), measure(others, true)])
    const lags = [...stepLags, ...otherLags]
    const lagsByKey = new Map([...inStep, ...others].map((one, i) => [keyOf(one), lags[i]]))
    this.#addSamples(groups, atMs, (key) => lagsByKey.get(key)?.highWatermark)
    step?.end(stepLags)
  }

  /**
   * Begins a step of the charts. Returns the offsets to measure, and a function that stores their lags. The budget of the charts keeps all
   * those offsets within one lag request.
   */
  #beginHistoryStep(): { readonly positions: Positions; end(lags: Lags): void } {
    const { groups } = this.#options
    const { histories } = groups
    const chosen = histories.choose(
      Array.from(groups.allGroups(), ({ groupId, hasMembers, view }) => ({
        groupId,
        hasMembers,
        extent: () => probeGroup(view(), this.#partitionsCount),
      })),
    )
    const endSteps = chosen.map(({ series }) => series.beginReading(histories.nowMs))
    return {
      positions: chosen.flatMap(({ extent }) => extent.positions),
      end(lags) {
        let end = 0
        for (const [i, { extent }] of chosen.entries()) {
          end += extent.positions.length
          endSteps[i]!(extent.read(lags.slice(end - extent.positions.length, end)))
        }
        histories.recount()
      },
    }
  }

  #addSamples(
    groups: readonly SampledGroup[],
    atMs: number,
    highWatermarkOf: (key: PartitionKey) => number | undefined,
  ): void {
    const next = new Map<string, ReadonlyMap<PartitionKey, LagHistory>>()
    for (const { groupId, offsets } of groups) {
      const histories = new Map<PartitionKey, LagHistory>()
      for (const groupOffset of offsets) {
        const key = keyOf(groupOffset)
        const before = this.#lagHistoriesByGroup.get(groupId)?.get(key)?.samples ?? []
        const { offset: committedOffset, committedAtMs } = groupOffset
        const highWatermark = highWatermarkOf(key)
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
    const chosen: SampledGroup[] = []
    let slotsLeft = LAG_METRIC_PARTITIONS_MAX
    let scannedCount = 0
    for (const view of this.#options.groups.groupViews({ withMembersOnly: true })) {
      const all = groupOffsets(view, this.#partitionsCount)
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
