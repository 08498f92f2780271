import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  CLOCK_AHEAD_OF_RECORDS_MAX_MS,
  CLOCK_JUMP_THRESHOLD_MS,
  CLOCK_SKEW_MAX_MS,
  majorityAgreesWithClock,
  type VoterWallClockReply,
  WallClockValidator,
} from '../../../src/core/log/wall-clock-validator.ts'

const T0 = Date.UTC(2026, 0, 1)
const DAY_MS = 86_400_000

describe('clock trust', () => {
  it('records are about as new as the clock -> believed', () => {
    const trust = new WallClockValidator()
    expect(trust.check({ wallMs: T0, monotonicMs: 0, newestRecordMs: T0 - 5_000 })).toBeNull()
    expect(trust.check({ wallMs: T0 + 60_000, monotonicMs: 60_000, newestRecordMs: T0 })).toBeNull()
  })

  it('STO-25: a start in 2100 -> in doubt until a record is that new', () => {
    const trust = new WallClockValidator()
    const wallMs = Date.UTC(2100, 0, 1)
    expect(trust.check({ wallMs, monotonicMs: 0, newestRecordMs: T0 })).toBe('no record is that new')
    expect(trust.check({ wallMs: wallMs + 1, monotonicMs: 1, newestRecordMs: wallMs })).toBeNull()
  })

  it('a broker that was off for less than the bound -> believed; for longer -> in doubt', () => {
    const offFor = (ms: number) =>
      new WallClockValidator().check({ wallMs: T0 + ms, monotonicMs: 0, newestRecordMs: T0 })
    expect(offFor(CLOCK_AHEAD_OF_RECORDS_MAX_MS)).toBeNull()
    expect(offFor(CLOCK_AHEAD_OF_RECORDS_MAX_MS + 1)).toBe('no record is that new')
  })

  it.each([
    ['forward', 20 * DAY_MS],
    ['back', -20 * DAY_MS],
  ])(
    'STO-25: the clock jumps %s by 20 days while it runs -> in doubt until a record confirms it',
    (_, jumpMs) => {
      const trust = new WallClockValidator()
      expect(trust.check({ wallMs: T0, monotonicMs: 0, newestRecordMs: T0 })).toBeNull()
      const at = (ms: number, newestRecordMs: number) =>
        trust.check({ wallMs: T0 + jumpMs + ms, monotonicMs: ms, newestRecordMs })
      expect(at(1_000, T0)).toBe('it jumped')
      expect(at(2_000, T0)).toBe('it jumped')
      expect(at(3_000, T0 + jumpMs)).toBeNull()
      expect(at(4_000, T0 + jumpMs)).toBeNull()
    },
  )

  it('STO-39: small steps back and forth -> believed', () => {
    const trust = new WallClockValidator()
    const newestRecordMs = T0 - DAY_MS
    trust.check({ wallMs: T0, monotonicMs: 0, newestRecordMs })
    expect(trust.check({ wallMs: T0 - CLOCK_JUMP_THRESHOLD_MS, monotonicMs: 0, newestRecordMs })).toBeNull()
    expect(trust.check({ wallMs: T0, monotonicMs: 10, newestRecordMs })).toBeNull()
  })

  it('no record at all -> in doubt, and there is nothing to delete', () => {
    expect(new WallClockValidator().check({ wallMs: T0, monotonicMs: 0, newestRecordMs: -1 })).not.toBeNull()
  })
})

const HOUR_MS = 3_600_000
const NOW = { wallMs: T0, monotonicMs: 1_000_000, newestRecordMs: T0 - 5_000 }
const [ANOTHER, TOO_FEW] = ['controllers show another time', 'too few controllers tell the time']

/** How far the clock of each voter is ahead of this broker's; 'silent': no response. */
function votersOf(aheads: readonly (number | 'silent')[], tookMs = 2): VoterWallClockReply[] {
  const respondedAtMs = NOW.monotonicMs - 500
  return aheads.map((ahead, i) => ({
    nodeId: i + 1,
    response:
      ahead === 'silent'
        ? null
        : {
            wallMs: T0 - 500 + ahead,
            requestedAtMs: respondedAtMs - tookMs,
            respondedAtMs,
          },
  }))
}

describe('clock trust: the voters of the quorum', () => {
  it.each([
    ['alone: its own clock, which shows what it shows', [0], null],
    ['all show the same', [0, 0, 0], null],
    [
      'STO-25: the broker is an hour behind two of three, which may be the active one',
      [0, HOUR_MS, HOUR_MS],
      ANOTHER,
    ],
    ['STO-25: the broker is an hour ahead', [0, -HOUR_MS, -HOUR_MS], ANOTHER],
    ['one of three is wrong', [0, HOUR_MS, 30_000], null],
    ['one of three is gone', [0, 'silent', 0], null],
    ['two of three are gone', [0, 'silent', 'silent'], TOO_FEW],
    ['all are gone', ['silent', 'silent', 'silent'], TOO_FEW],
    ['two voters that differ: one of them is no majority', [0, HOUR_MS], ANOTHER],
    ['two voters, one gone', [0, 'silent'], TOO_FEW],
  ] as const)('%s', (_, aheads, doubt) => {
    expect(new WallClockValidator().check(NOW, votersOf(aheads))).toBe(doubt)
  })

  it('within a minute -> agrees; an exchange that took long proves less', () => {
    const agrees = (aheadMs: number, tookMs: number) =>
      majorityAgreesWithClock(NOW, votersOf([aheadMs], tookMs))
    expect([agrees(CLOCK_SKEW_MAX_MS, 0), agrees(-CLOCK_SKEW_MAX_MS, 0)]).toEqual([true, true])
    expect([agrees(CLOCK_SKEW_MAX_MS + 1, 0), agrees(-CLOCK_SKEW_MAX_MS - 1, 0)]).toEqual([false, false])
    // The clock was read at any time between question and response, so by now it may show 10 s more.
    expect([agrees(CLOCK_SKEW_MAX_MS - 10_000, 10_000), agrees(CLOCK_SKEW_MAX_MS - 9_999, 10_000)]).toEqual([
      true,
      false,
    ])
    expect(agrees(0, CLOCK_SKEW_MAX_MS + 1)).toBe(false)
    expect(new WallClockValidator().check(NOW, votersOf([0], CLOCK_SKEW_MAX_MS + 1))).toBe(TOO_FEW)
  })

  it('the clock becomes wrong and is set right -> believed again by itself, also without new records', () => {
    const trust = new WallClockValidator()
    const newestRecordMs = T0 - DAY_MS
    const at = (aheadMs: number, monotonicMs: number, isSilent = false) => {
      const wallMs = T0 + monotonicMs
      const response: VoterWallClockReply['response'] = isSilent
        ? null
        : { wallMs, requestedAtMs: monotonicMs, respondedAtMs: monotonicMs }
      const voters = [1, 2, 3].map((nodeId) => ({ nodeId, response }))
      return trust.check({ wallMs: wallMs + aheadMs, monotonicMs, newestRecordMs }, voters)
    }
    expect(at(0, 0)).toBeNull()
    expect(at(HOUR_MS, 1_000)).toBe(ANOTHER)
    expect(at(HOUR_MS, 2_000, true)).toBe(TOO_FEW)
    expect(at(0, 3_000)).toBeNull()
    expect(at(0, 4_000)).toBeNull()
  })

  it('all jump together, as on one machine -> in doubt until a record confirms it', () => {
    const trust = new WallClockValidator()
    const at = (wallMs: number, monotonicMs: number, newestRecordMs: number) => {
      const response: VoterWallClockReply['response'] = {
        wallMs,
        requestedAtMs: monotonicMs,
        respondedAtMs: monotonicMs,
      }
      const voters = [1, 2, 3].map((nodeId) => ({ nodeId, response }))
      return trust.check({ wallMs, monotonicMs, newestRecordMs }, voters)
    }
    expect(at(T0, 0, T0)).toBeNull()
    expect(at(T0 + 20 * DAY_MS, 1_000, T0)).toBe('it jumped')
    expect(at(T0 + 20 * DAY_MS, 2_000, T0 + 20 * DAY_MS)).toBeNull()
  })

  it('all machines start in 2100 -> the controllers agree, and the records do not', () => {
    const wallMs = Date.UTC(2100, 0, 1)
    const response: VoterWallClockReply['response'] = { wallMs, requestedAtMs: 0, respondedAtMs: 0 }
    const voters = [1, 2, 3].map((nodeId) => ({ nodeId, response }))
    expect(new WallClockValidator().check({ wallMs, monotonicMs: 0, newestRecordMs: T0 }, voters)).toBe(
      'no record is that new',
    )
  })

  it('STO-25: any clocks and answers -> confirmed only when a majority really shows about the same time', () => {
    const voter = fc.record({
      aheadMs: fc.integer({ min: -3 * CLOCK_SKEW_MAX_MS, max: 3 * CLOCK_SKEW_MAX_MS }),
      tookMs: fc.nat(2 * CLOCK_SKEW_MAX_MS),
      /** When in the exchange its clock was read. */
      readAt: fc.double({ min: 0, max: 1, noNaN: true }),
      isSilent: fc.boolean(),
    })
    fc.assert(
      fc.property(fc.array(voter, { minLength: 1, maxLength: 9 }), (drawn) => {
        const respondedAtMs = NOW.monotonicMs - 100
        const voters = drawn.map(({ aheadMs, tookMs, readAt, isSilent }, i): VoterWallClockReply => {
          const readMs = respondedAtMs - Math.floor(tookMs * readAt)
          const wallMs = T0 + aheadMs - (NOW.monotonicMs - readMs)
          const response: VoterWallClockReply['response'] = {
            wallMs,
            requestedAtMs: respondedAtMs - tookMs,
            respondedAtMs: respondedAtMs,
          }
          return { nodeId: i + 1, response: isSilent ? null : response }
        })
        const near = drawn.filter(
          ({ aheadMs, isSilent }) => !isSilent && Math.abs(aheadMs) <= CLOCK_SKEW_MAX_MS,
        )
        if (majorityAgreesWithClock(NOW, voters)) expect(2 * near.length).toBeGreaterThan(drawn.length)
      }),
    )
  })
})
