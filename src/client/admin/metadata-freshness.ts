// How admin calls deal with brokers whose metadata lags.
//
// A broker without contact to an active controller reports no controller id, and its metadata is stale: it reflects no later fencing or
// elections. That broker may just be partitioned, so a call that reads probes the others before it marks its result as stale.
//
// The controller commits a change before the brokers have applied it. So a call that changes something waits, and the caller's next request
// finds the change at whichever broker it reaches.
import { settledWithin } from '../../base/async/waiting.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import { ERRORS } from '../../model/errors.ts'
import type { MetadataOffset, NodeId } from '../../model/ids.ts'
import { type Call, fetchMetadata, toBroker } from '../cluster/call.ts'
import type { BrokerView, MetadataResponse } from '../cluster/cluster-view.ts'

/** The timeout for probing brokers for fresher metadata; connecting to a dead host would hang. */
const BROKER_METADATA_TIMEOUT_MS = 2_000

/** How long a call waits for its change to reach the brokers before it returns anyway. */
const PROPAGATION_WAIT_MS = 5_000

/** Marks a result that may be out of date. */
export interface MaybeStale {
  /**
   * Present only if no reachable broker is in contact with an active controller. Brokers, leaders and ISRs are then the last
   * known ones, and writes that depend on a failed broker are blocked.
   */
  readonly isStale?: true
}

interface MetadataFreshness {
  /** The active controller; null if the metadata is stale. */
  readonly controllerId: NodeId | null
  /** The brokers that responded to a probe. Probing stops at the first fresh metadata, so the list can be incomplete. */
  readonly reachableBrokers: readonly NodeId[]
}

export function staleFlag({ controllerId }: Pick<MetadataFreshness, 'controllerId'>): MaybeStale {
  return controllerId === null ? { isStale: true } : {}
}

/** Fetches metadata of these topics (null: all), preferably from a broker in contact with the active controller. */
export function freshestMetadata(
  call: Call,
  topics: readonly string[] | null,
): Promise<MetadataResponse & MetadataFreshness> {
  return readWithFreshMetadata(call, () => fetchMetadata(call, topics, { allowsStale: true }))
}

/** Reads metadata, and reads it again if it was stale and another broker's is current. */
export async function readWithFreshMetadata<T extends Pick<MetadataFreshness, 'controllerId'>>(
  call: Call,
  read: () => Promise<T>,
): Promise<T & MetadataFreshness> {
  const first = await read()
  if (first.controllerId !== null) return { ...first, reachableBrokers: [] }
  const freshness = await probeBrokers(call)
  return { ...(freshness.controllerId === null ? first : await read()), ...freshness }
}

async function probeBrokers(call: Call): Promise<MetadataFreshness> {
  const { environment } = call.context
  // Leave at least half of the remaining time for the rest of the call.
  const timeoutMs = Math.min(BROKER_METADATA_TIMEOUT_MS, Math.ceil(call.remainingMs / 2))
  const reachable: NodeId[] = []
  let controllerId: NodeId | null = null
  const probe = async (broker: BrokerView): Promise<void> => {
    const body = await call.send(clusterMetadata, { topics: [] }, toBroker(broker, timeoutMs))
    reachable.push(broker.brokerId)
    if (body.controllerId === null) throw new Error('The metadata of this broker is stale too.')
    // From now on the client rejects metadata below this offset, so the second read passes over the brokers that are behind it.
    call.view.observeMetadataOffset(body.metadataOffset)
    controllerId = body.controllerId
  }
  const unfenced = call.view.brokers().filter(({ fenced }) => !fenced)
  await call.abort.step(() => settledWithin(environment.clock, [Promise.any(unfenced.map(probe))], timeoutMs))
  return { controllerId, reachableBrokers: reachable.toSorted((a, b) => a - b) }
}

interface PropagationOptions {
  /** A topic whose partitions must also all have a leader. */
  readonly awaitLeadersOf?: string | undefined
  /** The id, as text, of the broker whose configs were changed; empty for the cluster-wide defaults. */
  readonly changedBroker?: string | undefined
}

/**
 * Waits up to 5 s until every reachable broker has applied the change. Errors, including ABORTED, only end the wait, since the
 * change is already committed. A standby is awaited only for a change of its own configs, because its link may stall.
 */
export async function awaitPropagation(
  call: Call,
  metadataOffset: MetadataOffset,
  { awaitLeadersOf, changedBroker }: PropagationOptions = {},
): Promise<void> {
  const wait = call.within(PROPAGATION_WAIT_MS)
  const topics = awaitLeadersOf === undefined ? [] : [awaitLeadersOf]
  const isVisibleAt = async (broker: BrokerView): Promise<boolean> => {
    const timeoutMs = Math.min(wait.remainingMs, call.context.settings.requestTimeoutMs)
    const response = await wait.send(clusterMetadata, { topics }, toBroker(broker, timeoutMs))
    if (response.metadataOffset < metadataOffset) return false
    if (awaitLeadersOf === undefined) return true
    const topic = response.topics.find(({ name }) => name === awaitLeadersOf)
    // Permission to create a topic does not imply permission to describe it.
    if (topic?.error?.code === ERRORS.TOPIC_AUTHORIZATION_FAILED.code) return true
    return topic?.error === null && topic.partitions.every(({ leader }) => leader !== null)
  }
  await wait.pollUntilTrue(async () => {
    const { brokers } = await fetchMetadata(wait, [])
    const alive = brokers.filter(
      ({ brokerId, fenced, isStandby }) => !fenced && (!isStandby || String(brokerId) === changedBroker),
    )
    await Promise.all(alive.map((broker) => wait.pollUntilTrue(() => isVisibleAt(broker))))
    return true
  })
}
