import { expect } from 'vitest'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { VirtualCluster } from '../virtual-cluster.ts'

const isActive = ({ server }: SimulatedNode): boolean => server?.controller?.isActive === true

export async function checkTakeover(seed: number): Promise<void> {
  const virtual = new VirtualCluster({ seed, nodes: 3 })
  const { nodes } = virtual.cluster
  for (const node of nodes) node.start()
  await virtual.untilAllReady()
  await virtual.pass(500)
  const old = nodes.find(isActive)!
  const others = nodes.filter((node) => node !== old)
  old.disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 1_000_000 }
  // Only a write shows the stuck disk. Two of three have it at once, so it is committed all the same.
  const { client } = virtual.cluster.client()
  const create = (name: string) => client.admin.createTopic({ name, partitions: 1, replicationFactor: 1 })
  const startMs = virtual.kernel.nowMs
  const first = create('first').catch(() => {})
  await virtual.until(() => others.some(isActive))
  expect(virtual.kernel.nowMs - startMs).toBeLessThan(10_000)
  await virtual.done(first, 60_000)
  await virtual.until(() => !isActive(old))
  await virtual.done(create('second'), 60_000)
  expect(others.some(isActive)).toBe(true)
  old.disk.faults = HEALTHY_DISK
}
