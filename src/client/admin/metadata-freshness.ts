// A broker that has no contact with an active controller names none in its metadata. That metadata is stale: no broker has been
// fenced and no leader elected in it since. The broker may just be cut off, so the others are asked before a result is marked.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { clusterMetadata } from '../../protocol/cluster-metadata.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'

/** A dead machine refuses no connection, and must not hold up the result. */
const PROBE_TIMEOUT_MS = 2_000

export interface MaybeStale {
  /**
   * Present only while no broker that answers is in contact with an active controller. Brokers, leaders and in-sync replicas
   * are then as last known, and writes have stopped wherever they need a broker that is down.
   */
  readonly isStale?: true
}

interface Freshness {
  /** null: the metadata is stale. */
  readonly controllerId: NodeId | null
  /** The brokers that answered, by id. Only asked for, and only complete, while the metadata is stale. */
  readonly reachableBrokers: readonly NodeId[]
}

export function staleMark({ controllerId }: Pick<Freshness, 'controllerId'>): MaybeStale {
  return controllerId === null ? { isStale: true } : {}
}

/** Metadata from a broker that is in contact with the active controller, if there is one. @param topics null: all. */
export function freshestMetadata(
  context: ClientContext,
  topics: readonly string[] | null,
  deadlineMs: number,
): Promise<ResponseOf<typeof clusterMetadata> & Freshness> {
  return readFreshest(context, () => context.calls.metadata(topics, deadlineMs), deadlineMs)
}

/** Reads metadata; once more if it was stale and another broker has current metadata. */
export async function readFreshest<T extends Pick<Freshness, 'controllerId'>>(
  context: ClientContext,
  read: () => Promise<T>,
  deadlineMs: number,
): Promise<T & Freshness> {
  const first = await read()
  if (first.controllerId !== null) return { ...first, reachableBrokers: [] }
  const freshness = await probeBrokers(context, deadlineMs)
  return { ...(freshness.controllerId === null ? first : await read()), ...freshness }
}

async function probeBrokers(context: ClientContext, deadlineMs: number): Promise<Freshness> {
  const { calls, connections, environment } = context
  // Half of the time is left for the rest of the call.
  const leftMs = deadlineMs - environment.clock.monotonicMs()
  const timeoutMs = Math.max(1, Math.ceil(Math.min(PROBE_TIMEOUT_MS, leftMs / 2)))
  const reachable: NodeId[] = []
  let controllerId: NodeId | null = null
  const probe = async (broker: BrokerView): Promise<void> => {
    const connection = await connections.dial(broker)
    const { body } = await connection.request(clusterMetadata, { topics: [] }, { timeoutMs })
    reachable.push(broker.brokerId)
    if (body.controllerId === null) throw new Error('The metadata of this broker is stale too.')
    // From now on the client refuses older metadata.
    calls.view.told(body.metadataOffset)
    controllerId = body.controllerId
  }
  const unfenced = calls.view.brokers().filter(({ fenced }) => !fenced)
  await settledWithin(environment.clock, [Promise.any(unfenced.map(probe))], timeoutMs)
  return { controllerId, reachableBrokers: reachable.toSorted((a, b) => a - b) }
}
