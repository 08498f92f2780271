// What applications do on a slow cluster. Each function uses one feature from its first request to its stored result.
import { PermanentError, type QueueWorkerOptions, text } from '../../../src/client/node.ts'
import { demand } from '../invariants/violation.ts'
import { PARTITIONS, type SlowApplication, valuesOf } from './slow-application.ts'

interface Worker {
  readonly done: Promise<unknown>
  close(): Promise<unknown>
}

/** Nothing restarts the worker, so an error that ends it fails the run. */
async function whileRunning(
  app: SlowApplication,
  worker: Worker,
  steps: () => Promise<unknown>,
): Promise<void> {
  const ended = worker.done.catch((cause: unknown) => {
    throw new Error(`PROGRESS: the worker of ${app.name} has ended`, { cause })
  })
  await Promise.race([steps(), ended])
  // A shutdown waits only briefly for its last commit.
  await worker.close().catch(() => {})
}

function untilCommitted(app: SlowApplication, offset: number): Promise<void> {
  return app.until(`commits offset ${offset}`, async () => {
    const { partitions } = await app.client.admin.groups.describe(app.name)
    return partitions.filter(({ position }) => (position ?? 0) >= offset).length >= PARTITIONS
  })
}

export async function group(app: SlowApplication): Promise<void> {
  const { topic, name } = app
  await whileRunning(
    app,
    topic.consume(name, () => {}),
    async () => {
      await app.send('first')
      await untilCommitted(app, 1)
      let hasRebalanced = false
      const second = topic.consume(name, () => {
        hasRebalanced = true
      })
      await whileRunning(app, second, async () => {
        while (!hasRebalanced) await Promise.all([app.send('rebalance'), app.pause()])
        await untilCommitted(app, 2)
      })
    },
  )
}

export async function queue(app: SlowApplication, options: QueueWorkerOptions = {}): Promise<void> {
  const { name: topic, client } = app
  const set = { 'retention.wait.for.queues': 'true', 'retention.bytes': '0' }
  await app.retry('lets finished jobs expire', () => client.admin.alterConfigs({ topic, set }))
  await runJobs(app, options)
  await app.until('deletes the finished jobs', async () => {
    const offsets = await client.admin.listOffsets({ topic })
    return [...offsets.values()].every(({ logStartOffset }) => logStartOffset >= 2)
  })
}

export async function runJobs(app: SlowApplication, options: QueueWorkerOptions = {}): Promise<void> {
  const { topic, name, client } = app
  const done = new Set<string>()
  const worker = topic.work(name, ({ value }) => done.add(value), {
    deadLetter: false,
    concurrency: 10,
    ...options,
  })
  await whileRunning(app, worker, async () => {
    for (const round of ['first', 'second']) {
      const jobs = await app.send(round)
      await app.until(`runs ${jobs.join()}`, () => jobs.every((job) => done.has(job)))
    }
    await app.until('finishes the jobs', async () => {
      const { topics } = await client.admin.queues.describe(name)
      return (
        topics.flatMap(({ partitions }) => partitions).filter(({ startOffset }) => (startOffset ?? 0) >= 2)
          .length === PARTITIONS
      )
    })
  })
}

export function limitedQueue(app: SlowApplication): Promise<void> {
  return queue(app, { orderByKey: true, globalConcurrency: 2, rateLimit: { max: 10, per: '1s' } })
}

export async function replay(app: SlowApplication): Promise<void> {
  const { topic, name, client } = app
  const done = new Set<string>()
  let isFixed = false
  const worker = topic.work(
    name,
    ({ value }) => {
      if (!isFixed) throw new PermanentError('broken')
      done.add(value)
    },
    { concurrency: 10 },
  )
  await whileRunning(app, worker, async () => {
    await app.read(await app.send('job'), `dlq.${name}.${name}`)
    isFixed = true
    await app.retry('replays', () => client.deadLetters.replay({ topic: name, group: name }))
    await app.until('runs the replayed jobs', () => done.size === PARTITIONS)
  })
}

export async function timers(app: SlowApplication): Promise<void> {
  await app.read(await app.send('timer', { delay: 1_000 }))
}

export async function transactions(app: SlowApplication): Promise<void> {
  for (const values of [valuesOf('first'), valuesOf('second')]) {
    await app.retry(`commits ${values.join()}`, () =>
      app.client.transaction((tx) =>
        Promise.all(values.map((value, partition) => app.topic.send(value, { partition, tx }))),
      ),
    )
    await app.read(values)
  }
}

export async function exactlyOnce(app: SlowApplication): Promise<void> {
  const { topic, name, client } = app
  const output = client.topic('output', { value: text() })
  await app.createTopic('output')
  const worker = topic.consume(
    name,
    ({ partition, offset, tx }) => output.send(`${offset}-${partition}`, { tx }),
    { exactlyOnce: true, from: 'beginning' },
  )
  await whileRunning(app, worker, async () => {
    await app.send('first')
    await app.send('second')
    const seen = await app.read([...valuesOf('0'), ...valuesOf('1')], 'output')
    demand(new Set(seen).size === seen.length, 'EXACTLY-ONCE', () => `the output is ${seen.join()}`)
  })
}
