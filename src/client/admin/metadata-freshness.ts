// A broker without contact to an active controller reports no controller id, and its metadata is stale: it reflects no later
// fencing or elections. That broker may just be partitioned, so the others are probed before a result is marked as stale.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { NodeId } from '../../model/ids.ts'
import { clusterMetadata } from '../../protocol/cluster-metadata.ts'
import type { ClientContext } from '../cluster/client-context.ts'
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
  context: ClientContext,
  topics: readonly string[] | null,
  deadlineMs: number,
): Promise<MetadataResponse & MetadataFreshness> {
  return readWithFreshMetadata(context, () => context.calls.metadata(topics, deadlineMs), deadlineMs)
}

/** Reads metadata, and reads it again if it was stale and another broker's is current. */
export async function readWithFreshMetadata<T extends Pick<MetadataFreshness, 'controllerId'>>(
  context: ClientContext,
  read: () => Promise<T>,
  deadlineMs: number,
): Promise<T & MetadataFreshness> {
  const first = await read()
  if (first.controllerId !== null) return { ...first, reachableBrokers: [] }
  const freshness = await probeBrokers(context, deadlineMs)
  return { ...(freshness.controllerId === null ? first : await read()), ...freshness }
}

async function probeBrokers(context: ClientContext, deadlineMs: number): Promise<MetadataFreshness> {
  const { calls, environment } = context
  // Leave at least half of the remaining time for the rest of the call.
  const remainingMs = deadlineMs - environment.clock.monotonicMs()
  const timeoutMs = Math.max(1, Math.ceil(Math.min(BROKER_METADATA_TIMEOUT_MS, remainingMs / 2)))
  const reachable: NodeId[] = []
  let controllerId: NodeId | null = null
  const probe = async (broker: BrokerView): Promise<void> => {
    const connection = await calls.dial(broker)
    const { body } = await calls.query(connection, clusterMetadata, { topics: [] }, { timeoutMs })
    reachable.push(broker.brokerId)
    if (body.controllerId === null) throw new Error('The metadata of this broker is stale too.')
    calls.view.observeMetadataOffset(body.metadataOffset)
    controllerId = body.controllerId
  }
  const unfenced = calls.view.brokers().filter(({ fenced }) => !fenced)
  await calls.abort.step(() =>
    settledWithin(environment.clock, [Promise.any(unfenced.map(probe))], timeoutMs),
  )
  return { controllerId, reachableBrokers: reachable.toSorted((a, b) => a - b) }
}
