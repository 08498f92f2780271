// A client's share consumers work on queues. Each step has a topic and a share group of one name.
import assert from 'node:assert/strict'
import { parseDeadLetter } from '../../src/model/queues/dead-letter-format.ts'
import type { Delivery, Driver, ShareMode } from './driver.ts'
import type { Run } from './scenario.ts'
import { PARTITIONS, type Testbed } from './testbed.ts'

export const SHARE_STEP = 'share group'
const MEMBERS = 3
const JOBS = 3_000
const BACKOFF_MS = 400
const DELAY_MS = 2_000
/** The drivers hold a record with the value `renew` for a second longer. */
const LOCK_MS = 4_000
/** What the drivers ask for in the mode `record_limit`. */
const RECORD_LIMIT = 3

export function queueStepsOf(run: Run): Readonly<Record<string, () => Promise<void>>> {
  if (run.driver.share === undefined) return run.driver.withQueues ?? {}
  return {
    'explicit acknowledgements, renewals, backoff, dead letters, record_limit, delayed records': async () => {
      await Promise.all([settle, renew, limitRecords, delay].map((step) => step(run)))
      await run.driver.leave()
    },
    'order by key, pause, concurrency limit, rate limit': async () => {
      await Promise.all([orderByKey, pause, limitConcurrency, limitRate].map((step) => step(run)))
      await run.driver.leave()
    },
    [SHARE_STEP]: () => failOver(run),
  }
}

export async function createQueue(
  { admin }: Testbed,
  name: string,
  {
    partitions = 1,
    configs = {},
  }: { readonly partitions?: number; readonly configs?: Record<string, string> } = {},
): Promise<void> {
  await admin.createTopic({ name, partitions })
  await admin.groups.alterConfigs({ group: name, set: { 'share.auto.offset.reset': 'earliest', ...configs } })
}

export async function sendJobs({ client }: Testbed, topic: string, values: readonly string[]): Promise<void> {
  const { partitions } = await client.admin.describeTopic(topic)
  const producer = client.producer({ compression: 'gzip' })
  await Promise.all(
    values.map((value, i) => producer.send({ topic, partition: i % partitions.length, value })),
  )
  await producer.close()
}

export function whenFinished(testbed: Testbed, name: string): Promise<void> {
  return testbed.until(`the queue ${name} has finished every record`, async () => {
    const { topics, waiting, active, backoff, deadLettering } = await testbed.admin.queues.describe(name)
    return topics.length > 0 && waiting === 0 && active + backoff + deadLettering === 0
  })
}

export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}-${i}`)

/** The list grows as the members get records. */
async function startMembers(driver: Driver, name: string, mode: ShareMode, count = 1): Promise<Delivery[]> {
  const deliveries: Delivery[] = []
  for (let i = 0; i < count; i++)
    await driver.share!({ name, mode, onDelivery: (one) => deliveries.push(one) })
  return deliveries
}

/** Also waits for the lines of the driver, which may print after the broker has stored an acknowledgement. */
async function whenDelivered(
  testbed: Testbed,
  name: string,
  deliveries: readonly Delivery[],
  count: number,
): Promise<void> {
  await testbed.until(`${name} has had ${count} deliveries`, () => deliveries.length >= count)
  await whenFinished(testbed, name)
  assert.equal(deliveries.length, count)
}

/** The driver acknowledges each record as its value says. */
async function settle({ testbed, driver }: Run): Promise<void> {
  const [name, deadLetters] = ['settle', 'dlq.settle']
  await testbed.admin.createTopic({
    name: deadLetters,
    partitions: 1,
    configs: { 'errors.deadletterqueue.group.enable': 'true' },
  })
  const configs = {
    'share.delivery.count.limit': '3',
    'share.retry.backoff.ms': String(BACKOFF_MS),
    'errors.deadletterqueue.topic.name': deadLetters,
  }
  await createQueue(testbed, name, { configs })
  await sendJobs(testbed, name, ['accept', 'release', 'accept', 'reject', 'accept'])
  const deliveries = await startMembers(driver, name, 'explicit')
  await whenDelivered(testbed, name, deliveries, 7)
  const released = deliveries.filter(({ value }) => value === 'release')
  assert.deepEqual(
    released.map(({ deliveryCount }) => deliveryCount),
    [1, 2, 3],
  )
  // The two waits are one and two times the backoff. The margin is for the client's wall clock.
  assert.ok(
    released[2]!.atMs - released[0]!.atMs >= 2.5 * BACKOFF_MS,
    'a record came back before its backoff ended',
  )
  const letters: unknown[] = []
  for await (const record of testbed.client.consumer({ topic: deadLetters, from: 'beginning' })) {
    const { offset, attempts } = parseDeadLetter(record)!
    if (letters.push([Buffer.from(record.value!).toString(), offset, attempts]) === 2) break
  }
  assert.deepEqual(letters, [
    ['reject', 3, 1],
    ['release', 1, 3],
  ])
}

async function renew({ testbed, driver }: Run): Promise<void> {
  await createQueue(testbed, 'renew', { configs: { 'share.record.lock.duration.ms': String(LOCK_MS) } })
  await sendJobs(testbed, 'renew', ['renew'])
  await whenDelivered(testbed, 'renew', await startMembers(driver, 'renew', 'explicit'), 1)
}

/** The records share a batch, which the default mode would deliver in one poll. */
async function limitRecords({ testbed, driver }: Run): Promise<void> {
  const values = numbered('job', 20)
  await createQueue(testbed, 'limit')
  await sendJobs(testbed, 'limit', values)
  const deliveries = await startMembers(driver, 'limit', 'record_limit')
  await whenDelivered(testbed, 'limit', deliveries, values.length)
  assert.deepEqual(new Set(deliveries.map(({ value }) => value)), new Set(values))
  assert.equal(Math.max(...deliveries.map(({ pollSize }) => pollSize)), RECORD_LIMIT)
}

async function delay({ testbed, driver }: Run): Promise<void> {
  await createQueue(testbed, 'delay')
  const deliveries = await startMembers(driver, 'delay', 'implicit')
  const dueMs = Date.now() + DELAY_MS
  await driver.schedule!('delay', dueMs, 'later')
  await whenDelivered(testbed, 'delay', deliveries, 1)
  assert.equal(deliveries[0]!.value, 'later')
  assert.ok(deliveries[0]!.atMs >= dueMs, 'a delayed record came early')
}

/** The records share a batch. The first fails twice, which holds up its key and no other. */
async function orderByKey({ testbed, driver }: Run): Promise<void> {
  const topic = 'ordered'
  const configs = {
    'share.order.by.key': 'true',
    'share.delivery.count.limit': '2',
    'share.retry.backoff.ms': String(BACKOFF_MS),
  }
  await createQueue(testbed, topic, { configs })
  const jobs = [
    ['a', 'release'],
    ['a', 'accept'],
    ['b', 'reject'],
    ['a', 'accept'],
  ] as const
  const producer = testbed.client.producer()
  await Promise.all(jobs.map(([key, value]) => producer.send({ topic, key, value })))
  await producer.close()
  const deliveries = await startMembers(driver, topic, 'explicit')
  await whenDelivered(testbed, topic, deliveries, 5)
  assert.deepEqual(
    deliveries.map(({ value, pollSize }) => `${value} of ${pollSize}`),
    ['release of 2', 'reject of 2', 'release of 1', 'accept of 1', 'accept of 1'],
  )
}

async function pause({ testbed, driver }: Run): Promise<void> {
  const name = 'paused'
  await createQueue(testbed, name)
  await sendJobs(testbed, name, ['before'])
  const deliveries = await startMembers(driver, name, 'implicit')
  await whenDelivered(testbed, name, deliveries, 1)
  await testbed.admin.queues.pause(name)
  await sendJobs(testbed, name, ['during'])
  // The member keeps fetching until the delayed record has arrived too.
  await driver.schedule!(name, Date.now() + DELAY_MS, 'later')
  await testbed.until(
    'two records wait',
    async () => (await testbed.admin.queues.describe(name)).waiting === 2,
  )
  assert.equal(deliveries.length, 1)
  await testbed.admin.queues.resume(name)
  await whenDelivered(testbed, name, deliveries, 3)
}

/** The member holds all records of a poll at once. */
async function limitConcurrency({ testbed, driver }: Run): Promise<void> {
  const name = 'two-at-once'
  await createQueue(testbed, name, { partitions: PARTITIONS, configs: { 'share.concurrency.limit': '2' } })
  await sendJobs(testbed, name, numbered('job', 4 * PARTITIONS))
  const deliveries = await startMembers(driver, name, 'implicit')
  await whenDelivered(testbed, name, deliveries, 4 * PARTITIONS)
  assert.ok(
    deliveries.every(({ pollSize }) => pollSize <= 2),
    'a poll exceeded the concurrency limit',
  )
}

async function limitRate({ testbed, driver }: Run): Promise<void> {
  const name = 'ten-a-second'
  await createQueue(testbed, name, { partitions: PARTITIONS, configs: { 'share.rate.limit': '10/1s' } })
  await sendJobs(testbed, name, ['first'])
  const deliveries = await startMembers(driver, name, 'implicit', 2)
  await whenDelivered(testbed, name, deliveries, 1)
  const sentMs = Date.now()
  await sendJobs(testbed, name, numbered('job', 33))
  await whenDelivered(testbed, name, deliveries, 34)
  // Three are the burst. The margin is for the client's wall clock.
  assert.ok(
    Math.max(...deliveries.map(({ atMs }) => atMs)) - sentMs >= 2_900,
    'records exceeded the rate limit',
  )
}

/** No record is lost with the coordinator and a third of the leaders, and none comes again once its accept is stored. */
async function failOver({ testbed, driver }: Run): Promise<void> {
  const name = 'jobs'
  await createQueue(testbed, name, { partitions: PARTITIONS })
  const [before, during] = [numbered('before', JOBS), numbered('during', JOBS)]
  await sendJobs(testbed, name, before)
  const deliveries = await startMembers(driver, name, 'implicit', MEMBERS)
  await whenDelivered(testbed, name, deliveries, JOBS)
  assert.deepEqual(new Set(deliveries.splice(0).map(({ value }) => value)), new Set(before))
  const { coordinator } = await testbed.admin.queues.describe(name)
  // The description may show accepts that are not stored yet. Members wait for theirs when they close.
  await driver.leave()
  const again = await startMembers(driver, name, 'implicit', MEMBERS)
  const inFlight = sendJobs(testbed, name, during)
  await testbed.until('the members are at work', () => again.length > 0)
  testbed.cluster.signal(coordinator, 'SIGKILL')
  await inFlight
  const after = numbered('after', JOBS)
  await sendJobs(testbed, name, after)
  const values = (): Set<string> => new Set(again.map(({ value }) => value))
  await testbed.until('every record is delivered', () => values().size >= 2 * JOBS)
  await whenFinished(testbed, name)
  assert.deepEqual(values(), new Set([...during, ...after]))
  await driver.leave()
  await testbed.until('the members have left', async () => {
    return (await testbed.admin.queues.describe(name)).members.length === 0
  })
}
