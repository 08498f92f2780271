import { expect } from 'vitest'
import { VirtualCluster } from '../virtual-cluster.ts'
import { VirtualTopic } from '../virtual-topic.ts'

export async function checkProbe(
  { isNewDisk, isKilled }: { isNewDisk: boolean; isKilled: boolean },
  status: number,
): Promise<void> {
  const virtual = new VirtualCluster({ seed: 1, nodes: 3, voters: 1 })
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  await VirtualTopic.create(virtual, { name: 't', configs: { 'min.insync.replicas': '1' } })
  const { admin } = virtual.cluster.client().client
  await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  await virtual.pass(1_000)
  const [eligible, probed] = [virtual.cluster.node(2), virtual.cluster.node(3)]
  const probe = async () => {
    const handler = virtual.network.httpHandlerAt({ host: probed.name, port: 1 })!
    return (await handler({ method: 'GET', path: '/readyz/in-sync' }))?.status
  }
  const stop = async (node: typeof probed) => {
    node.stop()
    await virtual.until(() => node.currentIncarnation === null)
  }
  const startAndProbe = async () => {
    probed.start()
    await virtual.until(() => probed.isReady)
    return probe()
  }
  await stop(probed)
  await stop(eligible)
  await virtual.until(() => virtual.cluster.node(1).server!.broker!.image.brokers.get(2)!.fenced)
  if (isNewDisk) probed.wipeDisk()
  expect(await startAndProbe()).toBe(status)

  if (isKilled) probed.kill()
  else await stop(probed)
  expect(await startAndProbe()).toBe(status)

  eligible.start()
  await virtual.until(() => !probed.server!.directory.isNewDisk)
  expect(await probe()).toBe(200)
}
