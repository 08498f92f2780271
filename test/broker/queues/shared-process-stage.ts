import { expect, onTestFinished } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { QueueWorkerOptions } from '../../../src/client/typed/workers/queue-worker-options.ts'
import { VirtualCluster } from '../../scenarios/virtual-cluster.ts'

type WorkOptions = Pick<
  QueueWorkerOptions<string, string>,
  'retry' | 'concurrency' | 'lockDuration' | 'orderByKey' | 'globalConcurrency'
>

export async function start(values: readonly string[]) {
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
  const work = (options: WorkOptions) => {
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

export async function checkCrashingJob(given: WorkOptions): Promise<void> {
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
}
