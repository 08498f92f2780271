// Kafka's `simple` assignor for share groups. Topics with the same subscribers form one pool of partitions, each of which goes to
// ceil(members / partitions) members. An even spread comes first, and keeping the previous assignment second.
import type { PartitionKey, TopicName } from '../../../model/ids.ts'

export interface AssignableMember {
  readonly topics: readonly TopicName[]
  readonly previous: readonly PartitionKey[]
}

/** Returns null for a topic that does not exist. */
type PartitionLookup = (topic: TopicName) => readonly { readonly key: PartitionKey }[] | null

interface Pool {
  /** Indexes into the list of members. */
  readonly subscribers: readonly number[]
  readonly partitions: PartitionKey[]
}

/** Returns the partitions of each member, in the order of `members`. */
export function assignShared(
  members: readonly AssignableMember[],
  partitionsOf: PartitionLookup,
): PartitionKey[][] {
  const assigned = members.map((): PartitionKey[] => [])
  for (const { subscribers, partitions } of poolsOf(members, partitionsOf)) {
    const previous = subscribers.map((index) => members[index]!.previous)
    for (const [i, keys] of assignPool(partitions, previous).entries())
      for (const key of keys) assigned[subscribers[i]!]!.push(key)
  }
  return assigned
}

function poolsOf(members: readonly AssignableMember[], partitionsOf: PartitionLookup): Iterable<Pool> {
  const subscribersByTopic = new Map<TopicName, number[]>()
  for (const [index, { topics }] of members.entries())
    for (const name of topics) {
      if (!subscribersByTopic.has(name)) subscribersByTopic.set(name, [])
      subscribersByTopic.get(name)!.push(index)
    }
  const pools = new Map<string, Pool>()
  for (const [name, subscribers] of subscribersByTopic) {
    const partitions = partitionsOf(name)
    if (partitions === null) continue
    const id = subscribers.join()
    if (!pools.has(id)) pools.set(id, { subscribers, partitions: [] })
    for (const { key } of partitions) pools.get(id)!.partitions.push(key)
  }
  return pools.values()
}

/**
 * Each partition has `sharing` slots. Members first keep what they can of their previous partitions, and then fill up from the open slots.
 */
function assignPool(
  partitions: readonly PartitionKey[],
  previous: readonly (readonly PartitionKey[])[],
): Set<PartitionKey>[] {
  const sharing = Math.ceil(previous.length / partitions.length)
  const openSlots = new Map(partitions.map((key) => [key, sharing]))
  // Every member gets `quota` partitions, and `extras` members get one more.
  const quota = Math.floor((sharing * partitions.length) / previous.length)
  let extras = (sharing * partitions.length) % previous.length
  const assigned = previous.map(() => new Set<PartitionKey>())
  const fill = (keys: Set<PartitionKey>, candidates: Iterable<PartitionKey>, size: number): boolean => {
    for (const key of candidates) {
      if (keys.size >= size) break
      const slots = openSlots.get(key)
      if (slots === undefined || keys.has(key)) continue
      keys.add(key)
      if (slots === 1) openSlots.delete(key)
      else openSlots.set(key, slots - 1)
    }
    return keys.size === size
  }
  for (const [i, keys] of assigned.entries()) fill(keys, previous[i]!, quota)
  for (const [i, keys] of assigned.entries())
    if (extras > 0 && keys.size === quota && fill(keys, previous[i]!, quota + 1)) extras--
  for (const keys of assigned) fill(keys, openSlots.keys(), quota)
  for (const keys of assigned) fill(keys, openSlots.keys(), quota + 1)
  return assigned
}
