import { describe, expect, it } from 'vitest'
import type { PeerProber } from '../../../src/broker/cluster/peer-prober.ts'
import { FollowerLivenessTracker } from '../../../src/broker/partition/follower-checks.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { testContext } from '../test-context.ts'

function contactsWith(fetchWaitMaxMs = 500) {
  const clock = new ManualClock()
  let silences = 0
  let sidelinings = 0
  const context = testContext({ environment: { clock }, settings: { replicaFetchWaitMaxMs: fetchWaitMaxMs } })
  const prober = { start: () => void silences++ } as PeerProber
  const contacts = new FollowerLivenessTracker(context, prober, () => sidelinings++)
  /** Time passes, and is looked at each half second. */
  const pass = (ms: number): void => {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) {
      clock.advance(500)
      contacts.tick()
    }
  }
  return { clock, contacts, pass, silences: () => silences, sidelinings: () => sidelinings }
}

describe('the contacts of a leader with its followers', () => {
  it('silence is counted from the last word, to the millisecond', () => {
    const { clock, contacts, pass } = contactsWith()
    expect(contacts.silentMs(2)).toBe(Number.POSITIVE_INFINITY)
    clock.advance(300)
    contacts.recordHeardFrom(2, { diskFull: false })
    pass(3_000)
    clock.advance(7)
    expect(contacts.silentMs(2)).toBe(3_007)
    contacts.recordHeardFrom(2, { diskFull: true })
    expect([contacts.silentMs(2), contacts.isDiskFull(2), contacts.isDiskFull(3)]).toEqual([0, true, false])
  })

  it('this process stood still -> messages sent meanwhile have yet to be read, so no follower was silent for that long', () => {
    const { clock, contacts } = contactsWith()
    contacts.recordHeardFrom(2, { diskFull: false })
    clock.advance(60_000)
    expect(contacts.silentMs(2)).toBe(1_000)
    contacts.tick()
    clock.advance(500)
    expect(contacts.silentMs(2)).toBe(1_500)
  })

  it('a follower says that it is sidelined -> announced once for each fault, and forgotten when it falls silent', () => {
    const { contacts, pass, sidelinings } = contactsWith()
    for (const diskFault of [undefined, 'slow', 'slow', 'stalled'] as const)
      contacts.recordHeardFrom(2, { diskFull: false, diskFault })
    expect([sidelinings(), contacts.diskFault(2)]).toEqual([2, 'stalled'])
    pass(2_500)
    expect(contacts.diskFault(2)).toBeUndefined()
  })

  it.each([
    [20, 2_000],
    [500, 2_000],
    [5_000, 15_000],
  ])('a fetch may park for %i ms -> gone after %i ms', (waitMs, goneMs) => {
    expect(contactsWith(waitMs).contacts.silenceUntilDownMs).toBe(goneMs)
  })

  it('records wait for a follower that has not asked for a while -> it is looked for', () => {
    const { contacts, pass, silences } = contactsWith()
    contacts.recordHeardFrom(2, { diskFull: false })
    pass(1_000)
    contacts.reportIfAnySilent([2])
    expect(silences()).toBe(0)
    pass(500)
    contacts.reportIfAnySilent([])
    expect(silences()).toBe(0)
    contacts.reportIfAnySilent([2])
    expect(silences()).toBe(1)
  })
})
