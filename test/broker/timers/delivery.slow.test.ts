import { describe, expect, it } from 'vitest'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import { TIMER_METRICS } from '../../../src/server/metrics/feature-metrics.ts'
import { cancel, cpu, type TimerInput, timerBatch } from '../../core/timers/timer-batches.ts'
import { NO_SCRAPE } from '../../server/metrics/no-scrape.ts'
import { servicesOf } from '../../support/stage.ts'
import { WiredTimers } from './wired-timers.ts'

const ALL = { partition: 0, topic: null, id: null, after: null, limit: 1_000 }

describe('a timer', () => {
  it('is published when it is due, with its key, headers and the time of publication', async () => {
    const wired = await new WiredTimers().start()
    await wired.createTopic('wide', { partitions: 5 })
    const dueMs = wired.nowMs + 10_000
    await wired.send(
      {
        id: 'a',
        topic: 'wide',
        deliverAt: dueMs,
        key: 'k',
        headers: [
          ['trace', '7'],
          ['vltava-timer-id', 'old'],
        ],
      },
      {
        id: 'b',
        topic: 'wide',
        deliverAt: new Date(dueMs).toISOString(),
        partition: 4,
        value: null,
        tombstone: 'true',
      },
    )
    await wired.stage.pass(dueMs - wired.nowMs - 1)
    expect(await wired.records('wide')).toEqual([])
    await wired.stage.pass(100)
    const records = await wired.records('wide')
    const due = { 'vltava-timer-due': String(dueMs) }
    expect(records).toMatchObject([
      {
        partition: partitionForKey(cpu.encodeUtf8('k'), 5),
        key: 'k',
        value: 'a',
        headers: { trace: '7', 'vltava-timer-id': 'a', ...due },
        isCommitted: true,
      },
      {
        partition: 4,
        key: null,
        value: null,
        headers: { 'vltava-timer-id': 'b', ...due },
        isCommitted: true,
      },
    ])
    for (const { timestampMs } of records) expect(timestampMs).toBeGreaterThanOrEqual(dueMs)
    expect(await wired.pending()).toEqual({})
  })

  it('is replaced and cancelled by its id, within its target only', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.createTopic('other')
    await wired.send(...['a', 'b', 'c'].map((id) => ({ id, delay: '2s' })), {
      id: 'a',
      topic: 'other',
      delay: '2s',
    })
    await wired.send(
      cancel('a'),
      cancel('unknown'),
      { id: 'b', value: 'b again', delay: '4s' },
      { value: 'no id', delay: '1s' },
    )
    expect(await wired.pending()).toEqual({ jobs: 3, other: 1 })
    await wired.stage.pass(5_000)
    expect(await wired.values()).toEqual(['no id', 'c', 'b again'])
    expect(await wired.values('other')).toEqual(['a'])
  })

  it('in a compressed batch is stored once, although its retry comes after the target was deleted', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const fields = { producerId: 9, producerEpoch: 0, baseSequence: 0 }
    const batch = (): Uint8Array =>
      compressBatch(timerBatch([{ value: 'x'.repeat(500), delay: '1s' }], wired.nowMs, fields), 'gzip', cpu)
    expect(await wired.stage.done(Promise.all([wired.produce(batch()), wired.produce(batch())]))).toEqual([
      'stored',
      'stored',
    ])
    await wired.stage.pass(2_000)
    expect(await wired.values()).toEqual(['x'.repeat(500)])
    await wired.stage.done(wired.admin.deleteTopic('jobs'))
    expect(await wired.stage.done(wired.produce(batch()))).toBe('stored')
  })

  it('waits briefly for a target that is being created, and keeps its place meanwhile', async () => {
    const wired = await new WiredTimers().start()
    const send = (...timers: TimerInput[]): Promise<string> => wired.produce(timerBatch(timers, wired.nowMs))
    const sent = Promise.all([
      send({ id: 'a', delay: '1s' }, { id: 'b', topic: 'new', delay: '1s' }),
      send(cancel('a')),
    ])
    await wired.createTopic('new')
    expect(await wired.stage.done(sent)).toEqual(['stored', 'stored'])
    expect(await wired.pending()).toEqual({ new: 1 })
    expect(await wired.trySend([{ id: 'c', topic: 'missing', delay: '1s' }])).toMatch(
      /^INVALID_RECORD: .*"missing", which does not exist/,
    )
  })

  it('counts only when its transaction commits, and an open cancellation holds it, also across a failover', async () => {
    const wired = await new WiredTimers().start()
    await wired.send(
      { id: 'kept', delay: '1s' },
      { id: 'cancelled', delay: '1s' },
      { id: 'free', delay: '1s' },
    )
    const endFirst = await wired.sendInTransaction(
      'first',
      { id: 'committed', delay: '0s' },
      cancel('cancelled'),
    )
    const endSecond = await wired.sendInTransaction('second', { id: 'aborted', delay: '0s' }, cancel('kept'))
    await wired.stage.pass(2_000)
    wired.leader.kill()
    await wired.stage.pass(10_000)
    expect(await wired.values()).toEqual(['free'])
    await endFirst(true)
    await endSecond(false)
    expect(await wired.values()).toEqual(['free', 'committed', 'kept'])
    expect(await wired.pending()).toEqual({})
  })

  it('that is replaced while it is being published -> each version is published at most once, and the last one always', async () => {
    const wired = await new WiredTimers().start()
    const expected: string[] = []
    const outcomes = new Set<boolean>()
    for (let lagMs = -6; lagMs <= 20; lagMs++) {
      const dueMs = wired.nowMs + 200
      await wired.send({ id: 'a', value: `old ${lagMs}`, deliverAt: dueMs })
      await wired.stage.pass(dueMs + lagMs - wired.nowMs)
      await wired.send({ id: 'a', value: `new ${lagMs}`, delay: '100ms' })
      await wired.stage.pass(300)
      const isTooLate = (await wired.values()).includes(`old ${lagMs}`)
      outcomes.add(isTooLate)
      expected.push(...(isTooLate && lagMs >= 0 ? [`old ${lagMs}`] : []), `new ${lagMs}`)
    }
    expect(await wired.values()).toEqual(expected)
    expect(outcomes.size).toBe(2)
  })
})

describe('pending timers', () => {
  it('are listed by due time in pages, by target and by id, without the targets that the caller may not read', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.createTopic('other')
    const dueMs = wired.nowMs + 60_000
    await wired.send(
      ...[3, 1, 1, 2, 0].map((seconds, i) => ({ id: `t${i}`, deliverAt: dueMs + seconds * 1_000 })),
      { id: 't0', topic: 'other', deliverAt: dueMs + 5_000, key: 'k', partition: 0, value: 'four' },
    )
    const list = (
      request: Partial<Parameters<typeof wired.timers.list>[0]>,
      mayRead: (topic: string) => boolean = () => true,
    ) => wired.stage.done(wired.timers.list({ ...ALL, ...request }, mayRead))
    const first = await list({ limit: 2 })
    const second = await list({ limit: 4, after: first.next })
    expect([first, second].map(({ timers }) => timers.map(({ id }) => id))).toEqual([
      ['t4', 't1'],
      ['t2', 't3', 't0', 't0'],
    ])
    expect(second.next).toBeNull()
    const other = {
      topic: 'other',
      id: 't0',
      dueMs: dueMs + 5_000,
      partition: 0,
      key: Uint8Array.of(107),
      valueBytes: 4,
    }
    expect((await list({ topic: 'other' })).timers).toEqual([other])
    expect((await list({ id: 't0' })).timers.map(({ topic }) => topic)).toEqual(['jobs', 'other'])
    expect(await list({ limit: 1 }, (topic) => topic === 'other')).toEqual({ timers: [other], next: null })
  })

  it('show in the metrics', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 'a', deliverAt: wired.nowMs - 3_000 }, { id: 'b', every: '300d' })
    await wired.stage.pass(500)
    const source = { broker: wired.leader.server!.broker, controller: null }
    const samples = await Promise.all(
      TIMER_METRICS.map(async ({ name, samples }) => [name, [...(await samples(source, NO_SCRAPE))]]),
    )
    expect(Object.fromEntries(samples)).toEqual({
      vltava_timers_pending: [{ labels: { topic: 'jobs' }, value: 1 }],
      vltava_timers_blocked: [{ labels: { topic: 'jobs' }, value: 0 }],
      vltava_timer_overdue_seconds: [{ value: 0 }],
      vltava_timers_published_total: [{ value: 1 }],
      vltava_timer_lateness_seconds_total: [{ value: expect.closeTo(3, 0) }],
      vltava_timers_dropped_total: [{ value: 0 }],
      vltava_schedules: [{ labels: { topic: 'jobs' }, value: 1 }],
      vltava_schedule_runs_published_total: [{ value: 0 }],
      vltava_schedule_runs_skipped_total: [{ value: 0 }],
    })
  })

  it('beyond the memory budget -> new ones are refused, and stored ones can be replaced and cancelled', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send(...Array.from({ length: 1_000 }, (_, i) => ({ id: `t${i}`, delay: '1h' })))
    Object.assign(servicesOf(wired.leader).environment.process, { memoryMaxBytes: 16 * 20_000 })
    expect(await wired.trySend([{ id: 'new', delay: '1h' }])).toMatch(
      /^POLICY_VIOLATION: .*memory budget of 20000 bytes/,
    )
    expect(await wired.trySend([{ id: 'new', every: '1h' }])).toMatch(/^POLICY_VIOLATION/)
    await wired.send({ id: 't0', delay: '2h' }, ...Array.from({ length: 500 }, (_, i) => cancel(`t${i + 1}`)))
    await wired.send({ id: 'new', delay: '1h' })
  })

  it('cannot be lost by an administrator of the timer topic', async () => {
    const { admin, stage, store, leader } = await new WiredTimers({ nodes: 1 }).start()
    const topic = TIMERS_TOPIC
    const codeOf = (work: Promise<unknown>): Promise<unknown> => stage.done(work).catch(({ code }) => code)
    expect(await codeOf(admin.deleteTopic(topic))).toBe('INVALID_TOPIC')
    expect(await codeOf(admin.createPartitions(topic, 2))).toBe('INVALID_TOPIC')
    for (const configs of [
      { 'cleanup.policy': 'compact,delete' },
      { 'unclean.leader.election.enable': 'true' },
    ])
      expect(await codeOf(admin.alterConfigs({ topic, set: configs }))).toBe('INVALID_CONFIG')
    const partitions = [{ topicId: store.id, partition: 0, currentLeaderEpoch: -1, beforeOffset: null }]
    const deleted = await stage.done(
      servicesOf(leader).deleteRecords.handle({ partitions, timeoutMs: 1_000 }),
    )
    expect(deleted.partitions[0]!.error?.detail).toContain('cannot be deleted by offset')
  })
})
