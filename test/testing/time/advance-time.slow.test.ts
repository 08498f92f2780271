import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { timeSkipsOf } from '../../../src/base/clock.ts'
import { silentLog } from '../../../src/base/log.ts'
import { createNodeEnvironment } from '../../../src/server/node-environment.ts'
import { TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { createTopic, HOUR_MS, MINUTE_MS, storedValues } from './topics.ts'

describe('advanceTime', () => {
  it('delays and absolute times, also after an advance -> published when due, and not before', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client())
    await cluster.client().admin.alterConfigs({ topic: jobs.name, set: { 'retention.ms': '604800000' } })
    for (let year = 0; year < 2; year++) {
      await jobs.send('delay', { delay: '1h' })
      await jobs.send('at', { at: cluster.now() + 2 * HOUR_MS })
      await jobs.send('now')
      await cluster.advanceTime('59m')
      expect(await storedValues(jobs)).toEqual(['now'])
      await cluster.advanceTime('1m')
      expect(await storedValues(jobs)).toEqual(['now', 'delay'])
      await Promise.all([cluster.advanceTime('30m'), cluster.advanceTime(30 * MINUTE_MS)])
      expect(await storedValues(jobs)).toEqual(['now', 'delay', 'at'])
      await cluster.advanceTime('365d')
      expect(await storedValues(jobs)).toEqual([])
    }
  })

  it.each([
    ['work', 1],
    ['consume', 1],
    ['consume', 4],
  ] as const)(
    '%s with concurrency %i, a slow handler that throws -> each retry runs at its time',
    async (method, concurrency) => {
      await using cluster = await startCluster({ brokers: 1 })
      const client = cluster.client()
      const jobs = await createTopic(client)
      await jobs.sendAll([{ value: 'bad' }, { value: 'good' }])
      const startMs = cluster.now()
      const minutes: number[] = []
      const handler = async ({ value }: { value: string | null }): Promise<void> => {
        await sleep(10)
        if (value === 'good') return
        minutes.push(Math.floor((cluster.now() - startMs) / MINUTE_MS))
        throw new Error('down')
      }
      const retry = { attempts: 4, backoff: '10m', maxBackoff: '1h' } as const
      jobs[method]('mailer', handler, { from: 'beginning', concurrency, deadLetter: true, retry })
      await cluster.advanceTime('9m')
      expect(minutes).toEqual([0])
      await cluster.advanceTime('1m')
      expect(minutes).toEqual([0, 10])
      await cluster.advanceTime('1h')
      expect(minutes).toEqual([0, 10, 30, 70])
      expect((await client.deadLetters.list({ topic: 'jobs', group: 'mailer' })).letters).toHaveLength(1)

      await client.deadLetters.replay({ topic: 'jobs', group: 'mailer' })
      await cluster.advanceTime('1d', { jump: true })
      expect(minutes.slice(4)).toEqual([70, 70 + 24 * 60])
    },
  )

  it('a queue with a rate limit, then paused -> its jobs run at their times, then not at all', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const client = cluster.client()
    const jobs = await createTopic(client)
    await jobs.sendAll(Array.from('abcdef', (value) => ({ value })))
    const startMs = cluster.now()
    const hours: number[] = []
    jobs.work('mailer', () => hours.push(Math.round((cluster.now() - startMs) / HOUR_MS)), {
      rateLimit: { max: 1, per: '1h' },
    })
    await cluster.advanceTime('150m')
    expect(hours).toEqual([0, 1, 2])
    await client.admin.queues.pause('mailer')
    await cluster.advanceTime('1d')
    expect(hours).toHaveLength(3)
  })

  it('invalid arguments, or a stopped cluster -> rejects, and time stays', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    for (const bad of [undefined, null, -1, 0.5, Number.NaN, '', '5', '-1h', 'soon', new Date(), Date.now()])
      await expect(cluster.advanceTime(bad as never)).rejects.toThrow('advanceTime: needs milliseconds or a')
    await expect(cluster.advanceTime('1h', { jmp: true } as never)).rejects.toThrow('jmp')
    await expect(cluster.whenIdle({ timeout: 0 })).rejects.toThrow('timeout')
    const interrupted = cluster.advanceTime('1h').catch((error: unknown) => error)
    await cluster.stop()
    expect(await interrupted).toMatchObject({ code: 'CLOSED' })
    expect(cluster.now() - Date.now()).toBeLessThan(MINUTE_MS)
  })

  it('the production environment -> cannot skip', () => {
    expect(timeSkipsOf(createNodeEnvironment(silentLog).clock)).toBeUndefined()
  })
})

describe('whenIdle', () => {
  it('a fast rate limit -> waits for every job', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client())
    await jobs.sendAll(Array.from('abcdef', (value) => ({ value })))
    let count = 0
    jobs.work('mailer', () => count++, { rateLimit: { max: 4, per: '1s' } })
    await cluster.whenIdle()
    expect(count).toBe(6)
  })

  it.each([
    ['ends within twice the timeout', 20, 'finishes it by skipping time'],
    ['is longer', 100, 'returns at once with a warning'],
  ])('a rate-limited backlog that %s (%d jobs) -> %s', async (_, length) => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client({ log: null }))
    await jobs.sendAll(Array.from({ length }, () => ({ value: 'mail' })))
    let count = 0
    jobs.work('mailer', () => count++, { rateLimit: { max: 60, per: '1m' } })
    await cluster.whenIdle()
    const isShort = length === 20
    expect({
      isFinished: count === length,
      hasSkipped: cluster.now() > Date.now() + 1_000,
      warnings: warn.mock.calls.length,
    }).toEqual({ isFinished: isShort, hasSkipped: isShort, warnings: isShort ? 0 : 1 })
    await cluster.advanceTime('3m')
    expect(count).toBe(length)
  })

  it('a slow rate limit -> warns, but only while jobs wait', async () => {
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client({ log: null }))
    await jobs.sendAll([{ value: 'a' }, { value: 'b' }])
    jobs.work('mailer', () => {}, { rateLimit: { max: 1, per: '1h' } })
    await cluster.advanceTime(0)
    await cluster.whenIdle()
    await cluster.advanceTime('90m')
    await cluster.whenIdle()
    expect(warn.mock.calls).toEqual([
      [expect.stringContaining('jobs of queue mailer wait for its rate limit')],
    ])
  })

  it('a job whose append waits for a segment roll -> is not idle until the job has run', async () => {
    const rollStarted = deferred<void>()
    let isArmed = false
    const diskResumed = deferred<undefined>()
    await using cluster = await TestCluster.start({
      brokers: 1,
      sockets: false,
      storage: 'memory',
      canSkipTime: true,
      disk: () => ({
        onOperation({ path }) {
          if (!isArmed || !path.endsWith('00001.log')) return undefined
          rollStarted.resolve()
          return diskResumed.promise
        },
      }),
    })
    const client = cluster.client()
    const jobs = await createTopic(client, { partitions: 1, configs: { 'segment.bytes': '65536' } })
    const offsets: number[] = []
    jobs.work('mailer', ({ offset }) => offsets.push(offset))
    await jobs.send('a'.repeat(40_000))
    await cluster.whenIdle()

    isArmed = true
    const sent = jobs.send('b'.repeat(40_000))
    await rollStarted.promise
    const outcome = await cluster.whenIdle({ timeout: 50 }).then(() => 'idle', String)
    diskResumed.resolve(undefined)
    expect(outcome).toContain('partition 0 of jobs is being replicated')
    await cluster.whenIdle()
    expect(offsets).toEqual([0, 1])
    await sent
  })

  it('a consumer that feeds a queue -> waits for both, and names a handler that hangs', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const client = cluster.client()
    const orders = await createTopic(client, { partitions: 3 }, 'orders')
    const jobs = await createTopic(client, { partitions: 3 })
    const release = deferred<void>()
    const done: unknown[] = []
    orders.consume('planner', ({ value, tx }) => jobs.send(value, { tx }), {
      from: 'beginning',
      exactlyOnce: true,
    })
    jobs.work('mailer', ({ value }) => (value === 'hangs' ? release.promise : done.push(value)))
    await orders.sendAll(Array.from({ length: 20 }, (_, i) => ({ key: `${i}`, value: `${i}`, delay: 0 })))
    await cluster.whenIdle()
    expect(done).toHaveLength(20)
    expect((await client.admin.groups.describe('planner')).lag).toBe(0)
    await jobs.send('hangs')
    await expect(cluster.whenIdle({ timeout: 50 })).rejects.toThrow('queue mailer')
    release.resolve()
  })
})
