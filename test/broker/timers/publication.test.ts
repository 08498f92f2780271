// The safety rules of timers and schedules: a due record is published once, and never early.

import { describe, expect, it, vi } from 'vitest'
import { servicesOf } from '../../support/stage.ts'
import { WiredTimers } from './wired-timers.ts'

/** Restarts the broker in the middle of its next publication: it has written to the timer topic, but not yet to the target. */
async function crashBeforeTargetWrite({ stage, leader }: WiredTimers): Promise<void> {
  const produce = vi.spyOn(servicesOf(leader).peers, 'produce').mockReturnValue(new Promise(() => {}))
  await stage.until(() => produce.mock.calls.length > 0)
  leader.kill()
  leader.start()
  await stage.untilAllReady()
}

describe('the broker crashes before it writes a due record to its target', () => {
  it('Q-26: of a timer -> the timer survives, and is published once', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 'a', delay: '1s' })
    await crashBeforeTargetWrite(wired)
    await wired.stage.pass(3_000)
    expect([await wired.values(), await wired.pending()]).toEqual([['a'], {}])
  })

  it('JOB-06: of a schedule -> the schedule does not move on without that run', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const nextRunMs = async (): Promise<number> =>
      (await wired.stage.done(wired.admin.timers.list({ timerId: 's' }))).timers[0]!.dueMs
    await wired.send({ id: 's', every: '10s' })
    const firstMs = await nextRunMs()
    await crashBeforeTargetWrite(wired)
    await wired.stage.pass(3_000)
    expect([await wired.values(), await nextRunMs()]).toEqual([['s'], firstMs + 10_000])
  })
})

it("Q-26: the leader's clock jumps past the due time -> the timer waits for the controllers' clocks", async () => {
  const wired = await new WiredTimers().start()
  await wired.send({ id: 'a', delay: '2s' })
  wired.jumpClocks(30_000, [wired.leader])
  await wired.stage.pass(1_900)
  expect(await wired.values()).toEqual([])
  wired.jumpClocks(-30_000, [wired.leader])
  // A timer may be late: the broker takes a while to trust its clock again.
  await wired.stage.pass(12_000)
  expect(await wired.values()).toEqual(['a'])
})
