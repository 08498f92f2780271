// The safety rules of timers and schedules: a due record is published once, and never early.
import { describe, expect, it, vi } from 'vitest'
import { servicesOf, TimerStage } from './timer-stage.ts'

/** Restarts the broker in the middle of its next publication: it has written to the timer topic, but not yet to the target. */
async function crashBeforeTargetWrite({ virtual, leader }: TimerStage): Promise<void> {
  const produce = vi.spyOn(servicesOf(leader).peers, 'produce').mockReturnValue(new Promise(() => {}))
  await virtual.until(() => produce.mock.calls.length > 0)
  leader.kill()
  leader.start()
  await virtual.untilAllReady()
}

describe('the broker crashes before it writes a due record to its target', () => {
  it('Q-26: of a timer -> the timer survives, and is published once', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 'a', delay: '1s' })
    await crashBeforeTargetWrite(stage)
    await stage.virtual.pass(3_000)
    expect([await stage.values(), await stage.pending()]).toEqual([['a'], {}])
  })

  it('JOB-06: of a schedule -> the schedule does not move on without that run', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    const nextRunMs = async (): Promise<number> =>
      (await stage.virtual.done(stage.admin.timers.list({ timerId: 's' }))).timers[0]!.dueMs
    await stage.send({ id: 's', every: '10s' })
    const firstMs = await nextRunMs()
    await crashBeforeTargetWrite(stage)
    await stage.virtual.pass(3_000)
    expect([await stage.values(), await nextRunMs()]).toEqual([['s'], firstMs + 10_000])
  })
})

it("Q-26: the leader's clock jumps past the due time -> the timer waits for the controllers' clocks", async () => {
  const stage = await new TimerStage().start()
  await stage.send({ id: 'a', delay: '2s' })
  stage.jumpClocks(30_000, [stage.leader])
  await stage.virtual.pass(1_900)
  expect(await stage.values()).toEqual([])
  stage.jumpClocks(-30_000, [stage.leader])
  // A timer may be late: the broker takes a while to trust its clock again.
  await stage.virtual.pass(12_000)
  expect(await stage.values()).toEqual(['a'])
})
