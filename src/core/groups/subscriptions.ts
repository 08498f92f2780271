// Helpers for the subscriptions of a group's members, which name the topics that each member wants. They tell the coordinator which topics
// the group reads, whether a subscription or a topic has changed, which assignor to use, and how long it must pause between runs.
import { VltavaError } from '../../model/errors.ts'
import type { AssignorName } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import type { TopicCatalog } from './context.ts'
import type { MemberMetadata } from './group-records.ts'

/**
 * The items of a group are its partitions plus its subscribed topics, and the assignor takes about 1 µs for each. In a group with more
 * items than this, the assignor pauses between runs, so that it takes about a tenth of the time. Otherwise a thousand simultaneous joins
 * would stall the broker for seconds.
 */
const UNTHROTTLED_ASSIGNOR_ITEMS_MAX = 500
const ASSIGNOR_PAUSE_PER_ITEM_MS = 0.01

type Members = readonly { readonly metadata: MemberMetadata }[]

/** Members with the same pattern share one array, which is returned once. */
export function distinctTopicLists(members: Members): readonly (readonly TopicName[])[] {
  return [...new Set(members.map(({ metadata }) => metadata.topics))]
}

export function subscribedTopics(members: Members): Set<TopicName> {
  const topics = new Set<TopicName>()
  for (const list of distinctTopicLists(members)) for (const name of list) topics.add(name)
  return topics
}

/** The assignor that more members ask for; `uniform` in a tie. */
export function selectAssignor(members: Members): AssignorName {
  const votes = (name: AssignorName): number =>
    members.filter(({ metadata }) => metadata.assignor === name).length
  return votes('range') > votes('uniform') ? 'range' : 'uniform'
}

export function assignorPauseMs(items: number): number {
  return items > UNTHROTTLED_ASSIGNOR_ITEMS_MAX ? items * ASSIGNOR_PAUSE_PER_ITEM_MS : 0
}

/** Ignores the member's host, which may change on reconnect. */
export function isSameSubscription(a: MemberMetadata, b: MemberMetadata): boolean {
  if (a.rack !== b.rack || a.assignor !== b.assignor || a.rebalanceTimeoutMs !== b.rebalanceTimeoutMs)
    return false
  return a.pattern === b.pattern && isSameTopicList(a.topics, b.topics)
}

export function isSameTopicList(a: readonly TopicName[], b: readonly TopicName[]): boolean {
  return a === b || (a.length === b.length && a.every((name, i) => name === b[i]))
}

/** A string that changes when one of the topics is created, deleted or given more partitions. */
export function topicsFingerprint(topics: Iterable<TopicName>, catalog: TopicCatalog): string {
  return Array.from(topics, (name) => {
    const topic = catalog.byName(name)
    return topic === null ? '' : `${topic.topicId}/${topic.partitions.length}`
  }).join()
}

export function checkSubscription(
  groupId: string,
  topics: ReadonlySet<TopicName>,
  catalog: TopicCatalog,
): void {
  let partitions = 0
  for (const name of topics) partitions += catalog.byName(name)?.partitions.length ?? 0
  if (topics.size <= TOPICS_PER_GROUP_MAX && partitions <= PARTITIONS_PER_GROUP_MAX) return
  throw new VltavaError(
    'GROUP_MAX_SIZE_REACHED',
    `Group ${groupId} would read ${topics.size} topics with ${partitions} partitions; at most ${TOPICS_PER_GROUP_MAX} with ` +
      `${PARTITIONS_PER_GROUP_MAX} are allowed. Divide the topics among several groups.`,
  )
}
