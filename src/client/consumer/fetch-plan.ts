// Decides which partitions a consumer asks of which broker, and how many bytes it asks for. Pure: it reads no clock and
// sends nothing, but updates the partitions where metadata changed.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'
import { type BrokerView, leaderOf } from '../cluster/cluster-view.ts'
import { type ReadFrom, readableReplicas } from '../reads/replica-choice.ts'
import type { PartitionState, ReadSourceContext } from './partition-state.ts'

/** The partitions to ask one broker about. */
interface BrokerPlan {
  readonly broker: BrokerView
  /** Partitions whose start is not known yet. The broker leads them: no other replica knows where a log ends. */
  readonly locate: PartitionState[]
  /** Partitions whose token the broker has to confirm first. */
  readonly confirm: PartitionState[]
  readonly fetch: PartitionState[]
}

export interface FetchPlan {
  readonly byBroker: ReadonlyMap<NodeId, BrokerPlan>
  /** Due partitions without a reachable leader. */
  readonly leaderless: readonly PartitionState[]
  /** Due partitions whose newest known leader was replaced before the last fetched record was written. */
  readonly outdated: readonly PartitionState[]
  /** When the next pausing partition is due; infinite when none pauses. */
  readonly dueMs: number
  /** Whether fresh metadata may show a replica to read from in place of a leader. */
  readonly lacksReplica: boolean
  /** How many brokers the partitions are read from. */
  readonly brokersCount: number
}

const STEP_OF = { locating: 'locate', fetching: 'fetch' } as const

export function planFetches(
  partitions: Iterable<PartitionState>,
  context: ReadSourceContext,
  awaitsToken: (state: PartitionState) => boolean = () => false,
): FetchPlan {
  const { view, topic, nowMs, random } = context
  const byBroker = new Map<NodeId, BrokerPlan>()
  const brokers = new Set<NodeId>()
  const leaderless: PartitionState[] = []
  const outdated: PartitionState[] = []
  let lacksReplica = false
  let dueMs = Number.POSITIVE_INFINITY
  for (const state of partitions) {
    const { partition, phase, position, fetch, source } = state
    if (phase === 'failed' || (phase === 'fetching' && state.isPaused)) continue
    const leaderEpoch = topic.partitions[partition]?.leaderEpoch ?? -1
    fetch.retry.tryNewLeader(leaderEpoch, nowMs)
    if (isVoid(state, leaderEpoch, context)) fetch.end()
    if (fetch.inFlight !== null) {
      brokers.add(fetch.inFlight.brokerId)
      continue
    }
    const step = awaitsToken(state) ? 'confirm' : STEP_OF[phase]
    const broker = step === 'locate' ? leaderOf(view, topic, partition) : source.choose(context)
    if (broker !== null) brokers.add(broker.brokerId)
    if (fetch.retry.notBeforeMs > nowMs) {
      dueMs = Math.min(dueMs, fetch.retry.notBeforeMs)
    } else if (broker === null) {
      leaderless.push(state)
    } else if (phase === 'fetching' && leaderEpoch < position.fetchEpoch) {
      outdated.push(state)
    } else {
      const plan = byBroker.get(broker.brokerId) ?? { broker, locate: [], confirm: [], fetch: [] }
      byBroker.set(broker.brokerId, plan)
      source.planned(broker.brokerId, broker.brokerId === topic.partitions[partition]?.leader)
      plan[step].push(state)
      if (phase === 'fetching' && source.lacksReplica(context)) {
        lacksReplica = true
        // Asks for fresh metadata only once in this time.
        source.readLeader(nowMs, random)
      }
    }
  }
  return { byBroker, leaderless, outdated, dueMs, lacksReplica, brokersCount: brokers.size }
}

/** Whether the request in flight may never be answered: the leader was replaced, or the replica fell behind. */
function isVoid(
  { partition, fetch: { inFlight } }: PartitionState,
  leaderEpoch: LeaderEpoch,
  { view, topic }: ReadSourceContext,
): boolean {
  if (inFlight === null) return false
  if (leaderEpoch > inFlight.leaderEpoch) return true
  const { brokerId, fromReplica } = inFlight
  return (
    fromReplica && !readableReplicas(view, topic, partition).some((broker) => broker.brokerId === brokerId)
  )
}

/**
 * How many bytes the next fetch may bring. The buffer is shared out among the brokers, so that a quiet one whose fetch
 * is parked cannot keep the others from fetching.
 * @returns null when there is no room worth a fetch.
 */
export function fetchBytes(room: {
  readonly maxBufferedBytes: number
  /** Bytes in the buffer and of fetches in flight. */
  readonly takenBytes: number
  readonly brokersCount: number
  readonly maxBytes: number
  readonly maxPartitionBytes: number
}): number | null {
  const { maxBufferedBytes, takenBytes, brokersCount, maxBytes, maxPartitionBytes } = room
  const shareBytes = Math.max(1, Math.floor(maxBufferedBytes / Math.max(1, brokersCount)))
  const freeBytes = Math.min(shareBytes, maxBufferedBytes - takenBytes)
  // Room for less than one partition is not worth the round trip: wait until the user has taken more.
  return freeBytes < Math.min(maxPartitionBytes, shareBytes) ? null : Math.min(freeBytes, maxBytes)
}

/**
 * A causal consumer needs the next records of all partitions at once. So it fetches into half of the buffer, which waiting
 * records cannot take, and gives each partition a part of that.
 */
export function sharesOf(
  options: {
    readonly causal: boolean
    readonly maxBufferedBytes: number
    readonly maxPartitionBytes: number
  },
  { brokersCount, partitionsCount }: { readonly brokersCount: number; readonly partitionsCount: number },
): { readonly brokersCount: number; readonly maxPartitionBytes: number } {
  const { causal, maxBufferedBytes, maxPartitionBytes } = options
  if (!causal) return { brokersCount, maxPartitionBytes }
  const partBytes = Math.ceil(maxBufferedBytes / 4 / partitionsCount)
  return {
    brokersCount: 2 * Math.max(1, brokersCount),
    maxPartitionBytes: Math.min(maxPartitionBytes, partBytes),
  }
}

const IDLE_WAIT_MS = 30_000
const IDLE_PART_OF_ROOM = 1 / 64

/**
 * Ten thousand idle members would ask for twenty thousand empty answers a second. A leader answers a new record at once
 * anyway, so an idle fetch waits long, and holds next to none of the buffer meanwhile.
 */
export function fetchLimits(
  {
    maxWaitMs,
    minBytes,
    readFrom,
  }: { readonly maxWaitMs: number; readonly minBytes: number; readonly readFrom: ReadFrom },
  { roomBytes, isIdle }: { readonly roomBytes: number; readonly isIdle: boolean },
): { readonly maxBytes: number; readonly maxWaitMs: number } {
  if (!isIdle || minBytes !== 1 || readFrom !== 'leader') return { maxBytes: roomBytes, maxWaitMs }
  return { maxBytes: Math.ceil(roomBytes * IDLE_PART_OF_ROOM), maxWaitMs: Math.max(maxWaitMs, IDLE_WAIT_MS) }
}

/** A partition may bring this many times the bytes of the largest one in the last response. */
const PARTITION_GROWTH = 4

/**
 * Scales the limits of a fetch down to a window. The limit of a partition shrinks in proportion, because a broker reserves all of it
 * for each partition that it reads from disk: with the full limit, a small window would bring one partition in each round trip.
 * @param largestPartitionBytes of the last response. It lets a partition with a backlog grow into the whole window.
 */
export function fitFetchLimits(
  limits: { readonly maxBytes: number; readonly maxPartitionBytes: number },
  {
    windowBytes,
    largestPartitionBytes,
  }: { readonly windowBytes: number; readonly largestPartitionBytes: number },
): { readonly maxBytes: number; readonly maxPartitionBytes: number } {
  const { maxBytes, maxPartitionBytes } = limits
  if (windowBytes >= maxBytes) return limits
  const proportionalBytes = Math.ceil((maxPartitionBytes * windowBytes) / maxBytes)
  const partitionBytes = Math.max(proportionalBytes, PARTITION_GROWTH * largestPartitionBytes)
  return { maxBytes: Math.ceil(windowBytes), maxPartitionBytes: Math.min(maxPartitionBytes, partitionBytes) }
}
