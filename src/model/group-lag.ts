// Computes the lag of consumer groups, and whether it is growing. `group describe` and the metrics share this file, so that they agree.
import type { GroupKind } from './group-names.ts'
import type { LeaderEpoch, Offset, TopicId, TopicName, TopicPartition } from './ids.ts'

/** Health states of a consumer group, from best to worst. */
export const GROUP_HEALTH_STATUSES = ['ok', 'catching up', 'falling behind', 'stalled', 'stopped'] as const

/** The health status to show. Topics that ACLs hide from the caller can only make it worse, so `ok` then becomes `unknown`. */
export function shownVerdict<Verdict extends string>(group: {
  readonly verdict: Verdict
  readonly hidesTopics?: boolean | undefined
}): Verdict | 'unknown' {
  return group.hidesTopics === true && group.verdict === 'ok' ? 'unknown' : group.verdict
}

export interface GroupOffset extends TopicPartition {
  readonly topic: TopicName
  /** The committed offset; 0 if there is none, since the group then starts at the beginning. */
  readonly offset: Offset
  /** The leader epoch that the client committed with it. */
  readonly leaderEpoch?: LeaderEpoch
  /** null if there is no committed offset. */
  readonly committedAtMs: number | null
}

export interface LagTrend extends TopicPartition {
  readonly topic: TopicName
  /** Offsets per second; negative while the lag shrinks. */
  readonly growthPerSecond: number
}

interface GroupOffsetsAndMembers {
  readonly positions: readonly GroupOffset[]
  readonly members: readonly {
    readonly assignment: readonly { readonly topic: TopicName; readonly topicId: TopicId }[]
  }[]
}

export function topicsOfGroup({
  positions,
  members,
}: GroupOffsetsAndMembers): ReadonlyMap<TopicId, TopicName> {
  const all = [...positions, ...members.flatMap(({ assignment }) => assignment)]
  return new Map(all.map(({ topicId, topic }) => [topicId, topic]))
}

/** The committed offsets of the group's topics, sorted. Includes partitions without a commit, which have lag too. */
export function groupOffsets(
  group: GroupOffsetsAndMembers,
  partitionsCount: (topicId: TopicId) => number,
): readonly GroupOffset[] {
  const committed = new Map(
    group.positions.map((offset) => [`${offset.topicId}/${offset.partition}`, offset]),
  )
  return [...topicsOfGroup(group)]
    .toSorted(([, a], [, b]) => (a < b ? -1 : 1))
    .flatMap(([topicId, topic]) =>
      Array.from(
        { length: partitionsCount(topicId) },
        (_, partition) =>
          committed.get(`${topicId}/${partition}`) ?? {
            topic,
            topicId,
            partition,
            offset: 0,
            committedAtMs: null,
          },
      ),
    )
}

/** Without a committed offset, a classic consumer starts at its `auto.offset.reset`, so the partition's lag is unknown. */
export function isIncludedInLag(
  kind: GroupKind,
  { committedAtMs }: Pick<GroupOffset, 'committedAtMs'>,
): boolean {
  return kind !== 'classic' || committedAtMs !== null
}

/**
 * Returns a predicate for topics that the group has committed offsets for but no longer subscribes to; these have no lag. A group
 * without members has no such topics, since it may resume any of them.
 */
export function unsubscribedTopicMatcher(group: {
  readonly kind: GroupKind
  readonly members: readonly {
    readonly topics: readonly TopicName[]
    readonly assignment: readonly { readonly topic: TopicName }[]
  }[]
}): (topic: TopicName) => boolean {
  const { kind, members } = group
  // The subscription of a classic member is opaque unless it follows the format of Kafka's consumers.
  if (members.length === 0 || (kind === 'classic' && members.some(({ topics }) => topics.length === 0)))
    return () => false
  const read = new Set(
    members.flatMap(({ topics, assignment }) => [...topics, ...assignment.map(({ topic }) => topic)]),
  )
  return (topic) => !read.has(topic)
}

/** Whether a topic that counts toward the group's lag is hidden, so that the visible ones do not add up to it. */
export function readsHiddenTopic(
  group: Parameters<typeof unsubscribedTopicMatcher>[0] & GroupOffsetsAndMembers,
  isVisible: (topic: TopicName) => boolean,
): boolean {
  const isUnsubscribed = unsubscribedTopicMatcher(group)
  return [...topicsOfGroup(group).values()].some((topic) => !isVisible(topic) && !isUnsubscribed(topic))
}

/** Total lag; null if any lag is unknown, because a partial sum would look like progress. */
export function sumOfLags(lags: readonly (number | null)[]): number | null {
  return lags.reduce<number | null>((sum, lag) => (sum === null || lag === null ? null : sum + lag), 0)
}

/** The largest known lag. null instead of 0 if any lag is unknown, because 0 would mean caught up. */
export function largestLag(lags: readonly (number | null)[]): number | null {
  const largest = lags.reduce<number>((most, lag) => Math.max(most, lag ?? 0), 0)
  return largest === 0 && lags.includes(null) ? null : largest
}

export const LAG_SAMPLE_INTERVAL_MS = 5_000
/** Samples kept per partition, covering 30 s. */
const SAMPLES_MAX = 7
/** The number of latest samples (10 s) used for the recent produce rate, so that an older burst does not count as lag growth. */
const RECENT_SAMPLE_COUNT = 3
/** A longer gap between samples, as after a broker stall or a clock jump, resets the history. */
const SAMPLE_GAP_MAX_MS = 3 * LAG_SAMPLE_INTERVAL_MS
/** Older commit timestamps are ignored: they say nothing about the current consume rate. */
const COMMIT_AGE_MAX_MS = 30_000
/** Rates that differ by less than this fraction count as equal. */
const RATE_TOLERANCE = 0.02

export interface LagSample {
  /** When the sample was taken, on the group coordinator's clock. */
  readonly atMs: number
  readonly highWatermark: Offset
  readonly committedOffset: Offset
  /** When the committed offset was committed; null if there is none. */
  readonly committedAtMs: number | null
}

/** Appends a sample. The history is reset when the group has caught up or its committed offset has moved back. */
export function withSample(history: readonly LagSample[], sample: LagSample): readonly LagSample[] {
  if (sample.committedOffset >= sample.highWatermark) return []
  const last = history.at(-1)
  const continues =
    last !== undefined &&
    sample.atMs > last.atMs &&
    sample.atMs - last.atMs <= SAMPLE_GAP_MAX_MS &&
    sample.committedOffset >= last.committedOffset &&
    sample.highWatermark >= last.highWatermark
  return continues ? [...history.slice(1 - SAMPLES_MAX), sample] : [sample]
}

/**
 * Offsets per second by which the lag grows; negative while it shrinks. null with fewer than two samples. The lag itself is a sawtooth that
 * rises between commits, so this compares two smoother rates: that of the high watermark, and that of the committed offset over commit
 * times.
 */
export function lagGrowthPerSecond(history: readonly LagSample[]): number | null {
  if (history.length < 2) return null
  const produced = Math.min(produceRate(history), produceRate(history.slice(-RECENT_SAMPLE_COUNT)))
  const growth = produced - consumeRate(history)
  return Math.abs(growth) <= RATE_TOLERANCE * produced ? 0 : Number(growth.toPrecision(3))
}

function produceRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  return ((last.highWatermark - first.highWatermark) * 1_000) / (last.atMs - first.atMs)
}

/**
 * Offsets per second by which the committed offset has advanced. It measures between the times of the commits, not of the samples.
 * `pauseMs`, the longest time between two sampled commits, stands for the group's usual commit interval.
 */
function consumeRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  const timesMs = samples.map(({ atMs, committedAtMs }) =>
    committedAtMs === null || atMs - committedAtMs > COMMIT_AGE_MAX_MS ? atMs : committedAtMs,
  )
  // The group keeps consuming between commits, so only time beyond its usual commit interval counts as no progress.
  const pauseMs = Math.max(...timesMs.slice(1).map((timeMs, i) => timeMs - timesMs[i]!))
  const spanMs = Math.max(timesMs.at(-1)!, last.atMs - pauseMs) - timesMs[0]!
  return spanMs <= 0 ? 0 : ((last.committedOffset - first.committedOffset) * 1_000) / spanMs
}
