// Consumer lag calculations, shared so that `group describe` and the metrics agree.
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
