// A broker without contact to an active controller reports no controller id, and its metadata is stale: it reflects no later
// fencing or elections. That broker may just be partitioned, so the others are probed before a result is marked as stale.
import { settledWithin } from '../../base/async/settled-within.ts'
import { clusterMetadata } from '../../formats/protocol/cluster-metadata.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Call, fetchMetadata, toBroker } from '../cluster/call.ts'
import type { BrokerView, MetadataResponse } from '../cluster/cluster-view.ts'

/** The timeout for probing brokers for fresher metadata; connecting to a dead host would hang. */
const BROKER_METADATA_TIMEOUT_MS = 2_000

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
    call.view.observeMetadataOffset(body.metadataOffset)
    controllerId = body.controllerId
  }
  const unfenced = call.view.brokers().filter(({ fenced }) => !fenced)
  await call.abort.step(() => settledWithin(environment.clock, [Promise.any(unfenced.map(probe))], timeoutMs))
  return { controllerId, reachableBrokers: reachable.toSorted((a, b) => a - b) }
}
