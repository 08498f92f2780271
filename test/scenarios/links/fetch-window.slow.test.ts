// Pushes where they meet other features, on virtual time.

import { expect, test } from 'vitest'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { Distance, pushesTo } from './distance.ts'
import { timed, topic } from './remote.ts'

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

/** A producer and an operator next to the brokers. */
function nearby(distance: Distance, valueBytes = 10) {
  const client = distance.stage.newClient()
  const producer = client.producer()
  const send = () => producer.send({ topic, value: new Uint8Array(valueBytes) })
  return { client, load: (roundTrips: number) => distance.steady(send, 10, roundTrips) }
}

function read(distance: Distance, options = {}) {
  const consumer = distance.client.consumer({ topic, from: 'beginning', ...options })
  const offsets: number[] = []
  const loop = async () => {
    for await (const { offset } of consumer) offsets.push(offset)
  }
  return { consumer, offsets, ended: loop().catch((error: unknown) => error) }
}

async function nodesOf(distance: Distance) {
  const { leader } = (await distance.client.admin.describeTopic(topic)).partitions[0]!
  const { cluster } = distance.stage
  return { leader: cluster.node(leader!), follower: cluster.node((leader! % 3) + 1) }
}

function scenario(
  name: string,
  start: Parameters<typeof Distance.start>,
  run: (distance: Distance) => Promise<void>,
) {
  test(name, async () => {
    const distance = await Distance.start(...start)
    await timed(distance.stage, run(distance))
  })
}

scenario('all links are fast -> nothing is pushed', ['brokers', 0.2], async (distance) => {
  const { offsets } = read(distance)
  await distance.sleep(10_000)
  await nearby(distance).load(100)
  await distance.sleep(100)
  expect([
    offsets.length,
    pushesTo(distance.stage, 'follower'),
    pushesTo(distance.stage, 'consumer'),
  ]).toEqual([1_000, 0, 0])
})

scenario(
  'a link of 2 ms -> a write needs a push and a report for each follower, and few fetches',
  ['brokers', 2],
  async (distance) => {
    const { network } = distance.stage
    const producer = distance.stage.newClient().producer()
    const write = async (count: number) => {
      const before = network.counts.messagesSent
      for (let i = 0; i < count; i++) await producer.send({ topic, value: 'v' })
      return (network.counts.messagesSent - before) / count
    }
    await write(100)
    expect(await write(1_000)).toBeLessThan(6.6)
    // The fetches that were held back have not made the link look longer or slower.
    expect(await write(1_000)).toBeLessThan(6.6)
  },
)

scenario(
  "a follower's window stands -> its first reader gets the last acknowledged record",
  ['brokers', 2],
  async (distance) => {
    const { follower } = await nodesOf(distance)
    const { client } = nearby(distance)
    const producer = client.producer()
    await client.read({ topic, partition: 0, from: 'beginning', limit: 1 })
    for (let i = 0; i < 50; i++) await producer.send({ topic, value: 'v' })
    const read = () =>
      client.read({ topic, partition: 0, from: 'beginning', limit: 100, readFrom: follower.id })
    expect(
      await distance.roundTrips(async () => expect((await read()).records).toHaveLength(50)),
    ).toBeLessThan(5)
  },
)

scenario(
  "a follower's disk slows down -> acknowledgements wait for it, and it gets fewer pushes",
  ['brokers'],
  async (distance) => {
    const { load } = nearby(distance)
    const { leader } = await nodesOf(distance)
    await load(20)
    const before = pushesTo(distance.stage, 'follower')
    for (const node of distance.stage.nodes)
      if (node !== leader) node.disk.extraDelayMs = (kind) => (kind === 'read' ? 0 : 150)
    expect(await load(20)).toBeGreaterThan(2.5)
    expect(pushesTo(distance.stage, 'follower') - before).toBeLessThan(0.7 * before)
  },
)

scenario(
  "a follower's disk is full for a while -> it catches up, and gets pushes again",
  ['brokers'],
  async (distance) => {
    const { load } = nearby(distance)
    const { follower } = await nodesOf(distance)
    const loading = load(60)
    await distance.sleep(20)
    follower.disk.faults = { ...HEALTHY_DISK, full: true }
    await distance.sleep(10)
    follower.disk.faults = HEALTHY_DISK
    await loading
    await distance.sleep(200)
    expect(await load(20)).toBeLessThan(1.3)
    expect((await distance.client.admin.describeTopic(topic)).partitions[0]!.isr).toHaveLength(3)
  },
)

scenario(
  'the leader is killed while windows stand -> its followers notice at once',
  ['brokers', 2],
  async (distance) => {
    const { leader } = await nodesOf(distance)
    const producer = nearby(distance).client.producer()
    for (let i = 0; i < 50; i++) await producer.send({ topic, value: 'v' })
    const followers = distance.stage.nodes.filter((node) => node !== leader)
    leader.kill()
    await distance.sleep(3)
    const lost = followers.map(({ server }) => [
      ...server!.broker!.fetchers.connectionLostAtMsByLeader.keys(),
    ])
    expect(lost).toEqual([[leader.id], [leader.id]])
  },
)

for (const far of ['brokers', 'client'] as const)
  for (const readFrom of ['leader', 'any'])
    scenario(
      `distant ${far}: the leader is cut off -> a consumer with readFrom ${readFrom} gets each record once`,
      [far],
      async (distance) => {
        const { offsets } = read(distance, { readFrom })
        const { leader } = await nodesOf(distance)
        const { cluster, network } = distance.stage
        const loading = nearby(distance).load(80)
        await distance.sleep(30)
        expect(pushesTo(distance.stage, far === 'client' ? 'consumer' : 'follower')).toBeGreaterThan(20)
        network.partition([
          [leader.name],
          cluster.nodes.filter((one) => one !== leader).map(({ name }) => name),
        ])
        await loading
        network.heal()
        await distance.sleep(150)
        expect(offsets).toEqual(upTo(800))
      },
    )

scenario('a consumer keeps up -> no record is sent to it twice', ['client'], async (distance) => {
  const { offsets } = read(distance)
  await nearby(distance, 5_000).load(40)
  await distance.sleep(3)
  expect(offsets).toEqual(upTo(400))
  expect(distance.remote.receivedBytes).toBeLessThan(1.15 * 400 * 5_000)
  expect(distance.remote.log.events.filter(({ level }) => level === 'warn')).toEqual([])
})

scenario(
  'a consumer seeks while pushes are in transit -> it continues at the new offset',
  ['client'],
  async (distance) => {
    const { consumer, offsets } = read(distance)
    const loading = nearby(distance).load(30)
    await distance.sleep(20.03)
    const count = offsets.length
    consumer.seek(0, 3)
    await loading
    await distance.sleep(3)
    expect(offsets).toEqual([...upTo(count), ...upTo(300).slice(3)])
  },
)

scenario(
  'a consumer stops taking records -> its buffer keeps to the limit, and nothing is lost',
  ['client'],
  async (distance) => {
    const consumer = distance.client.consumer({
      topic,
      from: 'beginning',
      maxBufferedBytes: 65_536,
      maxPartitionBytes: 4_096,
    })
    await consumer.ready()
    await distance.sleep(20)
    await nearby(distance, 1_000).load(20)
    expect(pushesTo(distance.stage, 'consumer')).toBeGreaterThan(20)
    expect(consumer.health().bufferedBytes).toBeLessThanOrEqual(65_536 + 1_100)
    const offsets = []
    for await (const { offset } of consumer) if (offsets.push(offset) === 200) break
    expect(offsets).toEqual(upTo(200))
  },
)

scenario(
  'transactions commit and abort in turns -> only committed records are pushed',
  ['client'],
  async (distance) => {
    const { offsets } = read(distance)
    const { client } = nearby(distance)
    const committed = []
    await distance.sleep(20)
    for (let i = 0; i < 50; i++) {
      committed.push((await client.transaction((tx) => tx.send({ topic, value: 'yes' }))).offset)
      await client
        .transaction((tx) => tx.send({ topic, value: 'no' }).then(() => Promise.reject(new Error('abort'))))
        .catch(() => {})
    }
    await distance.sleep(3)
    expect(offsets).toEqual(committed)
    expect(pushesTo(distance.stage, 'consumer')).toBeGreaterThan(20)
  },
)

scenario('a consumer has a quota -> pushes count against it', ['client'], async (distance) => {
  const { client, load } = nearby(distance, 1_000)
  await client.admin.quotas.set({ clientId: 'vltava-client' }, { consumer_byte_rate: 50_000 })
  const { offsets } = read(distance)
  await distance.sleep(20)
  await load(400)
  expect(pushesTo(distance.stage, 'consumer')).toBeGreaterThan(0)
  expect(offsets.length).toBeLessThan(2_700)
})

scenario(
  'an ACL denies reading during a window -> no later record is pushed',
  ['client', 100, { authorizer: 'on', 'allow.everyone.if.no.acl.found': 'true' }],
  async (distance) => {
    const { client, load } = nearby(distance)
    const { offsets, ended } = read(distance)
    await load(20)
    await client.admin.acls.add({ principal: 'User:*', operation: 'write', resource: 'topic', name: topic })
    await load(3)
    expect(await ended).toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
    expect(offsets).toEqual(upTo(200))
  },
)

scenario(
  'handlers are slow and a worker closes -> slots are kept to, and each job has one attempt',
  ['client'],
  async (distance) => {
    const jobs = await distance.topic({ queue: true })
    const started: number[] = []
    const workers = [0, 1].map(() => {
      let running = 0
      return jobs.work(
        'g',
        async ({ value, attempt }) => {
          if (++running > 24 || attempt > 1) distance.remote.fail(`attempt ${attempt} among ${running} jobs`)
          started.push(value)
          await distance.sleep(value % 100 < 50 ? 0.1 : 6)
          running--
        },
        { concurrency: 24 },
      )
    })
    await Promise.all(workers.map((worker) => worker.ready()))
    const loading = distance.steady((i) => jobs.send(i, { key: `k${i}` }))
    await distance.sleep(24)
    await workers[0]!.close()
    await loading
    await distance.sleep(40)
    expect(started.sort((a, b) => a - b)).toEqual(upTo(300))
    expect(pushesTo(distance.stage, 'worker')).toBeGreaterThan(20)
  },
)

scenario('a transaction shows its id before it writes -> it keeps that id', ['brokers'], async (distance) => {
  const far = await distance.topic()
  await distance.lone((i) => distance.client.transaction((tx) => far.send(i, { key: `k${i}`, tx })))
  const ids = new Set()
  for (const partition of [0, 1, 2, 0, 1, 2])
    await distance.client.transaction((tx) =>
      far.send(1, { partition, tx }).then(() => ids.add(tx.transactionalId)),
    )
  expect(ids.size).toBe(3)
  for (const partition of [0, 1, 2])
    await distance.client.transaction(async (tx) => {
      const { transactionalId } = tx
      await far.send(1, { partition, tx })
      expect(await distance.client.admin.transactions.describe(transactionalId)).toMatchObject({
        state: 'ongoing',
      })
    })
})
