// Crosses erasure and cancellation with every place in which a job can be. Bob's job is always in the same place as Ada's, and must run.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { PermanentError, text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { filesContaining } from '../../io/storage/file-search.ts'

const queue = 'q'
const VALUES = { ada: 'secret of ada', bob: 'value of bob' }
const KEYS = ['ada', 'bob'] as const
const SETTINGS = { 'offsets.topic.num.partitions': 1, 'timer.topic.num.partitions': 1 }

async function startWorld(store: string) {
  const cluster = await startCluster({ brokers: 1, settings: { ...SETTINGS, 'remote.storage.url': store } })
  onTestFinished(() => cluster.stop())
  const client = cluster.client({ log: null })
  const jobs = client.topic('jobs', { value: text() })
  const results = client.topic('results', { value: text() })
  const started: string[] = []
  const work = (handle: (job: { value: string; signal: AbortSignal }) => unknown = () => {}) =>
    jobs.work(
      queue,
      async (job) => {
        started.push(job.value)
        await handle(job)
        return 'done'
      },
      { results, concurrency: 2, retry: { backoff: '30m', maxBackoff: '30m' } },
    )
  const send = async (options = {}) => {
    for (const key of KEYS) await jobs.send(VALUES[key], { key, id: 'job', ...options })
  }
  /** The error quotes the value, as those of mail servers and databases do. */
  const failOnce = async (Failure: new (message: string) => Error) => {
    const worker = work(({ value }) => Promise.reject(new Failure(`cannot deliver "${value}"`)))
    await worker.ready()
    await cluster.advanceTime(0)
    await worker.close()
  }
  return {
    ...{ cluster, client, jobs, results, started, work, send, failOnce },
    job: (key: string) => jobs.job({ queue, id: 'job', key }),
    bury: () => send().then(() => failOnce(PermanentError)),
    replay: (options = {}) => client.deadLetters.replay({ topic: 'jobs', group: queue, ...options }),
    filesWith: (value: string) =>
      filesContaining(cluster.fileSystem(1) as MemoryFileSystem, '/data', [value]),
  }
}

type World = Awaited<ReturnType<typeof startWorld>>

async function start() {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-erasure-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const storeAt = (name: string) => pathToFileURL(join(directory, name)).href
  const world = await startWorld(storeAt('old'))
  await world.jobs.create({ partitions: 1, queue: true, keyIndex: true })
  await world.results.create({ partitions: 1, keyIndex: true })
  const first = world.work()
  await first.ready()
  await first.close()
  return { world, storeAt }
}

interface Place {
  readonly arrange: (world: World) => Promise<unknown>
  /** Default: `job.cancel()`, which must confirm it. */
  readonly cancel?: (world: World) => Promise<unknown>
  readonly release?: (world: World) => Promise<unknown>
  /** The job has ended before the cancellation, which therefore leaves it alone. */
  readonly hasEnded?: true
  readonly hasNoId?: true
}

const cancelTimer = ({ jobs }: World) => jobs.cancelTimer('timer-1')

const PLACES: Record<string, Place> = {
  waiting: { arrange: ({ send }) => send() },
  'delayed, with an id': { arrange: ({ send }) => send({ delay: '1h' }) },
  'delayed, without an id': {
    arrange: ({ jobs }) =>
      Promise.all(
        KEYS.map((key, i) => jobs.send(VALUES[key], { key, delay: '1h', timerId: `timer-${i + 1}` })),
      ),
    cancel: cancelTimer,
    hasNoId: true,
  },
  scheduled: {
    arrange: ({ jobs }) =>
      Promise.all(KEYS.map((key, i) => jobs.schedule(`timer-${i + 1}`, VALUES[key], { key, every: '1d' }))),
    cancel: cancelTimer,
    hasNoId: true,
  },
  'in backoff': { arrange: ({ send, failOnce }) => send().then(() => failOnce(Error)) },
  'a dead letter': { arrange: ({ bury }) => bury(), release: ({ replay }) => replay(), hasEnded: true },
  'a dead letter that goes back to its topic': {
    arrange: ({ bury }) => bury(),
    release: ({ replay }) => replay({ toSource: true }),
    hasEnded: true,
    hasNoId: true,
  },
  'a waiting replay': { arrange: ({ bury, replay }) => bury().then(() => replay()) },
  'a replay in backoff': {
    async arrange({ bury, replay, failOnce }) {
      await bury()
      await replay()
      await failOnce(Error)
    },
  },
}

const EVENTS: Record<string, (world: World, storeAt: (name: string) => string) => Promise<World>> = {
  'nothing else': async (world) => world,
  async 'a power loss'(world) {
    await world.cluster.losePower(1)
    await world.cluster.restart(1)
    return world
  },
  async 'a restore'({ client, cluster }, storeAt) {
    await client.admin.backups.create()
    await cluster.stop()
    const restored = await startWorld(storeAt('new'))
    const { restores } = restored.client.admin
    await restores.wait(await restores.start({ from: storeAt('old') }), { until: 'complete' })
    return restored
  },
}

const codeOf = (result: Promise<unknown>) => result.catch(({ code }) => code)

describe.each(['erased', 'cancelled'] as const)('a job that is %s', (action) => {
  const rows = Object.keys(PLACES).flatMap((place) => Object.keys(EVENTS).map((event) => ({ place, event })))

  it.each(rows)('while $place, then $event -> only the other job runs', async ({ place: name, event }) => {
    const place = PLACES[name]!
    const { world: before, storeAt } = await start()
    await place.arrange(before)
    if (action === 'erased') await before.jobs.erase('ada')
    else if (place.cancel) await place.cancel(before)
    else expect((await before.job('ada').cancel()).state).toBe(place.hasEnded ? 'failed' : 'cancelled')

    const world = await EVENTS[event]!(before, storeAt)
    const { cluster, jobs, results, started, job } = world
    started.length = 0
    await place.release?.(world)
    await world.work().ready()
    await cluster.advanceTime('1d')

    const runs = action === 'cancelled' && place.hasEnded
    expect(started.toSorted()).toEqual(runs ? [VALUES.ada, VALUES.bob] : [VALUES.bob])
    if (!place.hasNoId) expect(await job('bob').result({ results })).toBe('done')
    if (action === 'cancelled') {
      if (place.hasNoId || name === 'delayed, with an id') return
      expect(await codeOf(job('ada').result({ results }))).toBe(runs ? 'done' : 'JOB_CANCELLED')
      return
    }
    expect(await job('ada').status()).toMatchObject({ state: 'unknown', lastError: null })
    expect(await codeOf(job('ada').result({ results }))).toBe('RESULT_UNAVAILABLE')
    expect(await jobs.erasureStatus('ada')).toMatchObject({ complete: true, pending: [] })
    expect(world.filesWith(VALUES.ada)).toEqual([])
  })

  it('while it runs -> its signal aborts, and neither its result nor its error is stored', async () => {
    const { world } = await start()
    const { cluster, jobs, results, job, started } = world
    const [running, ended] = [deferred<void>(), deferred<void>()]
    world.work(async ({ value, signal }) => {
      if (value !== VALUES.ada) return
      running.resolve()
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      ended.resolve()
      throw new PermanentError(`cannot deliver "${value}"`)
    })
    await world.send()
    await running.promise
    const { receipt } = await job('ada').status()
    const result = codeOf(jobs.result(receipt!, { queue, results }))
    await (action === 'erased' ? jobs.erase('ada') : job('ada').cancel())
    await ended.promise
    expect(await result).toBe('RESULT_UNAVAILABLE')
    await cluster.advanceTime('1d')
    expect(started.toSorted()).toEqual([VALUES.ada, VALUES.bob])
    if (action === 'erased') expect(await jobs.erasureStatus('ada')).toMatchObject({ complete: true })
    expect(world.filesWith(action === 'erased' ? VALUES.ada : 'cannot deliver')).toEqual([])
  })
})
