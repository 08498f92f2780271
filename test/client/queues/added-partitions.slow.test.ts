import { Readable } from 'node:stream'
import kafkajs from 'kafkajs'
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { type Log, silentLog } from '../../../src/base/log.ts'
import { GroupCoordinator } from '../../../src/broker/groups/group-coordinator.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { OneShotReader } from '../../../src/client/session/one-shot-reader.ts'
import { type Client, RetryLater, text, VltavaError } from '../../../src/index.ts'
import { simulate, startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { capture } from '../../cli/capture.ts'

const warn = vi.fn()
const log: Log = { ...silentLog, warn, child: () => log }
let cluster: TestCluster
let client: Client

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true, log })
  client = cluster.client({ log })
})
afterAll(() => cluster.stop())

/** Leaves a queue without workers, whose only job is finished or in backoff. */
async function createQueue(name: string, { orderByKey = true, isDrained = false } = {}): Promise<void> {
  const topic = client.topic(name, { value: text() })
  await topic.create({ queue: true, partitions: 1 })
  await topic.send('open', { key: 'ada' })
  const worker = topic.work(
    name,
    () => {
      if (!isDrained) throw new RetryLater('1h')
    },
    { orderByKey },
  )
  await cluster.whenIdle()
  await worker.close()
}

const partitionsOf = async (name: string): Promise<number> =>
  (await client.admin.describeTopic(name)).partitions.length
const expectWarning = (topic: string, part: string): void =>
  expect(warn).toHaveBeenCalledWith(
    'queue-order-at-risk',
    expect.objectContaining({ topic, detail: expect.stringContaining(part) }),
  )

it.each([
  ['altered', 'topic alter altered --partitions 3'],
  ['applied', 'apply -f -'],
])('an ordered backlog in %s, and %s -> refused until confirmed', async (name, line) => {
  await createQueue(name)
  const run = (...flags: string[]) =>
    capture((terminal) => runCommand([...line.split(' '), ...flags, '-b', cluster.bootstrap], terminal), {
      stdin: Readable.from([`topics: [{ name: ${name}, partitions: 3 }]`]),
    })
  expect(await run()).toMatchObject({ code: 1, text: expect.stringContaining('--allow-reordering') })
  expect(await partitionsOf(name)).toBe(1)
  expect((await run('--allow-reordering')).code).toBe(0)
  await client.admin.createPartitions(name, 3)
})

it('an unordered backlog, or a drained queue -> added; a job that no worker has seen -> refused', async () => {
  await createQueue('unordered', { orderByKey: false })
  await createQueue('drained', { isDrained: true })
  for (const name of ['unordered', 'drained'])
    for (const count of [2, 3]) await client.admin.createPartitions(name, count)
  await client.topic('drained', { value: text() }).send('charge', { key: 'ada' })
  await expect(client.admin.createPartitions('drained', 4)).rejects.toMatchObject({
    code: 'POLICY_VIOLATION',
    definite: true,
  })
})

/** Of the jobs, those named "stuck" end up in backoff, and "new" ones are never delivered. */
async function createBacklog(
  name: string,
  jobs: readonly (readonly [string, string | null])[],
): Promise<void> {
  const topic = client.topic(name, { value: text() })
  const send = (isNew: boolean) =>
    topic.sendAll(
      jobs.filter(([value]) => (value === 'new') === isNew).map(([value, key]) => ({ value, key })),
    )
  await topic.create({ queue: true, partitions: 1 })
  await send(false)
  const worker = topic.work(
    name,
    ({ value }) => {
      if (value === 'stuck') throw new RetryLater('1h')
    },
    { orderByKey: true, concurrency: 100 },
  )
  await cluster.whenIdle()
  await worker.close()
  await send(true)
}

const many = (value: string, count: number, hasKeys: boolean) =>
  Array.from({ length: count }, (_, i) => [value, hasKeys ? `key ${i}` : null] as const)

it.each([
  ['none-keyed', 2, () => [...many('stuck', 1, false), ...many('new', 2, false)]],
  ['keyed-finished', 2, () => [...many('stuck', 1, false), ...many('done', 250, true)]],
  [
    'keyed-stuck',
    1,
    () => [...many('stuck', 1, false), ...many('done', 250, true), ...many('stuck', 1, true)],
  ],
  ['keyed-last', 1, () => [...many('new', 20_001, false), ...many('new', 1, true)]],
])(
  'an ordered backlog, %s -> only an unfinished job with a key prevents it: %d partitions',
  async (name, count, jobs) => {
    await createBacklog(name, jobs())
    const error = await client.admin.createPartitions(name, 2).catch((thrown: VltavaError) => thrown)
    expect(await partitionsOf(name)).toBe(count)
    if (count === 1) expect(error?.message).toContain('earlier one of its key. No partition was added.')
  },
)

it('the oldest jobs of a backlog without keys are deleted -> added', async () => {
  await createBacklog('trimmed', many('new', 3, false))
  await client.admin.deleteRecords({ topic: 'trimmed', partition: 0, before: 2 })
  await client.admin.createPartitions('trimmed', 2)
  expect(await partitionsOf('trimmed')).toBe(2)
})

it('a backlog that cannot be read -> refused, with the reason', async () => {
  await createBacklog('hidden', many('new', 1, false))
  const spy = vi
    .spyOn(OneShotReader.prototype, 'read')
    .mockRejectedValue(new VltavaError('TOPIC_AUTHORIZATION_FAILED', 'It needs read.'))
  onTestFinished(() => spy.mockRestore())
  await expect(client.admin.createPartitions('hidden', 2)).rejects.toMatchObject({
    code: 'POLICY_VIOLATION',
    message: expect.stringMatching(/could not be checked for keys: .*It needs read/),
  })
})

it('a coordinator that is unavailable -> added with a warning', async () => {
  await createQueue('unchecked')
  const spy = vi
    .spyOn(GroupCoordinator.prototype, 'listShareGroups')
    .mockRejectedValue(new VltavaError('COORDINATOR_NOT_AVAILABLE'))
  onTestFinished(() => spy.mockRestore())
  await client.admin.createPartitions('unchecked', 2)
  expectWarning('unchecked', 'not all queues could be checked')
})

it("Kafka's admin client -> added, and the broker names the queue", async () => {
  await createQueue('foreign')
  const admin = new kafkajs.Kafka({
    brokers: cluster.kafka,
    logLevel: kafkajs.logLevel.NOTHING,
  }).admin()
  await admin.connect()
  onTestFinished(() => admin.disconnect())
  await admin.createPartitions({ topicPartitions: [{ topic: 'foreign', count: 2 }], timeout: 30_000 })
  expectWarning('foreign', 'Queue "foreign" orders jobs by key')
})

it('partitions are added after a restart during which the worker was busy -> it gets their jobs soon', () =>
  simulate({ seed: 1, brokers: 1, faults: [], limitMs: 600_000 }, async (sim) => {
    const client = sim.client()
    const topic = client.topic('t', { value: text() })
    await topic.create({ queue: true, partitions: 1 })
    await topic.send('long')
    const started: string[] = []
    const handler = ({ value }: { value: string }) => started.push(value) === 1 && sim.sleep(20_000)
    await sim.client().topic('t', { value: text() }).work('q', handler, { concurrency: 1 }).ready()
    await sim.sleep(8_000)
    sim.cluster.kill(1)
    sim.cluster.restart(1)
    await sim.sleep(30_000)
    await client.admin.createPartitions('t', 2)
    await topic.send('job', { partition: 1 })
    await sim.sleep(20_000)
    expect(started).toEqual(['long', 'long', 'job'])
  }))
