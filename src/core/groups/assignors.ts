// The assignors, which compute the target assignment: `assign` for a consumer group, where each partition has one owner, and `assignShared`
// for Kafka's members of a share group. Both divide *pools* of the topics that have the same subscribers. A *unit* is a set of partitions
// that go to one member.
import type { AssignorName } from '../../model/group-names.ts'
import type { PartitionKey, TopicName } from '../../model/ids.ts'
import type { PartitionInfo, TopicCatalog, TopicInfo } from './context.ts'

export interface Subscriber {
  readonly memberId: string
  readonly rack: string | null
  /** The subscribed topics, without duplicates. */
  readonly topics: readonly TopicName[]
}

/** The id of the member that should own each partition. */
export type TargetAssignment = ReadonlyMap<PartitionKey, string>

interface CandidateMember {
  readonly member: Subscriber
  /** How many more units the member gets from the topics of this pool. */
  unitsToReceive: number
  /** How many units the member has in total, across all topics that are balanced together. */
  readonly load: { units: number }
}

/** Partitions that go to the same member. */
interface Unit {
  readonly partitions: readonly PartitionInfo[]
  /** The racks that have a replica of every partition in this unit. */
  readonly racks: readonly string[]
  readonly previousOwner: CandidateMember | undefined
}

/** Partitions of the topics that have the same subscribers. */
interface Pool {
  readonly candidates: readonly CandidateMember[]
  readonly units: readonly Unit[]
}

interface AssignorInput {
  readonly members: readonly Subscriber[]
  readonly catalog: TopicCatalog
  readonly previous: TargetAssignment
}

/**
 * Decides which member of a consumer group should own each partition. Priorities: balance, then rack locality, then stickiness. Given its
 * own result, an assignor returns it unchanged, so a new coordinator moves no partition even though the target is not stored.
 *
 * `uniform` balances across all partitions. `range` balances each topic, and gives one member the same partition index of all topics with
 * equal subscribers and partition counts (co-partitioning).
 */
export function assign(assignor: AssignorName, input: AssignorInput): Map<PartitionKey, string> {
  const pools = poolTopicsBySubscribers(assignor, input)
  balanceMemberLoads(pools)
  const target = new Map<PartitionKey, string>()
  for (const pool of pools) assignPoolPartitions(pool, target)
  return target
}

function poolTopicsBySubscribers(
  assignor: AssignorName,
  { members, catalog, previous }: AssignorInput,
): readonly Pool[] {
  // Members with the same pattern share one array of topics, so a thousand of them cost as much here as one.
  const membersByTopicList = new Map<readonly TopicName[], number[]>()
  for (const [i, { topics }] of members.entries()) getOrAdd(membersByTopicList, topics).push(i)
  // For each topic, the first member of each list that has it.
  const subscribers = new Map<TopicName, number[]>()
  for (const [topics, [first]] of membersByTopicList)
    for (const name of topics) getOrAdd(subscribers, name).push(first!)
  const similarTopics = new Map<string, TopicInfo[]>()
  for (const [name, indexes] of subscribers) {
    const topic = catalog.byName(name)
    if (topic === null) continue
    const poolKey = `${assignor === 'range' ? topic.partitions.length : ''}:${indexes.join()}`
    getOrAdd(similarTopics, poolKey).push(topic)
  }
  const loads = members.map(() => ({ units: 0 }))
  return Array.from(similarTopics.values(), (topics) => {
    const indexes = subscribers
      .get(topics[0]!.name)!
      .flatMap((first) => membersByTopicList.get(members[first]!.topics)!)
    const candidates = indexes
      .sort((a, b) => a - b)
      .map(
        (i): CandidateMember => ({
          member: members[i]!,
          unitsToReceive: 0,
          load: assignor === 'range' ? { units: 0 } : loads[i]!,
        }),
      )
    const byMemberId = new Map<string | undefined, CandidateMember>(
      candidates.map((candidate) => [candidate.member.memberId, candidate]),
    )
    const units = splitIntoUnits(assignor, topics).map((partitions): Unit => {
      let { racks } = partitions[0]!
      let previousOwner: CandidateMember | undefined
      for (const partition of partitions) {
        previousOwner ??= byMemberId.get(previous.get(partition.key))
        if (partition.racks !== racks) racks = racks.filter((rack) => partition.racks.includes(rack))
      }
      return { partitions, racks, previousOwner }
    })
    return { candidates, units }
  })
}

/** The units are ordered by partition index, so that consecutive ones span all topics. */
function splitIntoUnits(assignor: AssignorName, topics: readonly TopicInfo[]): readonly PartitionInfo[][] {
  const units: PartitionInfo[][] = []
  for (let index = 0, left = topics; left.length > 0; index++) {
    if (assignor === 'range') units.push(left.map(({ partitions }) => partitions[index]!))
    else for (const { partitions } of left) units.push([partitions[index]!])
    left = left.filter(({ partitions }) => partitions.length > index + 1)
  }
  return units
}

/** Decides how many units each member gets from each pool, but not yet which. */
function balanceMemberLoads(pools: readonly Pool[]): void {
  for (const { units } of pools)
    for (const { previousOwner } of units)
      if (previousOwner !== undefined) addUnitsToReceive(previousOwner, 1)
  // Count each unowned unit towards the least loaded member, starting with the topics that have the fewest subscribers.
  for (const { units, candidates } of pools.toSorted((a, b) => a.candidates.length - b.candidates.length))
    for (const { previousOwner } of units)
      if (previousOwner === undefined) addUnitsToReceive(leastLoaded(candidates), 1)
  // Even out the members' shares of partitions. Terminates because each move lowers the sum of the squared loads.
  for (let hasMoved = true; hasMoved; ) {
    hasMoved = false
    for (const { candidates } of pools) while (shiftLoadToLeastLoaded(candidates)) hasMoved = true
  }
}

function shiftLoadToLeastLoaded(candidates: readonly CandidateMember[]): boolean {
  const to = leastLoaded(candidates)
  let from = to
  for (const candidate of candidates)
    if (candidate.unitsToReceive > 0 && candidate.load.units > from.load.units) from = candidate
  if (from.load.units - to.load.units < 2) return false
  addUnitsToReceive(from, -1)
  addUnitsToReceive(to, 1)
  return true
}

function leastLoaded(candidates: readonly CandidateMember[]): CandidateMember {
  return candidates.reduce((best, candidate) => (candidate.load.units < best.load.units ? candidate : best))
}

function addUnitsToReceive(candidate: CandidateMember, units: number): void {
  candidate.unitsToReceive += units
  candidate.load.units += units
}

/**
 * Gives each unit to the first of these that has room: its previous owner if that is rack-local, a member in the rack of one of its
 * replicas, its previous owner, or any member.
 */
function assignPoolPartitions({ candidates, units }: Pool, target: Map<PartitionKey, string>): void {
  const inRack = new Map<string | null, CandidateMember[]>()
  for (const { racks } of units) for (const rack of racks) getOrAdd(inRack, rack)
  const all = candidates.toReversed()
  for (const candidate of all) inRack.get(candidate.member.rack)?.push(candidate)
  // If the member's rack holds no replica at all, every partition counts as rack-local for it.
  const isRackLocal = ({ member: { rack } }: CandidateMember, racks: readonly string[]): boolean =>
    rack === null || !inRack.has(rack) || racks.includes(rack)
  const choices: readonly ((unit: Unit) => CandidateMember | undefined)[] = [
    ({ previousOwner, racks }) =>
      previousOwner !== undefined && isRackLocal(previousOwner, racks) ? previousOwner : undefined,
    ({ racks }) =>
      racks
        .map((rack) => nextMemberWithCapacity(inRack.get(rack)!))
        .find((candidate) => candidate !== undefined),
    ({ previousOwner }) => previousOwner,
    () => nextMemberWithCapacity(all),
  ]
  let left = units
  for (const choose of choices) {
    left = left.filter((unit) => {
      const candidate = choose(unit)
      if (candidate === undefined || candidate.unitsToReceive === 0) return true
      candidate.unitsToReceive--
      for (const { key } of unit.partitions) target.set(key, candidate.member.memberId)
      return false
    })
  }
}

/** Pops members that have their full share of partitions, and returns the first that does not. */
function nextMemberWithCapacity(stack: CandidateMember[]): CandidateMember | undefined {
  while (stack.at(-1)?.unitsToReceive === 0) stack.pop()
  return stack.at(-1)
}

function getOrAdd<K, V>(lists: Map<K, V[]>, key: K): V[] {
  if (!lists.has(key)) lists.set(key, [])
  return lists.get(key)!
}

interface AssignableMember {
  readonly topics: readonly TopicName[]
  readonly previous: readonly PartitionKey[]
}

interface SharedPool {
  /** Indexes into the list of members. */
  readonly subscribers: readonly number[]
  readonly partitions: PartitionKey[]
}

/**
 * Kafka's `simple` assignor for share groups. Topics with the same subscribers form one pool of partitions, each of which goes to
 * ceil(members / partitions) members. An even spread comes first, and keeping the previous assignment second. Returns the partitions of
 * each member, in the order of `members`.
 */
export function assignShared(members: readonly AssignableMember[], catalog: TopicCatalog): PartitionKey[][] {
  const assigned = members.map((): PartitionKey[] => [])
  for (const { subscribers, partitions } of sharedPoolsOf(members, catalog)) {
    const previous = subscribers.map((index) => members[index]!.previous)
    for (const [i, keys] of assignSharedPool(partitions, previous).entries())
      for (const key of keys) assigned[subscribers[i]!]!.push(key)
  }
  return assigned
}

function sharedPoolsOf(members: readonly AssignableMember[], catalog: TopicCatalog): Iterable<SharedPool> {
  const subscribersByTopic = new Map<TopicName, number[]>()
  for (const [index, { topics }] of members.entries())
    for (const name of topics) getOrAdd(subscribersByTopic, name).push(index)
  const pools = new Map<string, SharedPool>()
  for (const [name, subscribers] of subscribersByTopic) {
    const partitions = catalog.byName(name)?.partitions
    if (partitions === undefined) continue
    const id = subscribers.join()
    if (!pools.has(id)) pools.set(id, { subscribers, partitions: [] })
    for (const { key } of partitions) pools.get(id)!.partitions.push(key)
  }
  return pools.values()
}

/**
 * Each partition has `sharing` slots. Members first keep what they can of their previous partitions, and then fill up from the open slots.
 */
function assignSharedPool(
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

/**
 * The items of a group are its partitions plus its subscribed topics, and the assignor takes about 1 µs for each. In a group with more
 * items than this, the assignor pauses between runs, so that it takes about a tenth of the time. Otherwise a thousand simultaneous joins
 * would stall the broker for seconds.
 */
const UNTHROTTLED_ASSIGNOR_ITEMS_MAX = 500
const ASSIGNOR_PAUSE_PER_ITEM_MS = 0.01

export function assignorPauseMs(items: number): number {
  return items > UNTHROTTLED_ASSIGNOR_ITEMS_MAX ? items * ASSIGNOR_PAUSE_PER_ITEM_MS : 0
}
