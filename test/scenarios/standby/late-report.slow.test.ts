import { expect, it } from 'vitest'
import { Regions } from './regions.ts'

it('SBY-08: a heartbeat waits on the link -> the controller counts that time into the age of the point', async () => {
  const regions = await Regions.start({ ordinary: 1 })
  const { virtual, standbyId } = regions
  const near = regions.clientOf(1)
  await regions.freezePoint()
  const [from, to] = [standbyId, 1].map((id) => regions.stage.node(id).name)
  virtual.network.setLink(from!, to!, { latency: { minMs: 700, meanMs: 701 } })
  for (let i = 1; i <= 10; i++) {
    const askAtMs = virtual.kernel.nowMs + 300
    await virtual.until(() => virtual.kernel.nowMs >= askAtMs)
    const askedAtMs = virtual.kernel.nowMs
    const { pointAgeMs } = await regions.status(near)
    const pointAtMs = virtual.kernel.nowMs - regions.report()!.pointAgeMs!
    expect(pointAgeMs).not.toBeNull()
    expect(askedAtMs - pointAgeMs!).toBeLessThanOrEqual(pointAtMs + 1)
  }
})
