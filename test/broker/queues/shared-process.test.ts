// A broker and its workers in one process, as with startBroker: they crash and pause together.
import { describe, expect, it, onTestFinished } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { QueueWorkerOptions } from '../../../src/client/typed/workers/queue-worker-options.ts'
import { VirtualCluster } from '../../scenarios/virtual-cluster.ts'

async function start(values: readonly string[]) {
  const settings = { 'offsets.topic.num.partitions': 1, 'group.share.persist.deliveries': 'true' }
  const virtual = new VirtualCluster({ seed: 1, nodes: 1, settings })
  onTestFinished(() => expect(virtual.failures).toEqual([]))
  const node = virtual.cluster.nodes[0]!
  node.start()
  await virtual.untilAllReady()
  const { client } = virtual.cluster.client()
  const jobs = client.topic('jobs', { value: text() })
  await virtual.done(jobs.create({ queue: true }))
  for (const value of values) await virtual.done(jobs.send(value, { key: 'k' }))
  const runs: string[] = []
  /** The job "endless" never finishes. */
  const work = (
    options: Pick<
      QueueWorkerOptions<string, string>,
      'retry' | 'concurrency' | 'lockDuration' | 'orderByKey' | 'globalConcurrency'
    >,
  ) => {
    const application = virtual.cluster.client()
    application.client.topic('jobs', { value: text() }).work(
      'workers',
      async ({ value, attempt }) => {
        runs.push(`${value} ${attempt}`)
        if (value === 'endless') await new Promise(() => {})
      },
      options,
    )
    return application.clock
  }
  const untilRun = (run: string) => virtual.until(() => runs.includes(run), 60_000)
  const letters = async () => {
    await virtual.pass(5_000)
    return (await virtual.done(client.deadLetters.list({ topic: 'jobs', group: 'workers' }))).letters.map(
      ({ source }) => source,
    )
  }
  return { virtual, node, jobs, runs, work, untilRun, letters }
}

describe("workers in the broker's process", () => {
  it.each([{}, { concurrency: 4 }, { orderByKey: true }, { globalConcurrency: 1 }])(
    'a job ends the process as it starts, with %o -> each crash counts, and only that job becomes a dead letter',
    async (given) => {
      const { virtual, node, runs, work, untilRun, letters } = await start(['before', 'endless', 'after'])
      const options = { ...given, retry: { attempts: 2 } }
      for (const attempt of [1, 2]) {
        const application = work(options)
        await untilRun(`endless ${attempt}`)
        application.halt()
        node.kill()
        node.start()
        await virtual.untilAllReady()
      }
      work(options)
      expect(await letters()).toMatchObject([
        { attempts: 2, error: { message: expect.stringContaining('The broker crashed') } },
      ])
      expect(runs.filter((run) => run.startsWith('endless'))).toEqual(['endless 1', 'endless 2'])
      expect(runs.at(-1)).toMatch(/^after/)
    },
  )

  it('the broker stops gracefully during the only attempt of a worker elsewhere -> the attempt does not count', async () => {
    const { virtual, node, runs, work, untilRun, letters } = await start(['endless'])
    work({ retry: { attempts: 1 }, concurrency: 2 })
    await untilRun('endless 1')
    node.stop()
    await virtual.until(() => node.currentIncarnation === null)
    node.start()
    expect(await letters()).toEqual([])
    expect(runs).toEqual(['endless 1', 'endless 1'])
  })

  it('storing a delivery takes longer than the lock -> the job still gets its only attempt', async () => {
    const { virtual, node, jobs, runs, work, untilRun, letters } = await start(['first'])
    work({ retry: { attempts: 1 }, lockDuration: '1s' })
    await untilRun('first 1')
    node.disk.extraDelayMs = () => 800
    await virtual.done(jobs.send('slow'))
    await untilRun('slow 1')
    node.disk.extraDelayMs = () => 0
    expect(await letters()).toEqual([])
    expect(runs).toEqual(['first 1', 'slow 1'])
  })

  it('the process pauses beyond the session of the broker, but within the lock -> the job keeps its lock', async () => {
    const { virtual, node, runs, work, untilRun } = await start(['endless'])
    const application = work({ concurrency: 2 })
    await untilRun('endless 1')
    for (let i = 0; i < 10; i++) {
      for (const part of [node, application]) part.pause()
      await virtual.pass(5_000)
      for (const part of [node, application]) part.resume()
      await virtual.pass(1_030)
    }
    expect(virtual.events).not.toContain('broker-fenced')
    expect(runs).toEqual(['endless 1'])
  })
})
