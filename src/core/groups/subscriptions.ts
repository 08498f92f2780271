// Helpers for the subscriptions of a group's members, which name the topics that each member wants. They tell the coordinator whether a
// subscription or a topic has changed, and which topics a member gets through its *pattern*, a regular expression.
//
// A pattern of Kafka's members is resolved for the whole group (ADR 51): the heartbeat that first sees a change updates every member with
// that pattern, in one rebalance. Those members get only the matching topics that all of them may describe. The matches have no record of
// their own. A member's record has those of its last write, and a new coordinator finds later ones in the stored assignments.
import type { PartitionKey, TopicName } from '../../model/ids.ts'
import { type TopicCatalog, toAssignedTopics } from './context.ts'
import type { MemberMetadata } from './group-records.ts'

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

/** What a heartbeat reports about the member's pattern. */
export interface PatternMatches {
  /** The topics that match now, sorted. */
  readonly topics: readonly TopicName[]
  /** The matches that this member may not describe. */
  readonly hidden: readonly TopicName[]
  readonly isMatch: (name: TopicName) => boolean
}

export interface PatternState extends Pick<PatternMatches, 'hidden'> {
  /** The topics subscribed by name. While `matched` is null, these are the stored topics, which include former matches. */
  readonly named: readonly TopicName[]
  /** One array, shared by the members with this pattern; null from loading the group until the first of them sends a heartbeat. */
  readonly matched: readonly TopicName[] | null
}

export interface ResolvedPattern extends PatternState {
  readonly matched: readonly TopicName[]
}

interface PatternSubscriber {
  metadata: MemberMetadata
  /** null for a member without a pattern. */
  patternState: PatternState | null
}

/** The matches that neither this member nor a peer is forbidden to describe. `peers` are the other members with the same pattern. */
export function resolvePattern(
  named: readonly TopicName[],
  { topics, hidden }: PatternMatches,
  peers: readonly PatternSubscriber[],
): ResolvedPattern {
  const excluded = new Set(hidden)
  for (const { patternState } of peers) for (const name of patternState!.hidden) excluded.add(name)
  const visible = excluded.size === 0 ? topics : topics.filter((name) => !excluded.has(name))
  const shared = peers[0]?.patternState?.matched ?? null
  return { named, hidden, matched: shared !== null && isSameTopicList(shared, visible) ? shared : visible }
}

/** Members that name no topic share one array, which lets the assignor treat them as one subscription. */
export function topicsOfPattern({ named, matched }: ResolvedPattern): readonly TopicName[] {
  return named.length === 0 ? matched : [...new Set([...named, ...matched])].toSorted()
}

/** Gives the peers the matches of a heartbeat. Returns those whose topics changed. */
export function shareMatches<Peer extends PatternSubscriber>(
  peers: readonly Peer[],
  { matched }: ResolvedPattern,
  { isMatch }: PatternMatches,
): readonly Peer[] {
  return peers.filter((peer) => {
    const before = peer.patternState!
    if (before.matched === matched) return false
    const named = before.matched === null ? before.named.filter((name) => !isMatch(name)) : before.named
    const state = { ...before, named, matched }
    const topics = topicsOfPattern(state)
    const hasChanged = !isSameTopicList(peer.metadata.topics, topics)
    peer.patternState = state
    peer.metadata = { ...peer.metadata, topics }
    return hasChanged
  })
}

/**
 * Prepares the members of a loaded group for the time until their pattern is resolved again. If a member owns a topic that its record does
 * not list, the topic was matched after the record was written. All members with that pattern keep such a topic, so that the new
 * coordinator moves no partition.
 */
export function restorePatterns(
  members: readonly (PatternSubscriber & {
    readonly current: { readonly assigned: ReadonlyMap<PartitionKey, unknown> }
  })[],
  catalog: TopicCatalog,
): void {
  const subscribers = members.filter(({ metadata }) => Boolean(metadata.pattern))
  const laterMatches = new Map(subscribers.map(({ metadata }) => [metadata.pattern, new Set<TopicName>()]))
  for (const { metadata, current } of subscribers) {
    const stored = new Set(metadata.topics)
    for (const { topic } of toAssignedTopics(current.assigned.keys(), catalog))
      if (!stored.has(topic)) laterMatches.get(metadata.pattern)!.add(topic)
  }
  for (const member of subscribers) {
    const { pattern, topics: named } = member.metadata
    const topics = topicsOfPattern({ named, matched: [...laterMatches.get(pattern)!].toSorted(), hidden: [] })
    member.patternState = { named, matched: null, hidden: [] }
    member.metadata = { ...member.metadata, topics }
  }
}
