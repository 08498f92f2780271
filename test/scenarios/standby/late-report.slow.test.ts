import { expect, it } from 'vitest'
import { clientOf, firstStandby, freezePoint, standbyReport, standbyStatus, startRegions } from './regions.ts'

it('SBY-08: a heartbeat waits on the link -> the controller counts that time into the age of the point', async () => {
  const stage = await startRegions({ ordinary: 1 })
  const standbyId = firstStandby(stage)
  const near = clientOf(stage, 1)
  await freezePoint(stage)
  const [from, to] = [standbyId, 1].map((id) => stage.node(id).name)
  stage.network.setLink(from!, to!, { latency: { minMs: 700, meanMs: 701 } })
  for (let i = 1; i <= 10; i++) {
    const askAtMs = stage.nowMs + 300
    await stage.until(() => stage.nowMs >= askAtMs)
    const askedAtMs = stage.nowMs
    const { pointAgeMs } = await standbyStatus(stage, near)
    const pointAtMs = stage.nowMs - standbyReport(stage)!.pointAgeMs!
    expect(pointAgeMs).not.toBeNull()
    expect(askedAtMs - pointAgeMs!).toBeLessThanOrEqual(pointAtMs + 1)
  }
})
