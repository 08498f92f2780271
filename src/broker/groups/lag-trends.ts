// Measures the lag of the groups that this broker coordinates, for two purposes:
// - A *trend* is how fast a group's lag grows in one partition. Groups with members are sampled periodically, so that a single describe
//   request can report it.
// - The console's charts show the last hour of groups and queues (ADR 46). `groups.histories` keeps those series, within a budget. They
//   grow by one *step* every few samples.

import type { GroupView, ShareGroupView } from '../../core/groups/group-views.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { measureLag } from '../../formats/protocol/group-admin.ts'
import type { GroupHistoryResponse } from '../../formats/protocol/surveys.ts'
import {
  type GroupOffset,
  groupOffsets,
  isIncludedInLag,
  LAG_SAMPLE_INTERVAL_MS,
  type LagSample,
  type LagTrend,
  lagGrowthPerSecond,
  largestLag,
  sumOfLags,
  unsubscribedTopicMatcher,
  withSample,
} from '../../model/group-lag.ts'
import { type PartitionKey, partitionKey, type TopicId, type TopicName } from '../../model/ids.ts'
import {
  LAG_METRIC_PARTITIONS_MAX,
  LAG_SCAN_PARTITIONS_MAX,
  TRAFFIC_HISTORY_STEP_MS,
} from '../../model/limits.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import type { Lag } from '../requests/lag-meter.ts'
import type { GroupsContext } from './group-context.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import type { GroupExtent, GroupReading } from './group-histories.ts'

const SAMPLES_PER_STEP = TRAFFIC_HISTORY_STEP_MS / LAG_SAMPLE_INTERVAL_MS

/** The recent samples behind the trend of one partition. They are no part of the charts. */
interface TrendSamples {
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
  readonly #context: GroupsContext
  readonly #groups: GroupCoordinator
  /** Lag samples by group id, for lagging partitions only. Rebuilt at each sample to bound its size. */
  #trendSamplesByGroup = new Map<string, ReadonlyMap<PartitionKey, TrendSamples>>()
  #sampleCount = 0

  constructor(groups: GroupCoordinator) {
    this.#context = groups.context
    this.#groups = groups
  }

  start(): void {
    const { environment, tasks } = this.#context
    const onFailure = (error: Error): void => environment.log.error('lag-not-measured', { error })
    tasks.every(
      { name: 'lag-sampling', onError: { retry: Error, backoff: LAG_SAMPLE_INTERVAL_MS, onFailure } },
      () => LAG_SAMPLE_INTERVAL_MS,
      () => this.#measure(++this.#sampleCount % SAMPLES_PER_STEP === 0),
    )
  }

  /** The lag trends of the group's partitions that have lagged for at least two samples. */
  forGroup(groupId: string): readonly LagTrend[] {
    return [...(this.#trendSamplesByGroup.get(groupId)?.values() ?? [])].flatMap(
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
    const groups = this.#groups
    const probe = probeGroup(await groups.viewOf(groupId), this.#partitionsCount)
    if (!probe.topics.every(isVisible)) return { history: null, absence: 'acls' }
    // This begins a series if the group has none. It returns null if a new one does not fit into the budget.
    const series = groups.histories.open(groupId, probe)
    if (series === null) return { history: null, absence: 'budget' }
    if (![...series.topics].every(isVisible)) return { history: null, absence: 'acls' }
    return { history: series.read(groups.histories.nowMs) }
  }

  readonly #partitionsCount = (topicId: TopicId): number =>
    this.#context.registry.appliedImage.topics.get(topicId)?.partitions.length ?? 0

  /**
   * Takes one sample for the trends, and with `endsStep` also ends a step of the charts' histories. A trend needs only the high watermarks,
   * so it reuses those that the histories measure anyway.
   */
  async #measure(endsStep: boolean): Promise<void> {
    const { environment, lagMeter } = this.#context
    // With `relay`, the meter also asks the leaders of the partitions that this broker does not lead. With `skipsAges`, they read no
    // records, so the time lag may be missing.
    const measure = async (
      positions: Positions,
      { skipsAges }: { readonly skipsAges: boolean },
    ): Promise<Lags> =>
      positions.length === 0 ? [] : await lagMeter.measure({ relay: true, positions, skipsAges })
    const groups = this.#chooseGroups()
    const atMs = environment.clock.wallMs()
    const step = endsStep ? this.#beginHistoryStep() : null
    const inStep = step?.positions ?? []
    const stepKeys = new Set(inStep.map(keyOf))
    const others = groups.flatMap(({ offsets }) => offsets).filter((one) => !stepKeys.has(keyOf(one)))
    const [stepLags, otherLags] = await Promise.all([
      measure(inStep, { skipsAges: false }),
      measure(others, { skipsAges: true }),
    ])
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
    const { histories } = this.#groups
    // `choose` keeps the series that fit into the budget, groups with members first, and drops the others. The `extent` of each is the
    // group's probe. `beginReading` returns the function that ends the step of a series with its reading.
    const chosen = histories.choose(
      Array.from(this.#groups.allGroups(), ({ groupId, hasMembers, view }) => ({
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
        // A series may have dropped outdated topics, so the memory of all is added up again.
        histories.recount()
      },
    }
  }

  #addSamples(
    groups: readonly SampledGroup[],
    atMs: number,
    highWatermarkOf: (key: PartitionKey) => number | undefined,
  ): void {
    const next = new Map<string, ReadonlyMap<PartitionKey, TrendSamples>>()
    for (const { groupId, offsets } of groups) {
      const byPartition = new Map<PartitionKey, TrendSamples>()
      for (const groupOffset of offsets) {
        const key = keyOf(groupOffset)
        const before = this.#trendSamplesByGroup.get(groupId)?.get(key)?.samples ?? []
        const { offset: committedOffset, committedAtMs } = groupOffset
        const highWatermark = highWatermarkOf(key)
        // Keep the samples while the high watermark is unknown, as during a leader change.
        const samples =
          highWatermark === undefined
            ? before
            : withSample(before, { atMs, highWatermark, committedOffset, committedAtMs })
        if (samples.length > 0) byPartition.set(key, { groupOffset, samples })
      }
      if (byPartition.size > 0) next.set(groupId, byPartition)
    }
    this.#trendSamplesByGroup = next
  }

  /** Selects as many whole groups as fit into one lag request. */
  #chooseGroups(): readonly SampledGroup[] {
    const chosen: SampledGroup[] = []
    let slotsLeft = LAG_METRIC_PARTITIONS_MAX
    let scannedCount = 0
    for (const view of this.#groups.groupViews({ withMembersOnly: true })) {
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

type Position = RequestOf<typeof measureLag>['positions'][number] & { readonly topic: TopicName }
type Figures = Omit<GroupReading, 'retryEnds'>

interface GroupProbe extends GroupExtent {
  /** The offsets whose lag must be measured; at most `partitionCount` of them. */
  readonly positions: readonly Position[]
  /** @param lags one for each of `positions` */
  readonly read: (lags: readonly (Lag | null)[]) => GroupReading
}

interface Probe extends Omit<GroupProbe, 'read'> {
  /** The topics in which a queue has unfinished records below the measured position, which the lag there does not show. */
  readonly busyTopics: readonly TopicName[]
  readonly sum: (lags: readonly (Lag | null)[]) => Figures
}

const UNKNOWN: Figures = { lag: null, lagMs: null, backoff: null, offsets: null }

/**
 * Lists the offsets of one group that a step must measure, and turns their lags into one reading of the group. That needs only the
 * coordinator's state and the ends of the logs. So all groups together cost one measure-lag request to each leader, and no queue has to be
 * loaded there.
 *
 * A retry topic carries replayed dead letters to one group. A reading's `retryEnds` has the sum of the high watermarks of each retry topic
 * that the group has drained, and null for the others.
 */
function probeGroup(
  view: GroupView | ShareGroupView,
  partitionsCount: (topicId: TopicId) => number,
): GroupProbe {
  const { topics, partitionCount, positions, busyTopics, sum } =
    'positions' in view ? probeConsumerGroup(view, partitionsCount) : probeQueue(view)
  const retryTopics = new Set(topics.map((topic) => retryTopicName(topic, view.groupId)))
  return {
    topics: topics.filter((topic) => !retryTopics.has(topic)),
    partitionCount,
    positions,
    read(measured) {
      // A position beyond the end of its log has an unknown lag.
      const lags = positions.map(({ offset }, i) =>
        offset <= (measured[i]?.highWatermark ?? -1) ? measured[i]! : null,
      )
      // The history watches these sums to tell whether a retry topic is in use: it is while it has a lag, or if its sum has changed.
      const retryEnds = new Map<TopicName, number | null>()
      for (const [i, { topic }] of positions.entries()) {
        if (!retryTopics.has(topic)) continue
        const [lag, sumSoFar] = [lags[i], retryEnds.get(topic)]
        const isDrainedSoFar = lag?.lag === 0 && sumSoFar !== null
        retryEnds.set(topic, isDrainedSoFar ? (sumSoFar ?? 0) + lag.highWatermark : null)
      }
      for (const topic of busyTopics) if (retryTopics.has(topic)) retryEnds.set(topic, null)
      return { ...sum(lags), retryEnds }
    },
  }
}

/** Adds up the partitions as `groups.describe` does. */
function probeConsumerGroup(view: GroupView, partitionsCount: (topicId: TopicId) => number): Probe {
  const isUnsubscribed = unsubscribedTopicMatcher(view)
  const subscribed = groupOffsets(view, partitionsCount).filter(({ topic }) => !isUnsubscribed(topic))
  const positions = subscribed.filter((one) => isIncludedInLag(view.kind, one))
  return {
    topics: [...new Set(subscribed.map(({ topic }) => topic))],
    partitionCount: subscribed.length,
    positions,
    busyTopics: [],
    sum(lags) {
      if (positions.length === 0 && subscribed.length > 0) return UNKNOWN
      return {
        ...UNKNOWN,
        lag: sumOfLags(lags.map((one) => one?.lag ?? null)),
        // The oldest record may be in the partition whose age is unknown.
        lagMs: lags.some((one) => (one?.lagMs ?? null) === null)
          ? null
          : largestLag(lags.map((one) => one!.lagMs)),
      }
    },
  }
}

/**
 * A queue's lag is the unfinished records in its stored state, plus the undelivered ones after the end of that state. The records that
 * workers hold are stored as available, so they count as unfinished too.
 */
function probeQueue({ topics }: ShareGroupView): Probe {
  const positions: Position[] = []
  const busyTopics: TopicName[] = []
  const stored = { unfinished: 0, backoff: 0, finished: 0, startedCount: 0 }
  let partitionCount = 0
  let hasUnknownStart = false
  for (const { topic, topicId, partitions } of topics)
    for (const { partition, summary, storedInEpoch, start } of partitions) {
      partitionCount++
      // `summary` is the stored progress of the partition, and null until it has some. Its `endOffset` is the first undelivered offset.
      if (summary === null) {
        // A partition that starts at the end has no jobs yet. Other starts become an offset only at the first fetch.
        if (start.type === 'beginning') positions.push({ topic, topicId, partition, offset: 0 })
        else if (start.type !== 'end') hasUnknownStart = true
        continue
      }
      positions.push({ topic, topicId, partition, offset: summary.endOffset, leaderEpoch: storedInEpoch })
      if (unfinishedCount(summary) > 0) busyTopics.push(topic)
      stored.startedCount++
      stored.unfinished += unfinishedCount(summary)
      stored.backoff += summary.backoffCount
      stored.finished += summary.endOffset - unfinishedCount(summary)
    }
  // The history derives rates from the growth of `added` and `finished` between two readings. Those sums also jump when a partition is
  // added or gets its start offset, and when a topic is replaced. `basis` changes in each of these cases, and readings with different bases
  // are not compared.
  const basis = [partitionCount, stored.startedCount, ...topics.map(({ topicId }) => topicId)].join(' ')
  return {
    topics: topics.map(({ topic }) => topic),
    partitionCount,
    positions,
    busyTopics,
    sum(lags) {
      const undelivered = sumOfLags(lags.map((one) => one?.lag ?? null))
      if (undelivered === null || hasUnknownStart) return UNKNOWN
      const added = lags.reduce((sum, one) => sum + one!.highWatermark, 0)
      const offsets = { basis, added, finished: stored.finished }
      return { lag: stored.unfinished + undelivered, lagMs: null, backoff: stored.backoff, offsets }
    },
  }
}
