import { type ClusterImage, isBrokerActive } from '../../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../../model/ids.ts'

/** Cluster-wide tasks run on the active broker with the lowest id. With stale metadata, two brokers can believe to be it. */
export function isChoreBroker({ brokers }: ClusterImage, nodeId: NodeId): boolean {
  if (!isBrokerActive(brokers.get(nodeId))) return false
  return ![...brokers.values()].some((broker) => broker.brokerId < nodeId && isBrokerActive(broker))
}
