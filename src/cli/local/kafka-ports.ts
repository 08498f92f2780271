import type { LocalNode } from './cluster-file.ts'
import { freePorts } from './free-ports.ts'
import type { LocalCluster } from './local-cluster.ts'
import { isInUse } from './port-probe.ts'

/**
 * Assigns each stopped node the Kafka port for its next start.
 * @param first the first node's port; -1 disables the listeners; 0 keeps each node's port if it is free, or picks a free one
 */
export async function chooseKafkaPorts(cluster: LocalCluster, first: number): Promise<void> {
  const used = cluster.nodes.flatMap(({ port, kafkaPort }) => [port, kafkaPort])
  const spare = (await freePorts(used.length + cluster.nodes.length)).filter((port) => !used.includes(port))
  for (const [i, node] of cluster.nodes.entries()) {
    if (cluster.isRunning(node)) continue
    const { kafkaPort: kept } = node
    if (first !== 0) node.kafkaPort = first === -1 ? null : first + i
    else if (kept === null || cluster.nodes.some(({ port }) => port === kept) || (await isInUse(kept)))
      node.kafkaPort = spare[i]!
  }
}

export function kafkaAddressOf({ kafkaPort }: LocalNode): string | null {
  return kafkaPort === null ? null : `127.0.0.1:${kafkaPort}`
}
