import { expect } from 'vitest'
import { startStage } from '../../support/stage.ts'

export async function checkProbe(
  { isNewDisk, isKilled }: { isNewDisk: boolean; isKilled: boolean },
  status: number,
): Promise<void> {
  const stage = await startStage({ seed: 1, nodes: 3, voters: 1 })
  await stage.createTopic({ name: 't', configs: { 'min.insync.replicas': '1' } })
  const { admin } = stage.newClient()
  await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  await stage.pass(1_000)
  const [eligible, probed] = [stage.node(2), stage.node(3)]
  const probe = async () => {
    const handler = stage.network.httpHandlerAt({ host: probed.name, port: 1 })!
    return (await handler({ method: 'GET', path: '/readyz/in-sync' }))?.status
  }
  const stop = async (node: typeof probed) => {
    node.stop()
    await stage.until(() => node.currentIncarnation === null)
  }
  const startAndProbe = async () => {
    probed.start()
    await stage.until(() => probed.isReady)
    return probe()
  }
  await stop(probed)
  await stop(eligible)
  await stage.until(() => stage.node(1).server!.broker!.image.brokers.get(2)!.fenced)
  if (isNewDisk) probed.wipeDisk()
  expect(await startAndProbe()).toBe(status)

  if (isKilled) probed.kill()
  else await stop(probed)
  expect(await startAndProbe()).toBe(status)

  eligible.start()
  await stage.until(() => !probed.server!.directory.isNewDisk)
  expect(await probe()).toBe(200)
}
