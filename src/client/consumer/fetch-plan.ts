// Decides which partitions to fetch from which broker, and how many bytes to request. No I/O, but it updates partition state.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'
import { type BrokerView, leaderOf } from '../cluster/cluster-view.ts'
import { readableReplicas } from '../reads/replica-choice.ts'
import type { FetchOptions } from './consumer-options.ts'
import type { PartitionState, ReplicaSelectionContext } from './partition-state.ts'

export interface BrokerFetchPlan {
  readonly broker: BrokerView
  /** Partitions that need an offset lookup. These always go to the leader, since only it knows the log end. */
  readonly locate: PartitionState[]
  /** Partitions for which the broker must first confirm that it has the records named by the consistency token (`after`). */
  readonly confirm: PartitionState[]
  readonly fetch: PartitionState[]
}

export interface FetchPlan {
  readonly byBroker: ReadonlyMap<NodeId, BrokerFetchPlan>
  readonly leaderlessPartitions: readonly PartitionState[]
  /** Partitions whose leader epoch in the metadata is older than that of their last fetched record. */
  readonly withStaleLeaderEpoch: readonly PartitionState[]
  /** When the earliest retry backoff ends; Infinity if no partition is backing off. */
  readonly earliestRetryAtMs: number
  /** Whether a preferred replica is out of sync, so that the metadata should be refreshed. */
  readonly lacksPreferredReplica: boolean
  readonly brokersCount: number
}

const REQUEST_KIND_BY_PHASE = { locating: 'locate', fetching: 'fetch' } as const

/**
 * Assigns each partition that needs a request to a broker and a kind of request.
 * @param busyBrokers the brokers that have requests in flight for partitions other than `partitions`
 */
export function planFetches(
  partitions: Iterable<PartitionState>,
  context: ReplicaSelectionContext,
  awaitsToken: (state: PartitionState) => boolean = () => false,
  busyBrokers: Iterable<NodeId> = [],
): FetchPlan {
  const { view, topic, nowMs, random } = context
  const byBroker = new Map<NodeId, BrokerFetchPlan>()
  const brokers = new Set(busyBrokers)
  const leaderlessPartitions: PartitionState[] = []
  const withStaleLeaderEpoch: PartitionState[] = []
  let lacksPreferredReplica = false
  let earliestRetryAtMs = Number.POSITIVE_INFINITY
  for (const state of partitions) {
    const { partition, phase, position, fetch, replicaSelector } = state
    // A partition is `locating` while the offset at which it starts must be looked up, and `fetching` once that is known.
    if (phase === 'failed' || !state.needsRequests) continue
    const leaderEpoch = topic.partitions[partition]?.leaderEpoch ?? -1
    fetch.retry.endBackoffIfNewLeader(leaderEpoch, nowMs)
    if (isInFlightFetchObsolete(state, leaderEpoch, context)) fetch.endRequest()
    if (fetch.inFlightRequest !== null) {
      brokers.add(fetch.inFlightRequest.brokerId)
      continue
    }
    const step = awaitsToken(state) ? 'confirm' : REQUEST_KIND_BY_PHASE[phase]
    const broker = step === 'locate' ? leaderOf(view, topic, partition) : replicaSelector.choose(context)
    if (broker !== null) brokers.add(broker.brokerId)
    if (fetch.retry.notBeforeMs > nowMs) {
      earliestRetryAtMs = Math.min(earliestRetryAtMs, fetch.retry.notBeforeMs)
    } else if (broker === null) {
      leaderlessPartitions.push(state)
    } else if (phase === 'fetching' && leaderEpoch < position.lastFetchedEpoch) {
      withStaleLeaderEpoch.push(state)
    } else {
      const plan = byBroker.get(broker.brokerId) ?? { broker, locate: [], confirm: [], fetch: [] }
      byBroker.set(broker.brokerId, plan)
      replicaSelector.setFetchBroker(broker.brokerId, broker.brokerId === topic.partitions[partition]?.leader)
      plan[step].push(state)
      if (phase === 'fetching' && replicaSelector.lacksPreferredReplica(context)) {
        lacksPreferredReplica = true
        // Read from the leader for a while, or every fetch would refresh the metadata until the preferred replica is in sync.
        replicaSelector.fallBackToLeader(nowMs, random)
      }
    }
  }
  return {
    byBroker,
    leaderlessPartitions,
    withStaleLeaderEpoch,
    earliestRetryAtMs,
    lacksPreferredReplica,
    brokersCount: brokers.size,
  }
}

/** Whether the in-flight request may never get a response: the leader changed, or the replica is no longer readable. */
function isInFlightFetchObsolete(
  { partition, fetch: { inFlightRequest } }: PartitionState,
  leaderEpoch: LeaderEpoch,
  { view, topic }: ReplicaSelectionContext,
): boolean {
  if (inFlightRequest === null) return false
  if (leaderEpoch > inFlightRequest.leaderEpoch) return true
  const { brokerId, fromReplica } = inFlightRequest
  return (
    fromReplica && !readableReplicas(view, topic, partition).some((broker) => broker.brokerId === brokerId)
  )
}

/**
 * The byte limit of the next fetch; null if too little of the buffer is free. The buffer is divided among the brokers, so that a
 * long poll at an idle broker cannot block fetches from the others.
 */
export function nextFetchByteLimit(buffer: {
  readonly maxBufferedBytes: number
  /** Bytes that are buffered or reserved by in-flight fetches. */
  readonly takenBytes: number
  readonly brokersCount: number
  readonly maxBytes: number
  readonly maxPartitionBytes: number
}): number | null {
  const { maxBufferedBytes, takenBytes, brokersCount, maxBytes, maxPartitionBytes } = buffer
  const shareBytes = Math.max(1, Math.floor(maxBufferedBytes / Math.max(1, brokersCount)))
  const freeBytes = Math.min(shareBytes, maxBufferedBytes - takenBytes)
  // A fetch smaller than `maxPartitionBytes` is not worth a round trip: wait for more buffer space.
  return freeBytes < Math.min(maxPartitionBytes, shareBytes) ? null : Math.min(freeBytes, maxBytes)
}

/**
 * With `causal`, a record waits for the records of other partitions that it depends on. The buffer must then have room for all partitions
 * at once, so fetches use half of it, and each partition a share.
 */
export function causalFetchLimits(
  options: Pick<FetchOptions, 'causal' | 'maxBufferedBytes' | 'maxPartitionBytes'>,
  { brokersCount, partitionsCount }: { readonly brokersCount: number; readonly partitionsCount: number },
): { readonly brokersCount: number; readonly maxPartitionBytes: number } {
  const { causal, maxBufferedBytes, maxPartitionBytes } = options
  if (!causal) return { brokersCount, maxPartitionBytes }
  // The limits of all partitions add up to about a quarter of the buffer. Doubling `brokersCount` halves each broker's share in
  // `nextFetchByteLimit`.
  const partBytes = Math.ceil(maxBufferedBytes / 4 / partitionsCount)
  return {
    brokersCount: 2 * Math.max(1, brokersCount),
    maxPartitionBytes: Math.min(maxPartitionBytes, partBytes),
  }
}

const IDLE_FETCH_WAIT_MS = 30_000
const IDLE_FETCH_SIZE_FRACTION = 1 / 64

/** An idle consumer long-polls for longer and reserves less buffer, or 10,000 of them would cause 20,000 responses a second. */
export function fetchLimitsIfIdle(
  { maxWaitMs, minBytes, readFrom }: FetchOptions,
  { limitBytes, isIdle }: { readonly limitBytes: number; readonly isIdle: boolean },
): { readonly maxBytes: number; readonly maxWaitMs: number } {
  if (!isIdle || minBytes !== 1 || readFrom !== 'leader') return { maxBytes: limitBytes, maxWaitMs }
  return {
    maxBytes: Math.ceil(limitBytes * IDLE_FETCH_SIZE_FRACTION),
    maxWaitMs: Math.max(maxWaitMs, IDLE_FETCH_WAIT_MS),
  }
}

export interface FetchLimits {
  readonly maxBytes: number
  readonly maxPartitionBytes: number
}

/** The per-partition byte limit may grow to this multiple of the largest partition's bytes in the last fetch response. */
const PARTITION_LIMIT_GROWTH_FACTOR = 4

/**
 * Scales the fetch limits down to `windowBytes`, the bytes that the network can transfer in a short time. The per-partition limit
 * shrinks too: a broker reserves that limit for each partition that it reads from disk, so a small fetch would otherwise return
 * only one partition. `largestPartitionBytes`, the most that one partition returned in the last response, raises that limit again
 * so that a partition with a backlog can fill the whole fetch.
 */
export function scaleLimitsToBandwidth(
  limits: FetchLimits,
  link: { readonly windowBytes: number; readonly largestPartitionBytes: number },
): FetchLimits {
  const { windowBytes, largestPartitionBytes } = link
  const { maxBytes, maxPartitionBytes } = limits
  if (windowBytes >= maxBytes) return limits
  const proportionalBytes = Math.ceil((maxPartitionBytes * windowBytes) / maxBytes)
  const partitionBytes = Math.max(proportionalBytes, PARTITION_LIMIT_GROWTH_FACTOR * largestPartitionBytes)
  return { maxBytes: Math.ceil(windowBytes), maxPartitionBytes: Math.min(maxPartitionBytes, partitionBytes) }
}
