import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { cronTimes } from '../../../src/broker/timers/cron-times.ts'
import { ScheduleCalculator } from '../../../src/broker/timers/schedule-calculator.ts'
import { intervalTimes, planRun, planUpsert } from '../../../src/core/timers/schedules.ts'
import { findCronMistake } from '../../../src/model/timers.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

/** All times are in UTC, without their year. */
function runsOf(pattern: string, zone: string, start: string): string {
  const next = cronTimes(pattern, zone)
  const firstMs = next(Date.parse(`2024-${start}Z`))
  return [firstMs, next(firstMs)].map((ms) => new Date(ms).toISOString().slice(5, 16)).join(' ')
}

describe('the times of a pattern', () => {
  it.each([
    ['30 2 * * *', 'Europe/Prague', '03-30T12:00', '03-31T01:00 04-01T00:30'],
    ['30 2 * * *', 'Europe/Prague', '03-31T01:10', '04-01T00:30 04-02T00:30'],
    ['30 2 * * *', 'Europe/Prague', '10-26T12:00', '10-27T00:30 10-28T01:30'],
    ['30 2 * * *', 'Europe/Prague', '10-27T01:10', '10-28T01:30 10-29T01:30'],
    ['30 2,14 * * *', 'Europe/Prague', '03-31T00:00', '03-31T01:00 03-31T12:30'],
    ['30 2,14 * * *', 'Europe/Prague', '10-27T00:00', '10-27T00:30 10-27T13:30'],
    ['*/30 * * * *', 'Europe/Prague', '03-31T00:30', '03-31T01:00 03-31T01:30'],
    ['*/30 * * * *', 'Europe/Prague', '10-27T00:30', '10-27T01:00 10-27T01:30'],
    ['30 2 * * *', 'America/New_York', '03-10T00:00', '03-10T07:00 03-11T06:30'],
    ['30 1 * * *', 'America/New_York', '11-03T05:10', '11-03T05:30 11-04T06:30'],
    ['0 0 * * *', 'America/Santiago', '09-07T12:00', '09-08T04:00 09-09T03:00'],
    ['30 23 * * *', 'America/Santiago', '04-06T12:00', '04-07T02:30 04-08T03:30'],
    ['30 23 * * *', 'America/Nuuk', '03-30T00:00', '03-30T01:30 04-01T00:30'],
    ['15 2 * * *', 'Australia/Lord_Howe', '10-05T00:00', '10-05T15:30 10-06T15:15'],
    ['45 1 * * *', 'Australia/Lord_Howe', '04-06T00:00', '04-06T14:45 04-07T15:15'],
    ['45 1 * * *', 'Australia/Lord_Howe', '04-06T15:05', '04-07T15:15 04-08T15:15'],
  ])('JOB-09, Q-28: %s in %s after %s -> %s', (pattern, zone, start, expected) => {
    expect(runsOf(pattern, zone, start)).toBe(expected)
  })

  it.each([
    ['5/15 * * * *', '01-01T00:05 01-01T00:20'],
    ['0 0 9 * * SAT,7', '01-06T09:00 01-07T09:00'],
    ['0 0 3 * 5', '01-03T00:00 01-05T00:00'],
    ['0 0 L * *', '01-31T00:00 02-29T00:00'],
    ['0 0 * * MON#2', '01-08T00:00 02-12T00:00'],
    ['@daily', '01-02T00:00 01-03T00:00'],
  ])('%s -> %s', (pattern, expected) => {
    expect(runsOf(pattern, 'UTC', '01-01T00:00')).toBe(expected)
  })

  it('JOB-11: 29 February -> found eight years ahead; 30 February -> refused', () => {
    expect(cronTimes('0 0 29 2 *', 'UTC')(Date.UTC(2096, 2))).toBe(Date.UTC(2104, 1, 29))
    expect(() => cronTimes('0 0 30 2 *', 'UTC')(0)).toThrow('never matches')
  })

  it('JOB-13: slow calculations of several partitions -> one in each turn of the event loop', async () => {
    const turns: (() => void)[] = []
    const clock = new ManualClock()
    clock.afterPendingIo = (callback) => {
      turns.push(callback)
      return { cancel() {} }
    }
    const calculator = new ScheduleCalculator(clock)
    const schedule = { cron: null, timeZone: null, everyMs: 1_000, skipIfLateMs: null, principal: '' }
    const results = [0, 1, 2].map(() =>
      calculator.calculate(schedule, new Map(), () => {
        clock.advance(20)
        return { turn: turns.length }
      }),
    )
    for (const [turn, result] of results.entries()) {
      expect(await result).toEqual({ turn })
      turns[turn]?.()
    }
  })
})

describe.each([
  ['an interval', intervalTimes(10_000), 10_000],
  ['a pattern', cronTimes('*/10 * * * * *', 'UTC'), null],
])('the runs of %s of 10 s', (_, nextTime, everyMs) => {
  it.each([
    [10_000, null, 10_000, 0, 20_000],
    [20_000, null, 10_000, 1, 30_000],
    [55_000, null, 10_000, 4, 60_000],
    [12_000, 2_000, 10_000, 0, 20_000],
    [12_001, 2_000, null, 1, 20_000],
    [52_000, 2_000, 50_000, 4, 60_000],
    [55_000, 2_000, null, 5, 60_000],
  ])(
    'JOB-10: due at 10000, now %i, skipIfLate %s -> run %s, %i skipped, next %i',
    (nowMs, skipIfLateMs, runMs, skippedCount, dueMs) => {
      const plan = planRun(nextTime, { everyMs, skipIfLateMs }, { dueMs: 10_000, nowMs, countMax: 100 })
      expect(plan).toEqual({ runMs, skippedCount, next: { dueMs, doneUntilMs: nowMs } })
    },
  )

  it('JOB-08: runs and upserts by a clock that jumps both ways -> an upsert never moves the next run', () => {
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.boolean(), fc.nat(200_000))), (steps) => {
        let progress = { dueMs: 20_000, doneUntilMs: 10_000 }
        for (const [isUpsert, nowMs] of steps) {
          if (isUpsert) expect(planUpsert(nextTime, progress, nowMs)).toEqual(progress)
          if (isUpsert || nowMs < progress.dueMs) continue
          progress = planRun(
            nextTime,
            { everyMs, skipIfLateMs: null },
            { ...progress, nowMs, countMax: 1 },
          ).next
          expect(progress.dueMs).toBe(nowMs - (nowMs % 10_000) + 10_000)
        }
      }),
      { seed: 1 },
    )
  })
})

describe('patterns of other schedulers', () => {
  it.each([
    '0 9 * * ? *',
    '0 9 ? * * *',
    '0 9 1 * ? *',
    '0 9 ? * 2-6 *',
    '* /5 * * * *',
    '0 * /2 * * *',
    '0 0 * /2 * *',
    '* /5 * * *',
    '0 0 9 * /2 ?',
    '0 0 9 ? * 2',
    '0 0 9 ? * 2-6',
    '0 0 9 ? * 6L',
    '0 0 9 ? * 6#3',
    '0 9 ? * 1',
  ])('%s -> refused, but a stored one still has runs', (pattern) => {
    expect(findCronMistake(pattern)).not.toBeNull()
    expect(cronTimes(pattern, 'UTC')(0)).toBeGreaterThan(0)
  })

  it.each([
    '0 0 9 * * ?',
    '0 9 * * ?',
    '0 0 9 ? * MON#2',
    '0 0 9 ? * 0-4',
    '0 0 9 ? * 1-7',
    '0 0 9 ? * */2',
    '0 0 9 * * 1-5',
    '0 /5 * * * ?',
    '* */5 * * *',
    '@daily',
  ])('%s -> accepted', (pattern) => {
    expect(findCronMistake(pattern)).toBeNull()
  })
})
