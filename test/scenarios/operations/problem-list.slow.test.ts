// The problems that brokers report, as the health check and the metrics show them.

import { afterEach, describe, expect, it } from 'vitest'
import {
  type Client,
  PermanentError,
  type QueueWorker,
  type QueueWorkerOptions,
  text,
} from '../../../src/index.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let client: Client
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
const jobs = () => client.topic('jobs', { value: text() })
const send = (...values: string[]): Promise<unknown> =>
  done(jobs().sendAll(values.map((value) => ({ value }))))

async function start(settings: Record<string, string | number> = {}): Promise<void> {
  stage = await startStage({
    seed: 1,
    nodes: 3,
    settings: { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1, ...settings },
  })
  client = stage.newClient()
  await done(client.admin.createTopic({ name: 'jobs' }))
}

/** The value of a record says what its handler does. */
async function work(options: QueueWorkerOptions = {}): Promise<QueueWorker> {
  const worker = jobs().work(
    'q',
    async ({ value }) => {
      if (value === 'hang') await new Promise(() => {})
      if (value === 'slow')
        await new Promise<void>((resolve) =>
          stage.node(1).server!.broker!.environment.clock.setTimer(10_000, resolve),
        )
      if (value === 'fail') throw new Error('later')
      if (value === 'bad') throw new PermanentError('never')
    },
    { retry: { backoff: '1h' }, shutdownTimeout: 0, ...options },
  )
  await done(worker.ready())
  await stage.pass(3_000)
  return worker
}

/** The samples of `vltava_problems` above 0 on all running nodes, and the number of nodes that have the metric. */
async function scraped(): Promise<{ readonly samples: string[]; readonly reporters: number }> {
  const bodies: string[] = []
  for (const { server } of stage.nodes)
    if (server !== null) bodies.push(String((await done(new MetricsEndpoint(server).scrape())).body))
  const found = bodies.join('').matchAll(/^vltava_problems\{code="(.*)",severity="(.*)"\} (\d+)$/gm)
  return {
    samples: [...found]
      .flatMap(([, code, severity, count]) => Array<string>(Number(count)).fill(`${severity} ${code}`))
      .sort(),
    reporters: bodies.filter((body) => body.includes('\nvltava_problems{')).length,
  }
}

/** The strict status and the codes, which the metrics must have too. */
async function summary(): Promise<string> {
  const { status, problems, notices } = await done(client.admin.cluster.health({ strict: true }))
  const all = [...problems, ...notices]
  expect(await scraped()).toEqual({
    samples: all.map(({ severity, code }) => `${severity} ${code}`).sort(),
    reporters: 1,
  })
  return [status, ...all.map(({ code }) => code)].join(' ')
}

afterEach(() => {
  expect(stage.failures).toEqual([])
  expect(stage.events).not.toContain('problems-not-measured')
})

describe('the problems of queues', () => {
  it('a worker is idle, then slow, then hangs -> stalled only then, which holds up no restart', async () => {
    await start()
    await work()
    await stage.pass(35_000)
    await send('slow', 'slow', 'slow', 'slow', 'hang', 'ok')
    expect(await summary()).toBe('healthy')
    await stage.pass(38_000)
    expect(await summary()).toBe('healthy')
    await stage.pass(35_000)
    expect(await summary()).toBe('degraded queue-stalled')
    expect((await done(client.admin.cluster.health())).status).toBe('healthy')
  })

  it('too many records are in backoff -> at its limit', async () => {
    await start()
    await done(
      client.admin.groups.alterConfigs({ group: 'q', set: { 'share.partition.max.backoff.records': '100' } }),
    )
    await send(...Array(150).fill('fail'))
    await work({ concurrency: 10 })
    expect(await summary()).toBe('degraded queue-at-limit')
  })

  it('a backlog without a worker is deleted -> a notice, and then a warning that outlasts the next worker', async () => {
    await start()
    await send('ok')
    await done((await work()).close())
    await send('ok', 'ok', 'ok')
    await stage.pass(3_000)
    expect(await summary()).toBe('healthy queue-without-workers')
    await done(client.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 4 }))
    expect(await summary()).toBe('degraded queue-losing-records')
    await work()
    expect(await summary()).toBe('degraded queue-losing-records')
  })

  it.each(['dlq.jobs.q', 'failed'])(
    'a dead letter in %s -> a notice until it is skipped',
    async (deadLetter) => {
      await start()
      await send('bad')
      await work({ deadLetter })
      expect(await summary()).toBe('healthy dead-letters-pending')
      await done(client.deadLetters.skip({ deadLetterTopic: deadLetter }))
      expect(await summary()).toBe('healthy')
    },
  )

  it('ACLs hide the queue -> its problem counts, without its name', async () => {
    await start({ authorizer: 'on', login: 'required' })
    const auth = { user: 'watcher', password: 'a-long-enough-password' }
    await done(client.admin.users.create({ name: auth.user, password: auth.password, iterations: 4_096 }))
    await done(
      client.admin.acls.add({ principal: 'User:watcher', operation: 'describe', resource: 'cluster' }),
    )
    await done((await work()).close())
    await send('ok')
    expect(await summary()).toBe('healthy queue-without-workers')
    const health = await done(stage.newClient({ options: { auth } }).admin.cluster.health())
    expect(health.notices).toMatchObject([{ code: 'queue-without-workers' }])
    expect(JSON.stringify(health)).not.toMatch(/jobs|"q\\"/)
  })
})

describe('the problems of brokers', () => {
  it('the scrubber finds damage that only a broker that is down could repair -> degraded, and its disk must be kept', async () => {
    await start({ 'log.scrub.interval.ms': 5_000, 'min.insync.replicas': 1 })
    const { topicId } = await done(
      client.admin.createTopic({ name: 't', replicationFactor: 2, configs: { 'segment.bytes': '16384' } }),
    )
    const producer = client.producer()
    for (let i = 0; i < 3; i++) await done(producer.send({ topic: 't', value: new Uint8Array(10_000) }))
    const { replicas } = (await done(client.admin.describeTopic('t'))).partitions[0]!
    const [damaged, intact] = replicas.map((id) => stage.node(id))
    intact!.kill()
    await stage.pass(15_000)
    expect(damaged!.disk.fileSystem.flip(`/data/topics/${topicId}/0/${'0'.repeat(20)}.log`, 900, 1)).toBe(
      true,
    )
    await stage.pass(10_000)
    expect(await summary()).toBe('degraded broker-down partitions-under-replicated logs-damaged')
    expect((await done(client.admin.cluster.health())).problems[0]!.advice).toContain('do not erase its disk')
    intact!.start()
    await done(client.admin.cluster.health({ waitMs: 50_000 }))
    expect(await summary()).not.toContain('logs-damaged')
  })

  it('the reporter dies, and then the majority -> the metrics come from the next broker, and from the survivor', async () => {
    await start()
    stage.node(1).kill()
    await stage.pass(15_000)
    expect(await summary()).toBe('degraded broker-down partitions-under-replicated')
    stage.node(2).kill()
    await stage.pass(15_000)
    expect((await scraped()).samples).toContain('unavailable no-controller')
  })

  it('a broker freezes -> a scrape neither waits for the check nor repeats a healthy result, and the next one has the cause', async () => {
    await start()
    const endpoint = new MetricsEndpoint(stage.node(1).server!)
    const scrape = async (): Promise<string> => String((await done(endpoint.scrape())).body)
    expect(await scrape()).not.toMatch(/^vltava_problems.* 1$/m)
    await stage.pass(10_000)
    stage.node(3).pause()
    expect(await scrape()).toContain('vltava_problems{code="problems-unchecked",severity="unknown"} 1')
    await stage.pass(10_000)
    const next = await scrape()
    expect(next).toMatch(/^vltava_problems\{code="broker-(down|unreachable)",severity="degraded"\} 1$/m)
    expect(next).not.toContain('code="problems-unchecked",severity="unknown"} 1')
  })
})
