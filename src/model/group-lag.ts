// The rules for the lag of a group, so that `describe` and the metrics tell the same.
import type { GroupKind } from './group-names.ts'
import type { Offset, PartitionIndex, TopicId, TopicName } from './ids.ts'

/** From the best to the worst. */
export const GROUP_VERDICTS = ['ok', 'catching up', 'falling behind', 'stalled', 'stopped'] as const

export interface GroupPlace {
  readonly topic: TopicName
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  /** 0 without a stored position: such a partition is read from its beginning. */
  readonly offset: Offset
  /** null without a stored position. */
  readonly committedAtMs: number | null
}

export interface LagTrend {
  readonly topic: TopicName
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  /** Offsets per second; negative while the lag shrinks. */
  readonly growthPerSecond: number
}

interface GroupTopics {
  readonly positions: readonly GroupPlace[]
  readonly members: readonly {
    readonly assignment: readonly { readonly topic: TopicName; readonly topicId: TopicId }[]
  }[]
}

/** The topics that a group reads or has positions in. */
export function topicsOfGroup({ positions, members }: GroupTopics): ReadonlyMap<TopicId, TopicName> {
  const all = [...positions, ...members.flatMap(({ assignment }) => assignment)]
  return new Map(all.map(({ topicId, topic }) => [topicId, topic]))
}

/** Every partition of these topics, sorted. Records also wait in a partition that was added while the group was stopped. */
export function placesOfGroup(
  group: GroupTopics,
  partitionsCount: (topicId: TopicId) => number,
): readonly GroupPlace[] {
  const stored = new Map(group.positions.map((place) => [`${place.topicId}/${place.partition}`, place]))
  return [...topicsOfGroup(group)]
    .toSorted(([, a], [, b]) => (a < b ? -1 : 1))
    .flatMap(([topicId, topic]) =>
      Array.from(
        { length: partitionsCount(topicId) },
        (_, partition) =>
          stored.get(`${topicId}/${partition}`) ?? {
            topic,
            topicId,
            partition,
            offset: 0,
            committedAtMs: null,
          },
      ),
    )
}

/** Without a position a classic member starts where its own settings say, mostly at the end. So such a partition has no lag to tell. */
export function countsForLag(kind: GroupKind, { committedAtMs }: Pick<GroupPlace, 'committedAtMs'>): boolean {
  return kind !== 'classic' || committedAtMs !== null
}

/**
 * A group that has moved to other topics keeps its committed offsets in the former ones until they expire. It will never read
 * what arrives there, so that is no lag. A group without members has no former topics: it may come back to any.
 */
export function isFormerTopicOf(group: {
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

/** null if a part is unknown, because a partial sum would look like progress. */
export function sumOfLags(lags: readonly (number | null)[]): number | null {
  return lags.reduce<number | null>((sum, lag) => (sum === null || lag === null ? null : sum + lag), 0)
}

/** The largest known lag. null instead of 0 if a part is unknown, because 0 says that nothing waits. */
export function largestLag(lags: readonly (number | null)[]): number | null {
  const largest = lags.reduce<number>((most, lag) => Math.max(most, lag ?? 0), 0)
  return largest === 0 && lags.includes(null) ? null : largest
}
