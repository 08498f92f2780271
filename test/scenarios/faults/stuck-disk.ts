import { expect } from 'vitest'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { isActiveController, startStage } from '../../support/stage.ts'

export async function checkTakeover(seed: number): Promise<void> {
  const stage = await startStage({ seed, nodes: 3 })
  const { nodes } = stage
  await stage.pass(500)
  const old = nodes.find(isActiveController)!
  const others = nodes.filter((node) => node !== old)
  old.disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 1_000_000 }
  // Only a write shows the stuck disk. Two of three have it at once, so it is committed all the same.
  const client = stage.newClient()
  const create = (name: string) => client.admin.createTopic({ name, partitions: 1, replicationFactor: 1 })
  const startMs = stage.nowMs
  const first = create('first').catch(() => {})
  await stage.until(() => others.some(isActiveController))
  expect(stage.nowMs - startMs).toBeLessThan(10_000)
  await stage.done(first, 60_000)
  await stage.until(() => !isActiveController(old))
  await stage.done(create('second'), 60_000)
  expect(others.some(isActiveController)).toBe(true)
  old.disk.faults = HEALTHY_DISK
}
