// Computes the target assignment. Balance comes first, then racks, then stickiness. An assignor that gets its own result returns
// it unchanged, so a new coordinator moves no partition although no record stores the target.
//
// `uniform` balances all partitions together. `range` balances each topic, and gives one member the same index of all topics with
// equal subscribers and equally many partitions, as joins need it.
import type { AssignorName } from '../model/group-names.ts'
import type { PartitionKey, TopicName } from '../model/ids.ts'
import type { PartitionInfo, TopicCatalog, TopicInfo } from './turn.ts'

export interface Subscriber {
  readonly memberId: string
  readonly rack: string | null
  /** Each once. */
  readonly topics: readonly TopicName[]
}

/** The member id for each partition. */
export type Target = ReadonlyMap<PartitionKey, string>

/** The place of a member in a pool. */
interface Candidate {
  readonly member: Subscriber
  /** The units that it has yet to get here. */
  quota: number
  /** The sum of the quotas that are balanced together. */
  readonly load: { units: number }
}

/** Partitions that move together. */
interface Unit {
  readonly partitions: readonly PartitionInfo[]
  /** The racks that have a replica of each. */
  readonly racks: readonly string[]
  readonly previous: Candidate | undefined
}

/** Units that the same members can take. */
interface Pool {
  readonly candidates: readonly Candidate[]
  readonly units: readonly Unit[]
}

export interface AssignorInput {
  readonly members: readonly Subscriber[]
  readonly catalog: TopicCatalog
  readonly previous: Target
}

export function assign(assignor: AssignorName, input: AssignorInput): Map<PartitionKey, string> {
  const pools = buildPools(assignor, input)
  setQuotas(pools)
  const target = new Map<PartitionKey, string>()
  for (const pool of pools) fill(pool, target)
  return target
}

function buildPools(assignor: AssignorName, { members, catalog, previous }: AssignorInput): readonly Pool[] {
  const subscribers = new Map<TopicName, number[]>()
  for (const [i, { topics }] of members.entries())
    for (const name of topics) getOrAdd(subscribers, name).push(i)
  const similarTopics = new Map<string, TopicInfo[]>()
  for (const [name, indexes] of subscribers) {
    const topic = catalog.byName(name)
    if (topic !== null)
      getOrAdd(
        similarTopics,
        `${assignor === 'range' ? topic.partitions.length : ''}:${indexes.join()}`,
      ).push(topic)
  }
  const loads = members.map(() => ({ units: 0 }))
  return Array.from(similarTopics.values(), (topics) => {
    const candidates = subscribers.get(topics[0]!.name)!.map(
      (i): Candidate => ({
        member: members[i]!,
        quota: 0,
        load: assignor === 'range' ? { units: 0 } : loads[i]!,
      }),
    )
    const byMemberId = new Map<string | undefined, Candidate>(
      candidates.map((candidate) => [candidate.member.memberId, candidate]),
    )
    const units = groupPartitions(assignor, topics).map((partitions): Unit => {
      let { racks } = partitions[0]!
      let candidate: Candidate | undefined
      for (const partition of partitions) {
        candidate ??= byMemberId.get(previous.get(partition.key))
        if (partition.racks !== racks) racks = racks.filter((rack) => partition.racks.includes(rack))
      }
      return { partitions, racks, previous: candidate }
    })
    return { candidates, units }
  })
}

/** In the order of the indexes, so that each stretch of them holds some of every topic. */
function groupPartitions(assignor: AssignorName, topics: readonly TopicInfo[]): readonly PartitionInfo[][] {
  const bundles: PartitionInfo[][] = []
  for (let index = 0, left = topics; left.length > 0; index++) {
    if (assignor === 'range') bundles.push(left.map(({ partitions }) => partitions[index]!))
    else for (const { partitions } of left) bundles.push([partitions[index]!])
    left = left.filter(({ partitions }) => partitions.length > index + 1)
  }
  return bundles
}

function setQuotas(pools: readonly Pool[]): void {
  for (const { units } of pools)
    for (const { previous } of units) if (previous !== undefined) add(previous, 1)
  // Pools with little choice go first.
  for (const { units, candidates } of pools.toSorted((a, b) => a.candidates.length - b.candidates.length))
    for (const { previous } of units) if (previous === undefined) add(leastLoaded(candidates), 1)
  // Each move lowers the sum of the squared loads, so this ends.
  for (let hasMoved = true; hasMoved; ) {
    hasMoved = false
    for (const { candidates } of pools) while (moveOne(candidates)) hasMoved = true
  }
}

function moveOne(candidates: readonly Candidate[]): boolean {
  const to = leastLoaded(candidates)
  let from = to
  for (const candidate of candidates)
    if (candidate.quota > 0 && candidate.load.units > from.load.units) from = candidate
  if (from.load.units - to.load.units < 2) return false
  add(from, -1)
  add(to, 1)
  return true
}

function leastLoaded(candidates: readonly Candidate[]): Candidate {
  return candidates.reduce((best, candidate) => (candidate.load.units < best.load.units ? candidate : best))
}

function add(candidate: Candidate, units: number): void {
  candidate.quota += units
  candidate.load.units += units
}

/** Gives each seat its quota of units. */
function fill({ candidates, units }: Pool, target: Map<PartitionKey, string>): void {
  const inRack = new Map<string | null, Candidate[]>()
  for (const { racks } of units) for (const rack of racks) getOrAdd(inRack, rack)
  const all = candidates.toReversed()
  for (const candidate of all) inRack.get(candidate.member.rack)?.push(candidate)
  // All units are equally near to a member whose rack has no replica at all.
  const isRackLocal = ({ member: { rack } }: Candidate, racks: readonly string[]): boolean =>
    rack === null || !inRack.has(rack) || racks.includes(rack)
  const choices: readonly ((unit: Unit) => Candidate | undefined)[] = [
    ({ previous, racks }) => (previous !== undefined && isRackLocal(previous, racks) ? previous : undefined),
    ({ racks }) =>
      racks.map((rack) => nextWithQuota(inRack.get(rack)!)).find((candidate) => candidate !== undefined),
    ({ previous }) => previous,
    () => nextWithQuota(all),
  ]
  let left = units
  for (const choose of choices) {
    left = left.filter((unit) => {
      const candidate = choose(unit)
      if (candidate === undefined || candidate.quota === 0) return true
      candidate.quota--
      for (const { key } of unit.partitions) target.set(key, candidate.member.memberId)
      return false
    })
  }
}

/** Drops full seats from the end of the stack. */
function nextWithQuota(stack: Candidate[]): Candidate | undefined {
  while (stack.at(-1)?.quota === 0) stack.pop()
  return stack.at(-1)
}

function getOrAdd<K, V>(lists: Map<K, V[]>, key: K): V[] {
  if (!lists.has(key)) lists.set(key, [])
  return lists.get(key)!
}
