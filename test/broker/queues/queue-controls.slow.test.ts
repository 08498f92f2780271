// Pause, order and limits in a cluster with real workers, on virtual time.

import { afterEach, describe, expect, it } from 'vitest'
import { type QueueRecord, type QueueWorkerOptions, text } from '../../../src/index.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { sleep } from '../../simulation/run/operator.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage

async function start(partitions: number, count: number, keyOf?: (index: number) => string) {
  const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 }
  stage = await startStage({ seed: 1, nodes: 3, settings })
  const { client, clock } = stage.cluster.client()
  const jobs = client.topic('jobs', { value: text() })
  await stage.done(jobs.create({ partitions }))
  await stage.done(
    Promise.all(
      Array.from({ length: count }, (_, i) =>
        jobs.send(`${i}`, { partition: i % partitions, key: keyOf?.(i) ?? null }),
      ),
    ),
  )
  const runs: { value: string; partition: number; atMs: number; running: number }[] = []
  const running = new Set<AbortSignal>()
  const work = (options: QueueWorkerOptions, handle: (record: QueueRecord<string>) => unknown = () => {}) =>
    stage.cluster
      .client()
      .client.topic('jobs', { value: text() })
      .work(
        'q',
        async (record) => {
          const { value, partition, signal } = record
          running.add(signal)
          runs.push({
            value,
            partition,
            atMs: clock.monotonicMs(),
            running: [...running].filter(({ aborted }) => !aborted).length,
          })
          try {
            await handle(record)
          } finally {
            running.delete(signal)
          }
        },
        { concurrency: 10, onError: () => {}, ...options },
      )
  const setPaused = (isPaused: boolean) =>
    stage.done(client.admin.groups.alterConfigs({ group: 'q', set: { 'share.paused': `${isPaused}` } }))
  return { client, jobs, runs, work, setPaused, wait: (ms: number) => sleep(clock, ms) }
}

async function leaderOf(topic: string): Promise<SimulatedNode> {
  return (await stage.findTopic(topic)).leaders[0]!
}

afterEach(() => {
  expect(stage.failures).toEqual([])
})

describe('pause', () => {
  it('JOB-15: a backoff ends, the leader changes, a worker joins -> no delivery until the resume', async () => {
    const { jobs, runs, work, setPaused, wait } = await start(1, 2)
    const options = { retry: { backoff: '3s' }, lockDuration: '1s' } as const
    const worker = work(options, async ({ value, attempt }) => {
      if (value === '0' && attempt === 1) throw new Error('later')
      if (value === '1') await wait(4_000)
    })
    await stage.until(() => runs.length === 2)
    await setPaused(true)
    await stage.pass(1_250)
    await stage.done(jobs.send('2'))
    await stage.pass(5_000)
    const leader = await leaderOf('jobs')
    leader.losePower()
    work(options)
    await stage.pass(25_000)
    expect(runs).toHaveLength(2)
    expect(worker.health().progressing).toBe(true)
    await setPaused(false)
    await stage.pass(2_000)
    expect(runs.map(({ value }) => value).toSorted()).toEqual(['0', '0', '1', '2'])
  })
})

describe('order by key', () => {
  it('JOB-17: the write of an accept hangs, and the leader dies -> the next job has not run before', async () => {
    const { runs, work, wait } = await start(1, 3, () => 'k')
    work({ orderByKey: true }, () => wait(200))
    await stage.until(() => runs.length === 1)
    const leader = await leaderOf('jobs')
    for (const { name } of stage.nodes) if (name !== leader.name) stage.network.blockOneWay(leader.name, name)
    await stage.pass(900)
    expect(runs).toHaveLength(1)
    leader.losePower()
    await stage.until(() => runs.length === 4)
    expect(runs.map(({ value }) => value)).toEqual(['0', '0', '1', '2'])
  })

  it('JOB-18: the first job of a key is aborted -> the next is delivered', async () => {
    const { client, jobs, runs, work } = await start(1, 0)
    work({ orderByKey: true })
    const aborted = client.transaction(async (tx) => {
      await jobs.send('aborted', { key: 'k', tx })
      await jobs.send('next', { key: 'k' })
      throw new Error('declined')
    })
    await expect(stage.done(aborted)).rejects.toThrow('declined')
    await stage.pass(3_000)
    expect(runs.map(({ value }) => value)).toEqual(['next'])
  })

  it('JOB-19: a long job with 11,000 behind it, and idle workers -> their fetches stay parked', async () => {
    const { runs, work, wait } = await start(1, 11_000, () => 'k')
    const workers = Array.from({ length: 10 }, () =>
      work({ orderByKey: true, deadLetter: false }, () => wait(60_000)),
    )
    await stage.pass(3_000)
    const topic = await stage.findTopic('jobs')
    const broker = topic.leaders[0]!.server!.broker!
    const before = broker.counters.topic(topic.id).fetchRequests
    await stage.pass(15_000)
    expect(broker.counters.topic(topic.id).fetchRequests - before).toBeLessThanOrEqual(30)
    expect([...broker.shares.loadedPartitions()][0]!.status.hold).toMatchObject({
      blockingOffset: 0,
      isLookaheadFull: true,
    })
    expect([runs.length, workers.every((worker) => worker.health().progressing)]).toEqual([1, true])
  })
})

describe('JOB-21: limits', () => {
  it.each([
    { jobMs: 10, workers: 3, concurrency: 10 },
    { jobMs: 6_000, workers: 1, concurrency: 1 },
  ])(
    'a limit of 1 on 12 partitions, %j -> one job at a time, and the partitions take turns',
    async ({ jobMs, workers, concurrency }) => {
      const { runs, work, wait } = await start(12, 120)
      for (let i = 0; i < workers; i++) work({ globalConcurrency: 1, concurrency }, () => wait(jobMs))
      await stage.until(() => runs.length === 16, 3_000 + 16 * (jobMs + 50))
      expect(Math.max(...runs.map(({ running }) => running))).toBe(1)
      expect(new Set(runs.map(({ partition }) => partition)).size).toBe(12)
    },
  )

  it('long jobs, and the coordinator dies -> its successor keeps the limit, and leaks no permit', async () => {
    const { runs, work, wait } = await start(6, 60)
    work({ globalConcurrency: 4 }, () => wait(50_000))
    await stage.until(() => runs.length === 4)
    const coordinator = await leaderOf('__consumer_offsets')
    coordinator.kill()
    await stage.pass(60_000)
    expect(Math.max(...runs.map(({ running }) => running))).toBe(4)
    expect([runs.length >= 8, runs.at(-1)!.running]).toEqual([true, 4])
  })

  it('a leader has no coordinator for 30 s -> it ends its locks before they are granted again', async () => {
    const { runs, work, wait } = await start(1, 1)
    work({ globalConcurrency: 1, deadLetter: false }, () => wait(100_000))
    await stage.until(() => runs.length === 1)
    const leader = await leaderOf('jobs')
    for (const node of stage.nodes) if (node !== leader) node.losePower()
    await stage.pass(31_000)
    expect([...leader.server!.broker!.shares.loadedPartitions()]).toEqual([])
  })

  it.each([10, 200])(
    '%i a second on 12 partitions, and the coordinator dies -> at least 90 %%, within the burst',
    async (max) => {
      const { runs, work } = await start(12, 22 * max)
      for (let i = 0; i < 5; i++) work({ rateLimit: { max, per: '1s' } })
      await stage.until(() => runs.length > 0)
      await stage.pass(8_000)
      const coordinator = await leaderOf('__consumer_offsets')
      coordinator.kill()
      await stage.pass(12_000)
      expect(runs.length).toBeGreaterThanOrEqual(18 * max)
      const allowed = max + Math.ceil(max / 4)
      expect(runs.filter(({ atMs }, i) => i >= allowed && atMs - runs[i - allowed]!.atMs < 1_000)).toEqual([])
    },
  )
})
