import { describe, expect, it } from 'vitest'
import { StandingWindow } from '../../../src/broker/following/pushed-responses.ts'
import { PushPacing } from '../../../src/core/replication/fetch-session.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

function standing() {
  const clock = new ManualClock()
  const timeouts: number[] = []
  const window = new StandingWindow(clock, () => timeouts.push(clock.monotonicMs()))
  const fetch = {}
  window.begin(fetch, 8_000, 100)
  return { clock, window, fetch, timeouts }
}

describe('a standing window at the follower', () => {
  it('its time is over -> a fetch is due, which was held since the first response was applied', () => {
    const { clock, window, fetch, timeouts } = standing()
    clock.advance(3)
    window.onApplied(fetch)
    clock.advance(97)
    expect([timeouts, window.isStanding, window.onFetch(100), window.onFetch(200)]).toEqual([
      [100],
      false,
      97,
      0,
    ])
  })

  it('an eighth of its bytes has arrived -> it ends, and its timer with it', () => {
    const { clock, window, fetch, timeouts } = standing()
    window.onReceived(fetch, 999)
    expect(window.isStanding).toBe(true)
    window.onReceived(fetch, 1)
    clock.advance(100)
    expect([window.isStanding, timeouts]).toEqual([false, []])
  })

  it("the pushes and the end of an earlier fetch's window -> leave it standing", () => {
    const { window } = standing()
    window.onReceived({}, 8_000)
    expect([window.end({}), window.isStanding]).toEqual([false, true])
  })
})

describe('whether a leader lets a window stand', () => {
  it.each([
    { cycleMs: 3, heldMs: 0, recordsApartMs: 5, stands: true },
    { cycleMs: 3, heldMs: 97, recordsApartMs: 5, stands: true },
    { cycleMs: 3, heldMs: 0, recordsApartMs: 26, stands: false },
    { cycleMs: 26, heldMs: 0, recordsApartMs: 5, stands: false },
  ])('%o', ({ cycleMs, heldMs, recordsApartMs, stands }) => {
    const pacing = new PushPacing()
    let nowMs = 0
    for (let i = 0; i < 5; i++) {
      pacing.onRequest(0, nowMs, heldMs)
      pacing.onResponse(nowMs)
      nowMs += cycleMs + heldMs
    }
    pacing.onRecords(nowMs - recordsApartMs)
    pacing.onRecords(nowMs)
    expect([pacing.isUseful, pacing.savesRequests(100, nowMs)]).toEqual([true, stands])
  })
})
