// Metadata and assignments of classic members are opaque client bytes. Only the `consumer` protocol type has a known format, and
// malformed bytes must be tolerated.
import { equalBytes } from '../../base/bytes.ts'
import { decodeAssignment, decodeSubscription } from '../../formats/kafka-wire/apis/consumer-protocol.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicName } from '../../model/ids.ts'
import {
  CLASSIC_GROUP_MAX_BYTES,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_GROUP_MAX,
} from '../../model/limits.ts'
import type { Protocol } from './classic-requests.ts'
import type { TopicCatalog } from './context.ts'
import type { ClassicMemberInfo, GenerationMember } from './group-records.ts'
import type { AssignedTopic } from './group-view.ts'
import { toAssignedTopics } from './partition-sets.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'
const MEMBER_FIXED_BYTES = 24

type Members = readonly { readonly protocols: readonly Protocol[] }[]

/** Each member votes for its preferred protocol among those that all support; `current` wins a tie. null if none is shared. */
export function selectProtocol(members: Members, current: string): string | null {
  const shared = (members[0]?.protocols ?? []).filter(({ name }) =>
    members.every(({ protocols }) => protocols.some((own) => own.name === name)),
  )
  if (shared.length === 0) return null
  const votes = new Map(shared.map(({ name }) => [name, name === current ? 0.5 : 0]))
  for (const { protocols } of members) {
    const { name } = protocols.find((own) => votes.has(own.name))!
    votes.set(name, votes.get(name)! + 1)
  }
  return [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))[0]
}

export function areSameProtocols(a: readonly Protocol[], b: readonly Protocol[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ name, metadata }, i) => name === b[i]!.name && equalBytes(metadata, b[i]!.metadata))
  )
}

/** Upper bound of a member's stored size, excluding subscription and assignment. */
export function memberInfoBytes({ memberId, instanceId, clientId, host }: ClassicMemberInfo): number {
  const text = `${memberId}${instanceId ?? ''}${clientId}${host}`
  return MEMBER_FIXED_BYTES + text.length * (/^\p{ASCII}*$/u.test(text) ? 1 : 3)
}

export function storedMemberBytes(member: GenerationMember): number {
  return memberInfoBytes(member) + member.subscription.length + member.assignment.length
}

/** Limits a group's size: it is stored as one record, and an oversized one would block all groups of its offsets partition. */
export function checkGroupBytes(groupId: string, membersBytes: readonly number[]): void {
  const bytes = membersBytes.reduce((sum, each) => sum + each, 0)
  if (bytes <= CLASSIC_GROUP_MAX_BYTES) return
  throw new VltavaError(
    'GROUP_MAX_SIZE_REACHED',
    `The members of group ${groupId} would take ${bytes} bytes; at most ${CLASSIC_GROUP_MAX_BYTES} are allowed. Divide the group, or set group.protocol=consumer.`,
  )
}

export function parseSubscription(
  protocolType: string,
  metadata: Uint8Array,
): { readonly topics: readonly TopicName[]; readonly rack: string | null } | null {
  const found =
    tryDecode(protocolType, () => decodeSubscription(metadata)) ??
    // kafkajs writes its assignor's version in the version field but uses the version 0 layout, so retry as version 0.
    tryDecode(protocolType, () => decodeSubscription(new Uint8Array(metadata).fill(0, 0, 2)))
  if (found === null) return null
  return {
    topics: found.topics.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS).toSorted(),
    rack: found.rackId || null,
  }
}

export function parseAssignment(
  protocolType: string,
  bytes: Uint8Array,
  catalog: TopicCatalog,
): readonly AssignedTopic[] {
  const topics = tryDecode(protocolType, () => decodeAssignment(bytes))?.partitions ?? []
  const keys = topics.flatMap(({ topic, partitions }) =>
    partitions.flatMap((index) => catalog.byName(topic)?.partitions[index]?.key ?? []),
  )
  return toAssignedTopics(new Set(keys), catalog).slice(0, TOPICS_PER_GROUP_MAX)
}

/** Unlike `parseAssignment`, it also finds a topic that no longer exists. */
export function assignsTopic(protocolType: string, bytes: Uint8Array, name: string): boolean {
  return (
    tryDecode(protocolType, () => decodeAssignment(bytes))?.partitions.some(({ topic }) => topic === name) ??
    false
  )
}

function tryDecode<T>(protocolType: string, decode: () => T): T | null {
  try {
    return protocolType === CONSUMER_PROTOCOL_TYPE ? decode() : null
  } catch (error) {
    if (error instanceof VltavaError) return null
    throw error
  }
}
