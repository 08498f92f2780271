// Plans a drain: the reassignments that move all replicas off one broker, so that it can be decommissioned. No I/O.
// *Room* is the free disk space that new replicas may take. An *observer* is a replica that never joins the ISR; the others are
// synchronous.
//
// A `Tally` counts the replicas or the preferred leaders of each broker, by topic and in total. `choose` picks the candidate that has the
// fewest, and counts it there. `evenOut` then changes the `chosen` broker of such choices in place, until the counts are as even as their
// candidates allow.

import { DiskRoom } from '../../model/disk-space.ts'
import { type Choice, choose, evenOut, type Shares, Tally } from '../../model/even-shares.ts'
import type { NodeId } from '../../model/ids.ts'
import { partitionName } from '../../model/ids.ts'
import { electionCommand, isAliveAmong, offlineCause, offlineRemedy } from '../../model/offline-cause.ts'
import { crowding, replicaLimit, topologyOf } from '../../model/replica-spread.ts'
import { hasWorkerTopicPrefix, isCoordinatorTopic } from '../../model/topic-name.ts'
import type { BrokerView, PartitionView } from '../cluster/cluster-view.ts'
import type { TopicPartition } from '../common/records.ts'
import type { OngoingReassignment, WantedReplicas } from './reassign-calls.ts'

type DrainPartition = Pick<PartitionView, 'partition' | 'replicas'> &
  Partial<Pick<PartitionView, 'observers' | 'leader' | 'isr' | 'elr' | 'cutOff'>>

export interface DrainInput {
  readonly drainedBrokerId: NodeId
  readonly brokers: readonly Pick<
    BrokerView,
    'brokerId' | 'fenced' | 'rack' | 'host' | 'cordoned' | 'isStandby'
  >[]
  /** The memory-based replica limits of the brokers that have reported one. */
  readonly replicasMax?: ReadonlyMap<NodeId, number>
  /** The room on the disks, which the plan uses up. Default: no limits. */
  readonly room?: DiskRoom
  readonly bytesOf?: (topic: string, partition: number) => number
  readonly topics: readonly { readonly name: string; readonly partitions: readonly DrainPartition[] }[]
  readonly ongoingReassignments: readonly OngoingReassignment[]
  readonly allowFewerReplicas?: boolean
}

/** A partition whose replica cannot be moved. */
export interface StuckPartition extends TopicPartition {
  /** Why the replica cannot be moved, and how to fix that. */
  readonly reason: string
}

/** What remains to be done to empty a broker. */
export interface DrainPlan {
  /** The reassignments to start. The partitions whose preferred leader was the drained broker are spread over the others. */
  readonly moves: readonly WantedReplicas[]
  /** The number of reassignments off the broker that are already in progress. */
  readonly underWay: number
  /** The partitions whose replica cannot be moved. */
  readonly stuck: readonly StuckPartition[]
}

/** A partition that needs a broker in place of the drained one. */
interface Leaving extends TopicPartition {
  /** Its replicas, or the target of the reassignment that the drain replaces. */
  readonly replicas: readonly NodeId[]
  readonly observers: readonly NodeId[]
  readonly move: OngoingReassignment | undefined
  readonly bytes: number
  /** Whether the drained broker is its preferred leader. */
  readonly losesLeader: boolean
}

/**
 * Each replica goes to a live, uncordoned broker that has room for it. The order of preference: the best spread over racks and hosts, no
 * shortage of disk space, and then even shares (model/even-shares.ts).
 */
export function drainPlan(input: DrainInput): DrainPlan {
  const { drainedBrokerId } = input
  const { leaving, shares, underWay, stuck } = surveyPartitions(input)
  const outcomes = replacements(input, leaving, shares.replicas)
  const moves: { topic: string; partition: number; replicas: NodeId[] }[] = []
  const leaders: (Choice & { readonly replicas: NodeId[] })[] = []
  for (const one of leaving) {
    const { topic, partition, observers } = one
    const outcome = outcomes.get(one)!
    if (typeof outcome === 'string') {
      stuck.push({ topic, partition, reason: outcome })
      continue
    }
    const replicas = one.replicas.flatMap((id) => (id === drainedBrokerId ? (outcome?.chosen ?? []) : id))
    moves.push({ topic, partition, replicas })
    // The leadership changes anyway, so any live replica may get it.
    if (!one.losesLeader) continue
    const candidates = replicas.filter((id) => !observers.includes(id) && isOpen(input, id))
    if (candidates.length > 0) leaders.push({ ...choose(shares.leaders, topic, candidates), replicas })
  }
  evenOut(shares.leaders, leaders)
  // The first replica is the preferred leader.
  for (const { replicas, chosen } of leaders)
    replicas.unshift(...replicas.splice(replicas.indexOf(chosen), 1))
  return { moves, underWay, stuck }
}

/** The reassignments that cannot go on for now. */
export function waitingMoves(ongoing: readonly OngoingReassignment[]): readonly StuckPartition[] {
  return ongoing.flatMap(({ topic, partition, obstacle }) =>
    obstacle === undefined ? [] : { topic, partition, reason: obstacle },
  )
}

/**
 * Counts the shares as they are once the moves in progress have ended, and sorts the drained broker's partitions. The first match decides:
 * - `stuck` if the partition is offline.
 * - `underWay` if a move in progress takes it off the broker, or only adds replicas and is about to end.
 * - `stuck` if it has another move in progress, and the drained broker is alive.
 * - Otherwise `leaving`: the drain must move it.
 */
function surveyPartitions(input: DrainInput): {
  readonly leaving: readonly Leaving[]
  readonly shares: Shares
  readonly underWay: number
  readonly stuck: StuckPartition[]
} {
  const { drainedBrokerId, bytesOf } = input
  const isAlive = isAliveAmong(input.brokers)
  const ongoing = new Map(input.ongoingReassignments.map((move) => [partitionName(move), move]))
  const shares = { replicas: new Tally(), leaders: new Tally() }
  const leaving: Leaving[] = []
  const stuck: StuckPartition[] = []
  let underWay = 0
  for (const { name: topic, partitions } of input.topics)
    for (const view of partitions) {
      const { partition, observers = [] } = view
      const move = ongoing.get(partitionName({ topic, partition }))
      const replicas = move?.target ?? view.replicas
      for (const id of replicas) shares.replicas.add(topic, id)
      const preferred = replicas.find((id) => !observers.includes(id)) ?? drainedBrokerId
      shares.leaders.add(topic, preferred)
      if (!view.replicas.includes(drainedBrokerId)) continue
      const reason = whyOffline(topic, view, isAlive)
      if (reason !== null) stuck.push({ topic, partition, reason })
      else if (move && (!replicas.includes(drainedBrokerId) || isGrowthAboutToEnd(move, input))) underWay++
      // A move that waits for the drained broker to return would never end, so the drain replaces it.
      else if (move && isAlive(drainedBrokerId)) stuck.push({ topic, partition, reason: whyMoveBlocks(move) })
      else
        leaving.push({
          topic,
          partition,
          replicas,
          observers,
          move,
          bytes: bytesOf?.(topic, partition) ?? 0,
          losesLeader: preferred === drainedBrokerId,
        })
    }
  return { leaving, shares, underWay, stuck }
}

/** Why nothing can copy the partition; null if it has a leader, or is about to get one. */
function whyOffline(
  topic: string,
  view: DrainPartition,
  isAlive: (brokerId: NodeId) => boolean,
): string | null {
  const { leader, partition, replicas, isr = [], elr = [], cutOff = [] } = view
  if (leader !== null) return null
  const cause = offlineCause({ partition, replicas, isr, elr, cutOff }, isAlive)
  if (cause.kind === 'electing') return null
  return `it has no leader to copy it from. ${offlineRemedy(cause, electionCommand(topic, partition))}`
}

/** For each partition: its new broker (`Choice.chosen`), null if the replica is dropped, or as text the reason why the replica stays. */
function replacements(
  input: DrainInput,
  leaving: readonly Leaving[],
  counts: Tally,
): ReadonlyMap<Leaving, Choice | null | string> {
  const { drainedBrokerId, brokers, replicasMax, room = new DiskRoom() } = input
  // A preview has not cordoned the broker yet.
  const topology = topologyOf(
    brokers.map((one) => (one.brokerId === drainedBrokerId ? { ...one, cordoned: true } : one)),
  )
  const open = brokers
    .map(({ brokerId }) => brokerId)
    .filter((id) => isOpen(input, id))
    .sort((a, b) => a - b)
  const freeSlotsOf = (id: NodeId): number => replicaLimit(replicasMax, id) - counts.total(id)
  const outcomes = new Map<Leaving, Choice | null | string>()
  const placed: (Choice & { readonly bytes: number })[] = []
  // The largest go first, while there is most room. If room is plenty, those that need a new leader go even before them, so that each
  // broker gets some of those.
  const totalBytes = leaving.reduce((sum, { bytes }) => sum + bytes, 0)
  const isPlenty = open.every((id) => room.fits(id, totalBytes))
  const isEarly = ({ losesLeader }: Leaving): number => Number(isPlenty && losesLeader)
  for (const one of leaving.toSorted((a, b) => isEarly(b) - isEarly(a) || b.bytes - a.bytes)) {
    const { topic, replicas, observers, move } = one
    const bytes = isCoordinatorTopic(topic) ? 0 : one.bytes
    // The candidates narrow in turn: those that may take a replica, those with room, the best spread, and the least shortage of space.
    const able = open.filter(
      (id) => !replicas.includes(id) && !move?.original.includes(id) && freeSlotsOf(id) > 0,
    )
    const fitting = able.filter((id) => room.fits(id, bytes) && !room.isFull(id))
    if (fitting.length === 0) {
      outcomes.set(
        one,
        able.length > 0 ? `it ${room.lackText(able, one.bytes)}` : whyReplicaStays(input, one),
      )
      continue
    }
    // The replacement is a synchronous replica, and only those keep a partition writable, so the observers do not count for the spread.
    const others = replicas.filter((id) => id !== drainedBrokerId && !observers.includes(id))
    // `crowding` is lower the fewer racks and hosts a broker shares with the other replicas.
    const spreading = lowest(fitting, (id) => crowding(topology, id, others))
    const choice = {
      ...choose(
        counts,
        topic,
        lowest(spreading, (id) => room.shortage(id)),
      ),
      bytes,
    }
    room.take(choice.chosen, bytes)
    placed.push(choice)
    outcomes.set(one, choice)
  }
  evenOutWithin({ counts, freeSlotsOf, room }, placed)
  return outcomes
}

/** Evens out the replacements, unless the result would exceed a broker's limit of replicas or its room. */
function evenOutWithin(
  {
    counts,
    freeSlotsOf,
    room,
  }: { readonly counts: Tally; readonly freeSlotsOf: (id: NodeId) => number; readonly room: DiskRoom },
  placed: readonly (Choice & { readonly bytes: number })[],
): void {
  const before = placed.map(({ chosen }) => chosen)
  evenOut(counts, placed)
  const gainedBytes = new Map<NodeId, number>()
  for (const [i, { chosen, bytes }] of placed.entries()) {
    if (chosen === before[i]) continue
    gainedBytes.set(chosen, (gainedBytes.get(chosen) ?? 0) + bytes)
    gainedBytes.set(before[i]!, (gainedBytes.get(before[i]!) ?? 0) - bytes)
  }
  if ([...gainedBytes].every(([id, bytes]) => room.fits(id, bytes) && freeSlotsOf(id) >= 0)) return
  for (const [i, choice] of placed.entries()) choice.chosen = before[i]!
}

function lowest(ids: readonly NodeId[], scoreOf: (id: NodeId) => number): readonly NodeId[] {
  const values = ids.map(scoreOf)
  const least = Math.min(...values)
  return ids.filter((_, i) => values[i] === least)
}

/** Whether the broker is live, not drained, and not *cordoned* (closed to new replicas). */
function isOpen({ drainedBrokerId, brokers }: DrainInput, id: NodeId): boolean {
  return (
    id !== drainedBrokerId &&
    brokers.some(({ brokerId, fenced, cordoned }) => brokerId === id && !fenced && !cordoned)
  )
}

/**
 * Whether a reassignment only adds replicas to one of Vltava's own topics, and waits for no fenced broker. The controller may have started
 * it by itself. It will not block the drain for long, so the partition is not reported as stuck.
 */
function isGrowthAboutToEnd(move: OngoingReassignment, { drainedBrokerId, brokers }: DrainInput): boolean {
  const { topic, leader, original, target } = move
  const isAwaited = (id: NodeId): boolean => target.includes(id) && id !== drainedBrokerId
  return (
    (isCoordinatorTopic(topic) || hasWorkerTopicPrefix(topic)) &&
    leader !== null &&
    target.length > original.length &&
    original.every((id, i) => target[i] === id) &&
    !brokers.some(({ brokerId, fenced }) => fenced && isAwaited(brokerId))
  )
}

/**
 * Why a replica stays that no broker can take; null if it may be dropped. It is dropped only as a last resort, so the checks first name
 * what would let it move: the end of another move, a higher limit of replicas, or the start of a broker.
 */
function whyReplicaStays(
  { drainedBrokerId, brokers, allowFewerReplicas = false }: DrainInput,
  { replicas, observers, move }: Leaving,
): string | null {
  // A move that adds replicas, such as that of a promoted standby, can do without one and still leave no fewer than it began with.
  if (move !== undefined && replicas.length > move.original.length) return null
  if (
    move?.original.some(
      (id) => !replicas.includes(id) && !brokers.find(({ brokerId }) => brokerId === id)?.cordoned,
    )
  )
    return whyMoveBlocks(move)
  const cause = `no other broker is alive and not cordoned that has none of its ${replicas.length} replicas`
  const rest = replicas.filter((brokerId) => brokerId !== drainedBrokerId)
  const synchronous = rest.filter((brokerId) => !observers.includes(brokerId))
  const full = brokers.find(
    ({ brokerId, fenced, cordoned }) => !fenced && !cordoned && !replicas.includes(brokerId),
  )
  if (full !== undefined)
    return `every broker that could take it, such as broker ${full.brokerId}, is at its limit of replicas; add a broker, give them more memory or delete topics`
  // A broker that is merely down could take the replica later, so do not drop a replica just because that broker is restarting.
  if (brokers.some(({ brokerId, cordoned }) => !cordoned && !replicas.includes(brokerId)))
    return `${cause}; start one`
  if (synchronous.length === 0) return `${cause}; add or uncordon one`
  if (!allowFewerReplicas) return `${cause}; add one, or drain with --allow-fewer-replicas`
  const down = brokers.find(({ brokerId, fenced }) => fenced && synchronous.includes(brokerId))
  return down === undefined
    ? null
    : `its replica on broker ${down.brokerId} is down; start that broker, or keep only live replicas with vltava topic alter --replication-factor`
}

function whyMoveBlocks({ target }: OngoingReassignment): string {
  return `it moves to [${target.join(', ')}] already; wait for the end or cancel it`
}
