import { Cron } from 'croner'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { CronInternals } from '../../../src/broker/timers/cron-times.ts'
import { SCHEDULES_PER_BATCH_MAX } from '../../../src/model/timers/schedule.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import { cancel, type TimerInput, timerBatch } from '../../core/timers/timer-batches.ts'
import { VirtualTopic } from '../../scenarios/virtual-topic.ts'
import { TimerStage } from './timer-stage.ts'

const DAY_MS = 86_400_000
/** From before the transaction of a run until after it. */
const LAGS_MS = [-3, 0, 3, 6, 9, 12, 15, 60]

async function runsOf(stage: TimerStage, id = 's'): Promise<number[]> {
  return (await stage.records())
    .filter(({ isCommitted, headers }) => isCommitted && headers['vltava-timer-id'] === id)
    .map(({ headers }) => Number(headers['vltava-timer-due']))
}

async function nextRunOf(stage: TimerStage, timerId = 's'): Promise<number> {
  return (await stage.virtual.done(stage.admin.timers.list({ timerId }))).timers[0]!.dueMs
}

const passUntil = (stage: TimerStage, timeMs: number) => stage.virtual.pass(Math.max(0, timeMs - stage.nowMs))

/** The runs and the pending timer must be all the times from the first on. */
async function expectEachRunOnce(stage: TimerStage, firstMs: number, everyMs: number): Promise<void> {
  const times = [...(await runsOf(stage)), await nextRunOf(stage)]
  expect(times).toEqual(times.map((_, i) => firstMs + i * everyMs))
  expect(times.at(-1)).toBeGreaterThan(stage.nowMs)
}

async function restart(stage: TimerStage, wallAheadMs = 0): Promise<void> {
  const node = stage.leader
  node.kill()
  node.clockSettings = { wallAheadMs }
  node.start()
  await stage.virtual.untilAllReady()
}

describe('JOB-06: a schedule', () => {
  it.each([TIMERS_TOPIC, TRANSACTIONS_TOPIC, 'jobs'])(
    'the leader of %s is killed at each step of a run -> each run once',
    async (topic) => {
      const settings = { 'broker.session.timeout.ms': 1_000, 'broker.heartbeat.interval.ms': 200 }
      const stage = await new TimerStage({ settings }).start()
      const failing = await VirtualTopic.find(stage.virtual, topic)
      await stage.send({ id: 's', cron: '*/10 * * * * *' })
      const firstMs = await nextRunOf(stage)
      for (const [i, lagMs] of LAGS_MS.slice(1, -1).entries()) {
        await passUntil(stage, firstMs + i * 10_000 + lagMs)
        const node = failing.leaders[0]!
        node.kill()
        await stage.virtual.pass(1_000)
        node.start()
        await stage.virtual.pass(7_000)
      }
      await expectEachRunOnce(stage, firstMs, 10_000)
    },
  )

  it('an aborted cancellation, compaction and a restart -> each run once', async () => {
    const settings = { 'log.retention.check.interval.ms': 1_000, 'log.cleaner.backoff.ms': 1_000 }
    const stage = await new TimerStage({ nodes: 1, settings }).start()
    await stage.virtual.done(stage.admin.alterConfigs({ topic: TIMERS_TOPIC, set: { 'segment.ms': '1000' } }))
    await stage.send({ id: 's', every: '10s' })
    const firstMs = await nextRunOf(stage)
    const end = await stage.sendInTransaction('app', cancel('s'))
    await passUntil(stage, firstMs + 2_000)
    expect(await runsOf(stage)).toEqual([])
    await end(false)
    await passUntil(stage, firstMs + 38_000)
    expect(stage.virtual.events).toContain('log-compacted')
    await restart(stage)
    await passUntil(stage, firstMs + 55_000)
    await expectEachRunOnce(stage, firstMs, 10_000)
  })
})

it.each([
  ['cancellation', { value: null }, {}],
  ['new interval', { every: '300d' }, { jobs: LAGS_MS.length }],
])(
  'JOB-07: a %s before, in and after the transaction -> at most that run follows',
  async (_, change, pending) => {
    const stage = await new TimerStage().start()
    const counts = new Set<number>()
    for (const lagMs of [-100, ...LAGS_MS.slice(1)]) {
      const id = `after ${lagMs}`
      await stage.send({ id, every: '1s' })
      await passUntil(stage, (await nextRunOf(stage, id)) + lagMs)
      await stage.send({ id, ...change })
      await stage.virtual.pass(2_200)
      counts.add((await runsOf(stage, id)).length)
    }
    expect([[...counts], await stage.pending()]).toEqual([[0, 1], pending])
    if ('value' in change) expect(stage.timers.memory.usedBytes).toBe(0)
  },
)

describe('JOB-08: upserts', () => {
  it.each([0, 400, -400])(
    'of 20 clients around the due time, the leader %i ms ahead -> each run once',
    async (skewMs) => {
      const stage = await new TimerStage().start()
      const schedule = { id: 's', cron: '*/2 * * * * *' }
      stage.jumpClocks(skewMs, [stage.leader])
      await stage.send(schedule)
      const firstMs = await nextRunOf(stage)
      for (const [i, lagMs] of LAGS_MS.entries()) {
        await passUntil(stage, firstMs + i * 2_000 + lagMs + Math.max(0, -skewMs))
        const results: Promise<string>[] = []
        for (let client = 0; client < 20; client++) {
          results.push(stage.produce(timerBatch([schedule], stage.nowMs)))
          await stage.virtual.pass(2)
        }
        expect(new Set(await stage.virtual.done(Promise.all(results)))).toEqual(new Set(['stored']))
      }
      await stage.virtual.pass(500)
      await expectEachRunOnce(stage, firstMs, 2_000)
    },
  )

  it('after a restart with the clock set back before the last run -> that run is not repeated', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 's', every: '10s' })
    const firstMs = await nextRunOf(stage)
    await passUntil(stage, firstMs + 1_000)
    await restart(stage, -15_000)
    await stage.send({ id: 's', every: '10s' })
    await passUntil(stage, firstMs + 27_000)
    expect(await runsOf(stage)).toEqual([firstMs, firstMs + 10_000])
  })
})

describe('JOB-10: missed runs', () => {
  it('down for a day -> one run, or none that is too late; the others are counted', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 's', every: '1s' })
    const firstMs = await nextRunOf(stage)
    const hour = new Date(firstMs + DAY_MS / 2).getUTCHours()
    await stage.send({ id: 'strict', cron: `0 ${hour} * * *`, skipIfLate: '10m' })
    const strictMs = await nextRunOf(stage, 'strict')
    await restart(stage, DAY_MS)
    await stage.virtual.until(() => stage.timers.counts.publishedRuns === 2)
    await stage.virtual.pass(100)
    const runs = await runsOf(stage)
    expect(runs).toEqual([firstMs, expect.toSatisfy((ms: number) => ms >= firstMs + DAY_MS)])
    expect([await runsOf(stage, 'strict'), await nextRunOf(stage, 'strict')]).toEqual([[], strictMs + DAY_MS])
    expect(stage.timers.counts.skippedRuns).toBe((runs[1]! - firstMs) / 1_000)
    expect(stage.virtual.events).toContain('schedule-runs-skipped')
  })

  it('a blocked target -> one run once it takes records', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    const limit = (bytes: string) =>
      stage.virtual.done(stage.admin.alterConfigs({ topic: 'jobs', set: { 'max.message.bytes': bytes } }))
    await stage.send({ id: 's', value: 'x'.repeat(5_000), cron: '*/10 * * * * *' })
    await limit('2000')
    const firstMs = await nextRunOf(stage)
    await passUntil(stage, firstMs + 31_000)
    await limit('9000')
    await stage.virtual.pass(10_000)
    expect([await runsOf(stage), stage.timers.counts.skippedRuns]).toEqual([[firstMs, firstMs + 40_000], 3])
  })
})

it('JOB-12: a new leader does not know the zone -> blocked with the reason, and kept; other schedules run', async () => {
  const stage = await new TimerStage({ nodes: 1 }).start()
  await stage.send(
    { id: 's', cron: '*/10 * * * * *', timeZone: 'Europe/Kyiv' },
    { id: 'other', every: '10s' },
  )
  const firstMs = await nextRunOf(stage)
  const library = vi
    .spyOn(Cron.prototype as unknown as CronInternals, '_nextTarget')
    .mockImplementation(() => {
      throw new TypeError('Failed to convert date to timezone')
    })
  onTestFinished(() => library.mockRestore())
  await restart(stage)
  await passUntil(stage, firstMs + 15_000)
  expect(await stage.values()).toEqual(['other', 'other'])
  expect(stage.leader.server!.broker!.featureProblems).toMatchObject([
    {
      code: 'timers-blocked',
      message: expect.stringContaining('schedule "s" has the time zone "Europe/Kyiv"'),
    },
  ])
  library.mockRestore()
  await stage.virtual.pass(31_000)
  expect([(await runsOf(stage))[0], stage.leader.server!.broker!.featureProblems]).toEqual([firstMs, []])
})

describe('JOB-13: many schedules', () => {
  const many = (count: number, timer: (i: number) => TimerInput): TimerInput[] =>
    Array.from({ length: count }, (_, i) => ({ id: `s${i}`, ...timer(i) }))

  it('more than a round or a batch holds are due at once -> each runs once, and has its successor', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    for (const large of many(9, (i) => ({ id: `large${i}`, value: 'x'.repeat(1_000_000), every: '30s' })))
      await stage.send(large)
    await stage.send(...many(600, (i) => ({ cron: `*/30 *,${i % 60} * * * *` })))
    const firstMs = await nextRunOf(stage, 's0')
    await passUntil(stage, firstMs + 5_000)
    const ids = (await stage.records()).map(({ headers }) => headers['vltava-timer-id'])
    expect([ids.length, new Set(ids).size]).toEqual([609, 609])
    expect([...stage.timers.localCounts()]).toMatchObject([
      { pending: 609, schedules: 609, nextDueMs: firstMs + 30_000 },
    ])
  })

  it('a batch of impossible patterns -> refused after one search; too many schedules -> before any', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    const library = vi.spyOn(Cron.prototype as unknown as CronInternals, '_nextTarget')
    onTestFinished(() => library.mockRestore())
    const impossible = (i: number): TimerInput => ({ cron: `${i % 60} 0 30 2 *` })
    expect(await stage.trySend(many(60, impossible))).toMatch(/^INVALID_RECORD.*never matches/)
    expect(await stage.trySend(many(SCHEDULES_PER_BATCH_MAX + 1, impossible))).toMatch(/^MESSAGE_TOO_LARGE/)
    expect([library.mock.calls.length, await stage.pending()]).toEqual([1, {}])
  })
})
