// Tells whether a simulated cluster is healthy. It inspects the nodes directly, so the check sends no requests.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'

export interface ExpectedHealth {
  /** The nodes that need not be ready, or in sync. */
  readonly excused: readonly NodeId[]
  readonly topics: readonly { readonly name: string }[]
}

/** null if there is no active controller. */
export function activeControllerImage(cluster: SimulatedCluster): ClusterImage | null {
  const active = cluster.runningNodes().find(({ server }) => server.controller?.isActive === true)
  return active?.server.controller?.image ?? null
}

/** null if all nodes are ready, all ISRs are full and no reassignment is in progress. */
export function unhealthyReason(
  cluster: SimulatedCluster,
  { excused, topics }: ExpectedHealth = { excused: [], topics: [] },
): string | null {
  for (const node of cluster.nodes) {
    if (!excused.includes(node.id) && !node.isReady)
      return `${node.name} is ${node.currentIncarnation === null ? 'down' : 'not ready'}`
  }
  const image = activeControllerImage(cluster)
  if (image === null) return 'there is no active controller'
  for (const { name } of topics) if (!image.topicIds.has(name)) return `topic ${name} is not there yet`
  for (const { name, partitions } of image.topics.values()) {
    for (const { partition, leader, isr, elr, replicas, observers, reassignment } of partitions) {
      const expected = replicas.filter((id) => !excused.includes(id) && !observers.includes(id))
      if (leader === null)
        return `${name}/${partition} has no leader (ISR ${isr.join(',')}, ELR ${elr.join(',')})`
      if (reassignment !== null)
        return `${name}/${partition} still moves to ${reassignment.target.join(',')} (ISR ${isr.join(',')})`
      if (!expected.every((id) => isr.includes(id)))
        return `${name}/${partition} has the ISR ${isr.join(',')} of ${replicas.join(',')}`
    }
  }
  return null
}
