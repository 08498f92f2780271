// At cluster startup, controllers are up before brokers register. A topic created in that window must neither get too low a
// replication factor nor fail permanently.
import type { NodeId } from '../../../model/ids.ts'
import type { ClusterImage } from '../cluster-image.ts'

/** How long after startup a controller expects more brokers to register. Loading many logs takes several seconds. */
export const BROKER_REGISTRATION_WAIT_MS = 30_000

export interface BrokersExpectedToRegister {
  readonly ids: readonly NodeId[]
  /** Whether the cluster is new, in which case brokers that have yet to register count toward the default replication factor. */
  readonly isNewCluster: boolean
}

export const NO_BROKERS_EXPECTED: BrokersExpectedToRegister = { ids: [], isNewCluster: false }

/**
 * The quorum voters that have never registered as brokers. A node's roles are unknown until it registers, so controller-only
 * nodes are included, which also gives dedicated brokers time to register.
 */
export function brokersExpectedToRegister(
  { voters, brokers }: ClusterImage,
  start: { readonly uptimeMs: number; readonly isNewCluster: boolean },
): BrokersExpectedToRegister {
  if (start.uptimeMs >= BROKER_REGISTRATION_WAIT_MS) return NO_BROKERS_EXPECTED
  const ids = voters.map(({ nodeId }) => nodeId).filter((nodeId) => !brokers.has(nodeId))
  return { ids, isNewCluster: start.isNewCluster }
}
