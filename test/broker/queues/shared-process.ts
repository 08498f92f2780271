import { expect } from 'vitest'
import { text } from '../../../src/client/node.ts'
import type { QueueWorkerOptions } from '../../../src/client/typed/workers/queue-worker-options.ts'
import { startStage } from '../../support/stage.ts'

type WorkOptions = Pick<
  QueueWorkerOptions<string, string>,
  'retry' | 'concurrency' | 'lockDuration' | 'orderByKey' | 'globalConcurrency'
>

export async function start(values: readonly string[]) {
  const settings = { 'offsets.topic.num.partitions': 1, 'group.share.persist.deliveries': 'true' }
  const stage = await startStage({ seed: 1, nodes: 1, settings })
  const node = stage.node(1)
  const client = stage.newClient()
  const jobs = client.topic('jobs', { value: text() })
  await stage.done(jobs.create({ queue: true }))
  for (const value of values) await stage.done(jobs.send(value, { key: 'k' }))
  const runs: string[] = []
  /** The job "endless" never finishes. */
  const work = (options: WorkOptions) => {
    const application = stage.cluster.client()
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
  const untilRun = (run: string) => stage.until(() => runs.includes(run), 60_000)
  const letters = async () => {
    await stage.pass(5_000)
    return (await stage.done(client.deadLetters.list({ topic: 'jobs', group: 'workers' }))).letters.map(
      ({ source }) => source,
    )
  }
  return { stage, node, jobs, runs, work, untilRun, letters }
}

export async function checkCrashingJob(given: WorkOptions): Promise<void> {
  const { stage, node, runs, work, untilRun, letters } = await start(['before', 'endless', 'after'])
  const options = { ...given, retry: { attempts: 2 } }
  for (const attempt of [1, 2]) {
    const application = work(options)
    await untilRun(`endless ${attempt}`)
    application.halt()
    node.kill()
    node.start()
    await stage.untilAllReady()
  }
  work(options)
  expect(await letters()).toMatchObject([
    { attempts: 2, error: { message: expect.stringContaining('The broker crashed') } },
  ])
  expect(runs.filter((run) => run.startsWith('endless'))).toEqual(['endless 1', 'endless 2'])
  expect(runs.at(-1)).toMatch(/^after/)
}
