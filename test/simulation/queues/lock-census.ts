// Counts the locks of a group in the whole cluster. Those of a leader whose successor has loaded the partition are void.
import type { NodeId } from '../../../src/model/ids.ts'
import type { RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { Job } from './delivery-ledger.ts'

export class LockCensus {
  readonly #newestLoads = new Map<string, { readonly stateEpoch: number; readonly nodeId: NodeId }>()

  observe(changed: readonly RunningNodeView[]): void {
    for (const { name, stateEpoch, nodeId } of loadedAt(changed))
      if (stateEpoch > (this.#newestLoads.get(name)?.stateEpoch ?? -1))
        this.#newestLoads.set(name, { stateEpoch, nodeId })
  }

  isSuperseded({ group, topic, partition }: Job, nodeId: NodeId): boolean {
    return this.#newestLoads.get(`${group} ${topic} ${partition}`)?.nodeId !== nodeId
  }

  count(group: string, nodes: readonly RunningNodeView[]): number {
    return loadedAt(nodes)
      .filter(
        ({ groupId, name, stateEpoch }) =>
          groupId === group && stateEpoch === this.#newestLoads.get(name)?.stateEpoch,
      )
      .reduce((sum, { status }) => sum + status.acquiredCount, 0)
  }
}

function loadedAt(nodes: readonly RunningNodeView[]) {
  return nodes.flatMap(({ id, server: { broker } }) =>
    Array.from(
      broker?.shares.loadedPartitions() ?? [],
      ({ groupId, topicId, partition, stateEpoch, status }) => ({
        nodeId: id,
        name: `${groupId} ${broker!.image.topics.get(topicId)?.name} ${partition}`,
        groupId,
        stateEpoch,
        status,
      }),
    ),
  )
}
