import { Cron } from 'croner'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { CronInternals } from '../../../src/broker/timers/cron-times.ts'
import { SCHEDULES_PER_BATCH_MAX } from '../../../src/model/timers.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { cancel, type TimerInput, timerBatch } from '../../core/timers/timer-batches.ts'
import { WiredTimers } from './wired-timers.ts'

const DAY_MS = 86_400_000
/** From before the transaction of a run until after it. */
const LAGS_MS = [-3, 0, 3, 6, 9, 12, 15, 60]

async function runsOf(wired: WiredTimers, id = 's'): Promise<number[]> {
  return (await wired.records())
    .filter(({ isCommitted, headers }) => isCommitted && headers['vltava-timer-id'] === id)
    .map(({ headers }) => Number(headers['vltava-timer-due']))
}

async function nextRunOf(wired: WiredTimers, timerId = 's'): Promise<number> {
  return (await wired.stage.done(wired.admin.timers.list({ timerId }))).timers[0]!.dueMs
}

const passUntil = (wired: WiredTimers, timeMs: number) => wired.stage.pass(Math.max(0, timeMs - wired.nowMs))

/** The runs and the pending timer must be all the times from the first on. */
async function expectEachRunOnce(wired: WiredTimers, firstMs: number, everyMs: number): Promise<void> {
  const times = [...(await runsOf(wired)), await nextRunOf(wired)]
  expect(times).toEqual(times.map((_, i) => firstMs + i * everyMs))
  expect(times.at(-1)).toBeGreaterThan(wired.nowMs)
}

async function restart(wired: WiredTimers, wallAheadMs = 0): Promise<void> {
  const node = wired.leader
  node.kill()
  node.clockSettings = { wallAheadMs }
  node.start()
  await wired.stage.untilAllReady()
}

describe('JOB-06: a schedule', () => {
  it.each([TIMERS_TOPIC, TRANSACTIONS_TOPIC, 'jobs'])(
    'the leader of %s is killed at each step of a run -> each run once',
    async (topic) => {
      const settings = { 'broker.session.timeout.ms': 1_000, 'broker.heartbeat.interval.ms': 200 }
      const wired = await new WiredTimers({ settings }).start()
      const failing = await wired.stage.findTopic(topic)
      await wired.send({ id: 's', cron: '*/10 * * * * *' })
      const firstMs = await nextRunOf(wired)
      for (const [i, lagMs] of LAGS_MS.slice(1, -1).entries()) {
        await passUntil(wired, firstMs + i * 10_000 + lagMs)
        const node = failing.leaders[0]!
        node.kill()
        await wired.stage.pass(1_000)
        node.start()
        await wired.stage.pass(7_000)
      }
      await expectEachRunOnce(wired, firstMs, 10_000)
    },
  )

  it('an aborted cancellation, compaction and a restart -> each run once', async () => {
    const settings = { 'log.retention.check.interval.ms': 1_000, 'log.cleaner.backoff.ms': 1_000 }
    const wired = await new WiredTimers({ nodes: 1, settings }).start()
    await wired.stage.done(wired.admin.alterConfigs({ topic: TIMERS_TOPIC, set: { 'segment.ms': '1000' } }))
    await wired.send({ id: 's', every: '10s' })
    const firstMs = await nextRunOf(wired)
    const end = await wired.sendInTransaction('app', cancel('s'))
    await passUntil(wired, firstMs + 2_000)
    expect(await runsOf(wired)).toEqual([])
    await end(false)
    await passUntil(wired, firstMs + 38_000)
    expect(wired.stage.events).toContain('log-compacted')
    await restart(wired)
    await passUntil(wired, firstMs + 55_000)
    await expectEachRunOnce(wired, firstMs, 10_000)
  })
})

it.each([
  ['cancellation', { value: null }, {}],
  ['new interval', { every: '300d' }, { jobs: LAGS_MS.length }],
])(
  'JOB-07: a %s before, in and after the transaction -> at most that run follows',
  async (_, change, pending) => {
    const wired = await new WiredTimers().start()
    const counts = new Set<number>()
    for (const lagMs of [-100, ...LAGS_MS.slice(1)]) {
      const id = `after ${lagMs}`
      await wired.send({ id, every: '1s' })
      await passUntil(wired, (await nextRunOf(wired, id)) + lagMs)
      await wired.send({ id, ...change })
      await wired.stage.pass(2_200)
      counts.add((await runsOf(wired, id)).length)
    }
    expect([[...counts], await wired.pending()]).toEqual([[0, 1], pending])
    if ('value' in change) expect(wired.timers.memory.usedBytes).toBe(0)
  },
)

describe('JOB-08: upserts', () => {
  it.each([0, 400, -400])(
    'of 20 clients around the due time, the leader %i ms ahead -> each run once',
    async (skewMs) => {
      const wired = await new WiredTimers().start()
      const schedule = { id: 's', cron: '*/2 * * * * *' }
      wired.jumpClocks(skewMs, [wired.leader])
      await wired.send(schedule)
      const firstMs = await nextRunOf(wired)
      for (const [i, lagMs] of LAGS_MS.entries()) {
        await passUntil(wired, firstMs + i * 2_000 + lagMs + Math.max(0, -skewMs))
        const results: Promise<string>[] = []
        for (let client = 0; client < 20; client++) {
          results.push(wired.produce(timerBatch([schedule], wired.nowMs)))
          await wired.stage.pass(2)
        }
        expect(new Set(await wired.stage.done(Promise.all(results)))).toEqual(new Set(['stored']))
      }
      await wired.stage.pass(500)
      await expectEachRunOnce(wired, firstMs, 2_000)
    },
  )

  it('after a restart with the clock set back before the last run -> that run is not repeated', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 's', every: '10s' })
    const firstMs = await nextRunOf(wired)
    await passUntil(wired, firstMs + 1_000)
    await restart(wired, -15_000)
    await wired.send({ id: 's', every: '10s' })
    await passUntil(wired, firstMs + 27_000)
    expect(await runsOf(wired)).toEqual([firstMs, firstMs + 10_000])
  })
})

describe('JOB-10: missed runs', () => {
  it('down for a day -> one run, or none that is too late; the others are counted', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 's', every: '1s' })
    const firstMs = await nextRunOf(wired)
    const hour = new Date(firstMs + DAY_MS / 2).getUTCHours()
    await wired.send({ id: 'strict', cron: `0 ${hour} * * *`, skipIfLate: '10m' })
    const strictMs = await nextRunOf(wired, 'strict')
    await restart(wired, DAY_MS)
    await wired.stage.until(() => wired.timers.counts.publishedRuns === 2)
    await wired.stage.pass(100)
    const runs = await runsOf(wired)
    expect(runs).toEqual([firstMs, expect.toSatisfy((ms: number) => ms >= firstMs + DAY_MS)])
    expect([await runsOf(wired, 'strict'), await nextRunOf(wired, 'strict')]).toEqual([[], strictMs + DAY_MS])
    expect(wired.timers.counts.skippedRuns).toBe((runs[1]! - firstMs) / 1_000)
    expect(wired.stage.events).toContain('schedule-runs-skipped')
  })

  it('a blocked target -> one run once it takes records', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const limit = (bytes: string) =>
      wired.stage.done(wired.admin.alterConfigs({ topic: 'jobs', set: { 'max.message.bytes': bytes } }))
    await wired.send({ id: 's', value: 'x'.repeat(5_000), cron: '*/10 * * * * *' })
    await limit('2000')
    const firstMs = await nextRunOf(wired)
    await passUntil(wired, firstMs + 31_000)
    await limit('9000')
    await wired.stage.pass(10_000)
    expect([await runsOf(wired), wired.timers.counts.skippedRuns]).toEqual([[firstMs, firstMs + 40_000], 3])
  })
})

it('JOB-12: a new leader does not know the zone -> blocked with the reason, and kept; other schedules run', async () => {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  await wired.send(
    { id: 's', cron: '*/10 * * * * *', timeZone: 'Europe/Kyiv' },
    { id: 'other', every: '10s' },
  )
  const firstMs = await nextRunOf(wired)
  const library = vi
    .spyOn(Cron.prototype as unknown as CronInternals, '_nextTarget')
    .mockImplementation(() => {
      throw new TypeError('Failed to convert date to timezone')
    })
  onTestFinished(() => library.mockRestore())
  await restart(wired)
  await passUntil(wired, firstMs + 15_000)
  expect(await wired.values()).toEqual(['other', 'other'])
  expect(wired.leader.server!.broker!.featureProblems).toMatchObject([
    {
      code: 'timers-blocked',
      message: expect.stringContaining('schedule "s" has the time zone "Europe/Kyiv"'),
    },
  ])
  library.mockRestore()
  await wired.stage.pass(31_000)
  expect([(await runsOf(wired))[0], wired.leader.server!.broker!.featureProblems]).toEqual([firstMs, []])
})

describe('JOB-13: many schedules', () => {
  const many = (count: number, timer: (i: number) => TimerInput): TimerInput[] =>
    Array.from({ length: count }, (_, i) => ({ id: `s${i}`, ...timer(i) }))

  it('more than a round or a batch holds are due at once -> each runs once, and has its successor', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    for (const large of many(9, (i) => ({ id: `large${i}`, value: 'x'.repeat(1_000_000), every: '30s' })))
      await wired.send(large)
    await wired.send(...many(600, (i) => ({ cron: `*/30 *,${i % 60} * * * *` })))
    const firstMs = await nextRunOf(wired, 's0')
    await passUntil(wired, firstMs + 5_000)
    const ids = (await wired.records()).map(({ headers }) => headers['vltava-timer-id'])
    expect([ids.length, new Set(ids).size]).toEqual([609, 609])
    expect([...wired.timers.localCounts()]).toMatchObject([
      { pending: 609, schedules: 609, nextDueMs: firstMs + 30_000 },
    ])
  })

  it('a batch of impossible patterns -> refused after one search; too many schedules -> before any', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const library = vi.spyOn(Cron.prototype as unknown as CronInternals, '_nextTarget')
    onTestFinished(() => library.mockRestore())
    const impossible = (i: number): TimerInput => ({ cron: `${i % 60} 0 30 2 *` })
    expect(await wired.trySend(many(60, impossible))).toMatch(/^INVALID_RECORD.*never matches/)
    expect(await wired.trySend(many(SCHEDULES_PER_BATCH_MAX + 1, impossible))).toMatch(/^MESSAGE_TOO_LARGE/)
    expect([library.mock.calls.length, await wired.pending()]).toEqual([1, {}])
  })
})
