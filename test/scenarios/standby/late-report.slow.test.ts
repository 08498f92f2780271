import { expect, it } from 'vitest'
import { Regions } from './regions.ts'

it('SBY-08: a heartbeat waits on the link -> the controller counts that time into the age of the point', async () => {
  const regions = await Regions.start({ ordinary: 1 })
  const { stage, standbyId } = regions
  const near = regions.clientOf(1)
  await regions.freezePoint()
  const [from, to] = [standbyId, 1].map((id) => regions.stage.node(id).name)
  stage.network.setLink(from!, to!, { latency: { minMs: 700, meanMs: 701 } })
  for (let i = 1; i <= 10; i++) {
    const askAtMs = stage.nowMs + 300
    await stage.until(() => stage.nowMs >= askAtMs)
    const askedAtMs = stage.nowMs
    const { pointAgeMs } = await regions.status(near)
    const pointAtMs = stage.nowMs - regions.report()!.pointAgeMs!
    expect(pointAgeMs).not.toBeNull()
    expect(askedAtMs - pointAgeMs!).toBeLessThanOrEqual(pointAtMs + 1)
  }
})
