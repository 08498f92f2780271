import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { createClient, text } from '../../../src/client/node.ts'
import { findTestClock } from '../../../src/io/platform/node/node-clock.ts'
import { simulate, simulateMany, startCluster } from '../../../src/testing/index.ts'
import { createTopic, HOUR_MS, storedValues } from './topics.ts'

describe('advanceTime: logs', () => {
  it.each([{ brokers: 1, storage: 'directory' }, { brokers: 3 }] as const)(
    '%o -> retention, compaction and tombstones come due',
    async (options) => {
      await using cluster = await startCluster(options)
      const client = cluster.client()
      const events = await createTopic(client, { retention: '1h', partitions: 3 }, 'events')
      const configs = { 'segment.ms': `${HOUR_MS}`, 'min.compaction.lag.ms': `${2 * HOUR_MS}` }
      const lagged = await createTopic(client, { compact: true, configs }, 'lagged')
      const plain = await createTopic(client, { compact: true }, 'plain')
      await events.send('event')
      for (const topic of [lagged, plain])
        await topic.sendAll([
          { key: 'a', value: 'old' },
          { key: 'a', value: 'new' },
          { key: 'b', value: null },
        ])
      await cluster.advanceTime('59m')
      expect(await storedValues(events)).toEqual(['event'])
      await cluster.advanceTime('1m')
      expect(await storedValues(events)).toEqual([])
      await cluster.advanceTime('59m')
      expect(await storedValues(lagged)).toEqual(['old', 'new', null])
      await cluster.advanceTime('1m')
      expect(await storedValues(lagged)).toEqual(['new', null])
      await cluster.advanceTime('25h')
      expect(await storedValues(lagged)).toEqual(['new'])
      expect(await storedValues(plain)).toEqual(['old', 'new', null])
      await cluster.advanceTime('30d')
      expect(await storedValues(plain)).toEqual(['new'])
    },
  )

  it('a tiered topic -> is uploaded, and expires', async () => {
    await using cluster = await startCluster({
      brokers: 1,
      settings: { 'remote.storage.url': 'memory://store' },
    })
    const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': `${HOUR_MS}` }
    const events = await createTopic(cluster.client(), { retention: '30d', configs })
    await events.send('event')
    await cluster.advanceTime('29d')
    expect(cluster.server(1).broker!.remote.tiering.stats.uploadedObjects).toBe(1)
    expect(await storedValues(events)).toEqual(['event'])
    await cluster.advanceTime('1d')
    expect(await storedValues(events)).toEqual([])
  })

  it('timestamps from the system clock -> the records stay for the retention after their arrival', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const client = cluster.client()
    const jobs = await createTopic(client, { retention: '7d' })
    await cluster.advanceTime('6d')
    await client.producer().send({ topic: 'jobs', value: 'foreign', timestampMs: Date.now() })
    await cluster.advanceTime('6d')
    expect(await storedValues(jobs)).toEqual(['foreign'])
    await cluster.advanceTime('2d')
    expect(await storedValues(jobs)).toEqual([])
  })
})

describe('advanceTime: sessions', () => {
  it('a year -> locks, members, leaders and an open transaction last; only unused offsets expire', async () => {
    await simulate({ seed: 1, faults: [] }, async (sim) => {
      const client = sim.client()
      const jobs = await createTopic(client, { retention: 'forever' })
      const release = deferred<void>()
      const signals: AbortSignal[] = []
      await jobs.send('running')
      const reader = jobs.consume('reader', () => {}, { from: 'beginning' })
      const gone = jobs.consume('gone', () => {}, { from: 'beginning' })
      await sim.cluster.whenIdle()
      await gone.close()
      jobs.work('mailer', ({ signal }) => signals.push(signal) && release.promise, { timeout: '5m' })
      const sessions = async (): Promise<unknown> => [
        reader.health().memberEpoch,
        (await client.admin.describeTopic('jobs')).partitions.map(({ leaderEpoch, isr }) => [
          leaderEpoch,
          isr,
        ]),
      ]
      const before = await sessions()
      await client.transaction(async (tx) => {
        await jobs.send('committed', { tx })
        await sim.cluster.advanceTime('365d', { handlerWait: '1s' })
      })
      release.resolve()
      await sim.cluster.whenIdle()
      expect(signals.map(({ aborted }) => aborted)).toEqual([false, false])
      expect(await storedValues(jobs)).toEqual(['running', 'committed'])
      expect(await sessions()).toEqual(before)
      expect((await client.admin.cluster.health()).problems).toEqual([])
      await expect(client.admin.groups.describe('gone')).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    })
  })

  it('a token with few permissions -> stays valid', async () => {
    await using cluster = await startCluster({ brokers: 1, settings: { login: 'required' } })
    const jobs = await createTopic(cluster.client())
    const { token } = await cluster
      .client()
      .admin.tokens.create({ scopes: [{ resource: 'topic', name: 'jobs', access: 'write' }] })
    await cluster.advanceTime('30d')
    await cluster.client({ auth: { token } }).topic('jobs', { value: text() }).send('late', { delay: '1h' })
    await cluster.advanceTime('1h')
    expect(await storedValues(jobs)).toEqual(['late'])
  })
})

describe('advanceTime: faults', () => {
  it('brokers that are killed, restarted or all down -> delays and backoffs keep their due times', async () => {
    await using cluster = await startCluster()
    const jobs = await createTopic(cluster.client(), { partitions: 3 })
    const attempts: number[] = []
    const fail = ({ attempt }: { attempt: number }): never => {
      attempts.push(attempt)
      throw new Error('down')
    }
    jobs.work('mailer', fail, { retry: { backoff: '1h' } })
    await jobs.sendAll([0, 1, 2].map((partition) => ({ value: 'job', partition, delay: '60d' as const })))
    await cluster.advanceTime('59d')
    await cluster.kill(1)
    await cluster.advanceTime('1d')
    expect(attempts).toEqual([1, 1, 1])
    await cluster.kill(2)
    await expect(cluster.advanceTime('1h')).rejects.toThrow('Restart a majority')
    await cluster.kill(3)
    await cluster.advanceTime('30m')
    await Promise.all([1, 2, 3].map((id) => cluster.restart(id)))
    await cluster.advanceTime('28m')
    expect(attempts).toEqual([1, 1, 1])
    await cluster.advanceTime('2m')
    expect(attempts).toEqual([1, 1, 1, 2, 2, 2])
  })

  it('a broker that is cut off -> the others deliver', async () => {
    await simulate({ seed: 2, faults: [] }, async (sim) => {
      const jobs = await createTopic(sim.client(), { partitions: 3 })
      await jobs.sendAll([0, 1, 2].map((partition) => ({ value: 'job', partition, delay: '1h' as const })))
      sim.cluster.partition([1], [2, 3, 'scenario'])
      await sim.cluster.advanceTime('1h')
      expect(
        await storedValues(sim.client().topic('jobs', { value: text(), tombstones: true })),
      ).toHaveLength(3)
    })
  })

  it('random faults -> a delayed job runs when it is due, and not before', async () => {
    await simulateMany(
      { seeds: 2, topics: [{ name: 'jobs', partitions: 2 }], limitMs: HOUR_MS },
      async (sim) => {
        const jobs = sim.client().topic('jobs', { value: text() })
        const done = new Set<string>()
        jobs.work('queue', () => done.add('queue'))
        jobs.consume('group', () => done.add('group'), { from: 'beginning' })
        await jobs.send('job', { delay: '90d' })
        await sim.cluster.advanceTime('89d')
        expect([...done]).toEqual([])
        await sim.cluster.advanceTime('1d')
        expect([...done].sort()).toEqual(['group', 'queue'])
      },
    )
  })

  it('retries without end, or the fault "clock" -> an error with the remedy', async () => {
    const endless = simulate({ seed: 1, brokers: 1, faults: [] }, async (sim) => {
      const jobs = await createTopic(sim.client())
      await jobs.send('job')
      jobs.consume('group', () => Promise.reject(new Error('down')), {
        from: 'beginning',
        retry: { attempts: 1_000_000 },
      })
      await sim.cluster.advanceTime('1d')
    })
    await expect(endless).rejects.toThrow('jump: true')
    await expect(
      simulate({ seed: 1, faults: ['clock'] }, (sim) => sim.cluster.advanceTime(1)),
    ).rejects.toThrow('sim.sleep()')
  })
})

describe('advanceTime: the application', () => {
  it('its own clients of two clusters -> each follows the time of its cluster', async () => {
    await using first = await startCluster({ brokers: 1, sockets: true })
    await using second = await startCluster({ brokers: 1, sockets: true })
    await using a = createClient({ bootstrap: first.bootstrap, log: null })
    await using b = createClient({ bootstrap: [second.bootstrap.replace('ws://', '')], log: null })
    await first.advanceTime('30d')
    const seen: string[] = []
    for (const [name, client] of Object.entries({ a, b })) {
      const jobs = await createTopic(client)
      await jobs.send(name)
      jobs.consume(
        'group',
        ({ attempt, timestampMs }) => {
          if (attempt === 1) throw new Error('down')
          seen.push(`${name} ${Math.round((timestampMs - Date.now()) / HOUR_MS)}`)
        },
        { from: 'beginning', retry: { attempts: 2, backoff: '1h' } },
      )
    }
    await second.whenIdle()
    await first.advanceTime('1h')
    expect(seen).toEqual(['a 720'])
    await second.advanceTime('1h')
    expect(seen).toEqual(['a 720', 'b 0'])
    await b.close()
    await second.stop()
    expect(findTestClock(second.bootstrap)).toBeNull()
  })

  it('"at" from a Date that the cluster has left behind -> a warning', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const log = { debug() {}, info() {}, warn: vi.fn(), error() {} }
    const jobs = await createTopic(cluster.client({ log }))
    await cluster.advanceTime('2h')
    await jobs.send('right', { at: cluster.now() + HOUR_MS })
    expect(log.warn).not.toHaveBeenCalled()
    await jobs.send('wrong', { at: new Date(Date.now() + HOUR_MS) })
    expect(JSON.stringify(log.warn.mock.calls)).toContain('cluster.now()')
  })

  it('a job that schedules the next -> runs once for each day', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client())
    let runs = 0
    jobs.work('daily', () => jobs.send(`${++runs}`, { delay: '1d' }))
    await jobs.send('0', { delay: '1d' })
    await cluster.advanceTime('30d')
    expect(runs).toBe(30)
  })

  it('fake timers -> a faked Date can follow the cluster, but may not move it first', async () => {
    vi.useFakeTimers({ now: Date.UTC(2040, 0, 1) })
    onTestFinished(() => void vi.useRealTimers())
    await using cluster = await startCluster({ brokers: 1 })
    const jobs = await createTopic(cluster.client())
    await jobs.send('job', { delay: '1h' })
    await cluster.advanceTime('59m')
    await using other = await startCluster({ brokers: 1 })
    vi.setSystemTime(cluster.now())
    await cluster.whenIdle()
    expect(await storedValues(jobs)).toEqual([])
    await cluster.advanceTime('1m')
    expect(await storedValues(jobs)).toEqual(['job'])
    await expect(other.advanceTime('59m')).rejects.toThrow('Date has been moved')
  })
})

it('advanceTime: a slow handler -> is awaited; past the timeout, the error names handlerWait', async () => {
  await simulate({ seed: 1, brokers: 1, faults: [] }, async (sim) => {
    const jobs = sim.client().topic('jobs', { value: text() })
    await jobs.create()
    const finished: string[] = []
    jobs.work('slow', ({ value }) => sim.sleep(10_000).then(() => finished.push(value)))
    await jobs.send('first', { delay: '1h' })
    await jobs.send('second', { delay: '2h' })

    await sim.cluster.advanceTime('1h')
    expect(finished).toEqual(['first'])
    const error = await sim.cluster.advanceTime('1h', { timeout: '5s' }).catch((thrown: unknown) => thrown)
    expect(String(error)).toContain('set "handlerWait"')
  })
})
