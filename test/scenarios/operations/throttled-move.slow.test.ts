// Replicas that move under a limit of bytes per second, on whole nodes. Time is virtual: the same in every run.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { PartitionImage } from '../../../src/core/metadata/cluster-image.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const LEADER_RATE = 'leader.replication.throttled.rate'
const FOLLOWER_RATE = 'follower.replication.throttled.rate'
const BATCH_BYTES = 50_000
const VALUE_BYTES = BATCH_BYTES - 200
const BATCHES = 12
/** Without the second that is saved up, and what the last fetch brought: a second's worth, or a whole batch that is larger. */
function leastMs(rate: number): number {
  return ((VALUE_BYTES * BATCHES - Math.max(BATCH_BYTES, rate)) / rate - 1) * 1_000
}

interface Started {
  readonly stage: Stage
  readonly client: Client
  /** Sends values of 50,000 bytes, each in a batch of its own. */
  readonly send: (topic: string, count: number) => Promise<void>
  readonly partitionOf: (topic: string) => PartitionImage
  /** Moves the only replica of `moved` to another broker. */
  readonly move: (throttleBytesPerSecond?: number) => Promise<void>
  readonly isMoved: () => boolean
  readonly end: () => Promise<void>
}

/** Three nodes, a topic `moved` with one replica and records, and a topic `steady` with three replicas. */
async function start(seed: number): Promise<Started> {
  const stage = await startStage({ seed, nodes: 3 })
  const client = stage.newClient()
  const done = <T>(work: Promise<T>): Promise<T> => stage.done(work)
  const { admin } = client
  await done(admin.createTopic({ name: 'moved', partitions: 1, replicationFactor: 1 }))
  await done(admin.createTopic({ name: 'steady', partitions: 1, replicationFactor: 3 }))
  const imageOf = (node: SimulatedNode) => node.server?.broker?.image
  const partitionOf = (topic: string): PartitionImage => {
    const images = stage.nodes.flatMap((node) => imageOf(node) ?? [])
    const newest = images.reduce((a, b) => (a.metadataOffset > b.metadataOffset ? a : b))
    return newest.topics.get(newest.topicIds.get(topic)!)!.partitions[0]!
  }
  const send = async (topic: string, count: number): Promise<void> => {
    const producer = client.producer()
    for (let i = 0; i < count; i++) await done(producer.send({ topic, value: new Uint8Array(VALUE_BYTES) }))
    await done(producer.close())
  }
  await send('moved', BATCHES)
  const target = [1, 2, 3].find((id) => !partitionOf('moved').replicas.includes(id))!
  return {
    stage,
    client,
    send,
    partitionOf,
    async move(throttleBytesPerSecond) {
      const wanted = [{ topic: 'moved', partition: 0, replicas: [target] }]
      const [result] = await done(admin.reassignPartitions(wanted, { throttleBytesPerSecond }))
      expect(result!.error).toBe(null)
    },
    isMoved: () => partitionOf('moved').replicas.join() === String(target),
    async end() {
      await done(client.close())
      for (const node of stage.nodes) node.stop()
      // SimulatedNode reports timers that are left as a failure.
      await stage.until(() => stage.nodes.every((node) => node.currentIncarnation === null))
      expect(stage.failures).toEqual([])
      expect(stage.logged).toEqual([])
    },
  }
}

describe('a move of a replica', () => {
  it.each([
    ['at the leader', { [LEADER_RATE]: '100000' }, 100_000],
    ['at the follower', { [FOLLOWER_RATE]: '100000' }, 100_000],
    ['at both', { [LEADER_RATE]: '200000', [FOLLOWER_RATE]: '100000' }, 100_000],
    ['at the leader, to less than a batch', { [LEADER_RATE]: '20000' }, 20_000],
    ['at the follower, to less than a batch', { [FOLLOWER_RATE]: '20000' }, 20_000],
  ])('limited %s -> keeps to the rate, and holds up no other partition', async (_, set, rate) => {
    const { stage, client, send, move, isMoved, end } = await start(61)
    await stage.done(client.admin.brokers.alterConfigs({ broker: null, set }))
    const startMs = stage.nowMs
    await move()
    while (!isMoved()) {
      const sentMs = stage.nowMs
      await send('steady', 1)
      // Far less than a throttled fetch would take.
      expect(stage.nowMs - sentMs).toBeLessThan(400)
      await stage.pass(500)
      expect(stage.nowMs - startMs).toBeLessThan(2 * leastMs(rate) + 5_000)
    }
    expect(stage.nowMs - startMs).toBeGreaterThan(leastMs(rate))
    await end()
  })

  it.each([[[LEADER_RATE]], [[FOLLOWER_RATE]], [[LEADER_RATE, FOLLOWER_RATE]]])(
    'a large partition uses up the limit (%j) -> writes to small ones that move beside it do not wait for the limit',
    async (names) => {
      const { stage, client, send, partitionOf, end } = await start(65)
      const { admin } = client
      const source = partitionOf('moved').leader!
      const replicas = [source, 1 + (source % 3)]
      const topics = ['a', 'b', 'c', 'd']
      for (const name of topics) {
        await stage.done(admin.createTopic({ name, partitions: 1, replicationFactor: 1 }))
        await stage.done(admin.reassignPartitions([{ topic: name, partition: 0, replicas: [source] }]))
        await stage.until(() => partitionOf(name).replicas.join() === String(source))
      }
      await send('moved', BATCHES)
      const producer = client.producer()
      const write = () => Promise.all(topics.map((topic) => producer.send({ topic, value: 'v' })))
      await stage.done(write())
      const set = Object.fromEntries(names.map((name) => [name, '20000']))
      await stage.done(admin.brokers.alterConfigs({ broker: null, set }))
      await stage.done(admin.reassignPartitions([{ topic: 'moved', partition: 0, replicas }]))
      await stage.pass(1_000)
      await stage.done(admin.reassignPartitions(topics.map((topic) => ({ topic, partition: 0, replicas }))))
      let longestMs = 0
      for (let i = 0; i < 600; i++) {
        const sentMs = stage.nowMs
        await stage.done(write())
        longestMs = Math.max(longestMs, stage.nowMs - sentMs)
        await stage.pass(100)
      }
      expect(longestMs).toBeLessThan(400)
      await stage.until(() => topics.every((topic) => partitionOf(topic).isr.length === 2), 120_000)
      await end()
    },
  )

  it('without a limit -> takes no time to speak of; with one that is taken away, no more from then on', async () => {
    const { stage, client, move, isMoved, end } = await start(62)
    const set = { [LEADER_RATE]: '1024', [FOLLOWER_RATE]: '1024' }
    await stage.done(client.admin.brokers.alterConfigs({ broker: null, set }))
    await move()
    await stage.pass(5_000)
    expect(isMoved()).toBe(false)
    const names = Object.keys(set)
    await stage.done(client.admin.brokers.alterConfigs({ broker: null, delete: names }))
    expect(await stage.until(isMoved)).toBeLessThan(2_000)
    await end()
  })

  it.each([LEADER_RATE, FOLLOWER_RATE])(
    'many partitions under one limit (%s), and a leader that dies meanwhile -> all of them arrive',
    async (rate) => {
      const { stage, client, end } = await start(64)
      const { admin } = client
      const partitions = 4
      const wide = { name: 'wide', partitions, replicationFactor: 2 }
      await stage.done(admin.createTopic({ ...wide, configs: { 'min.insync.replicas': '1' } }))
      const producer = client.producer()
      const value = new Uint8Array(VALUE_BYTES)
      for (let i = 0; i < 3 * partitions; i++)
        await stage.done(producer.send({ topic: 'wide', partition: i % partitions, value }))
      await stage.done(producer.close())
      await stage.done(admin.brokers.alterConfigs({ broker: null, set: { [rate]: '100000' } }))
      const before = (await stage.done(admin.describeTopic('wide'))).partitions
      const wanted = before.map(({ partition, replicas }) => {
        const added = [1, 2, 3].find((id) => !replicas.includes(id))!
        return { topic: 'wide', partition, replicas: [added, replicas[1]!] }
      })
      const startMs = stage.nowMs
      for (const { error } of await stage.done(admin.reassignPartitions(wanted))) expect(error).toBe(null)
      await stage.pass(500)
      const victim = stage.nodes.find(({ id }) => id === before[0]!.leader)!
      victim.kill()
      await stage.pass(2_000)
      victim.start()
      await stage.until(
        () => wanted.every(({ partition, replicas }) => isAt('wide', partition, replicas)),
        120_000,
      )
      expect(stage.nowMs - startMs).toBeGreaterThan(1_000)
      await end()

      function isAt(topic: string, partition: number, replicas: readonly number[]): boolean {
        return stage.nodes.every((node) => {
          const image = node.server?.broker?.image
          const found = image?.topics.get(image.topicIds.get(topic)!)?.partitions[partition]
          return found?.replicas.join() === replicas.join() && found.isr.length === replicas.length
        })
      }
    },
  )

  it('a replica that catches up after a restart -> is not held up by the limits of moves', async () => {
    const { stage, client, send, partitionOf, end } = await start(63)
    const set = { [LEADER_RATE]: '1024', [FOLLOWER_RATE]: '1024' }
    await stage.done(client.admin.brokers.alterConfigs({ broker: null, set }))
    const follower = [1, 2, 3].find((id) => id !== partitionOf('steady').leader)!
    const node = stage.nodes.find(({ id }) => id === follower)!
    node.kill()
    await stage.until(() => !partitionOf('steady').isr.includes(follower))
    await send('steady', 10)
    node.start()
    const tookMs = await stage.until(() => partitionOf('steady').isr.includes(follower))
    // 500,000 bytes at 1,024 bytes per second would take eight minutes.
    expect(tookMs).toBeLessThan(10_000)
    await end()
  })
})

describe('the throttle of a move', () => {
  it.each([
    [100_000, 10_000_000],
    [10_000_000, 100_000],
  ])('%i beside a permanent one of %i -> the lower rate holds', async (own, permanent) => {
    const { stage, client, move, isMoved, end } = await start(66)
    const set = { [LEADER_RATE]: String(permanent), [FOLLOWER_RATE]: String(permanent) }
    for (const broker of [1, 2, 3]) await stage.done(client.admin.brokers.alterConfigs({ broker, set }))
    await move(own)
    const tookMs = await stage.until(isMoved, 60_000)
    expect(tookMs).toBeGreaterThan(leastMs(100_000))
    expect(tookMs).toBeLessThan(2 * leastMs(100_000) + 5_000)
    await end()
  })

  it('other commands, and a restart of every node -> it stays, slows no other move, and can be raised', async () => {
    const { stage, client, send, partitionOf, move, isMoved, end } = await start(67)
    const { admin } = client
    await stage.done(admin.createTopic({ name: 'other', partitions: 1, replicationFactor: 1 }))
    await send('other', BATCHES)
    await move(1_024)
    const unknown = [{ topic: 'other', partition: 0, replicas: [9] }]
    await stage.done(admin.reassignPartitions(unknown, { throttleBytesPerSecond: 10_000_000 }))
    for (const node of stage.nodes) node.kill()
    await stage.pass(1_000)
    await stage.start()
    await stage.done(admin.alterReplicationFactor({ topic: 'other', replicationFactor: 3 }))
    expect(await stage.until(() => partitionOf('other').isr.length === 3)).toBeLessThan(3_000)
    await stage.pass(20_000)
    expect(await stage.done(admin.listReassignments())).toMatchObject([
      { topic: 'moved', throttleBytesPerSecond: 1_024 },
    ])
    await move(10_000_000)
    expect(await stage.until(isMoved)).toBeLessThan(2_000)
    await end()
  })

  it('a change of the replication factor -> its moves have the throttle, and those of the next change have none', async () => {
    const { stage, client, end } = await start(68)
    const timeOf = async (
      replicationFactor: number,
      throttleBytesPerSecond: number | null,
    ): Promise<number> => {
      const startMs = stage.nowMs
      const change = { topic: 'moved', replicationFactor, throttleBytesPerSecond, wait: true }
      await stage.done(client.admin.alterReplicationFactor(change))
      return stage.nowMs - startMs
    }
    expect(await timeOf(2, 100_000)).toBeGreaterThan(leastMs(100_000))
    expect(await timeOf(3, null)).toBeLessThan(2_000)
    await end()
  })
})
