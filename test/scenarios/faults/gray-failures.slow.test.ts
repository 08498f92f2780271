// Nodes that are alive and cannot do their part: links between brokers that are lost, and disks that are full. Controllers and clients
// reach all nodes, unless a test says otherwise.

import { describe, expect, it } from 'vitest'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage, type VirtualTopic } from '../../support/stage.ts'

interface Cast {
  readonly stage: Stage
  readonly topic: VirtualTopic
  readonly leader: SimulatedNode
  readonly followers: readonly [SimulatedNode, SimulatedNode]
}

/** Three brokers with a partition on each of them, and the controllers elsewhere. */
async function cast(seed: number, configs: Readonly<Record<string, string>> = {}): Promise<Cast> {
  const stage = await sixNodes(seed)
  const { nodes } = stage
  const topic = await stage.createTopic({ name: 't', partitions: 24, configs })
  const active = nodes.find(({ server }) => server?.controller?.isActive)!
  const { partitions } = active.server!.controller!.image.topics.get(topic.id)!
  topic.partition = partitions.findIndex(({ replicas }) => replicas.every((id) => id > 3))
  return await castOf(topic)
}

/** The same with a single partition. Its leader follows no broker, so only its part as a leader can show it a lost link. */
async function castOfOne(seed: number, settings: Readonly<Record<string, number>> = {}): Promise<Cast> {
  const stage = await sixNodes(seed, settings)
  const topic = await stage.createTopic({ name: 't' })
  const client = stage.newClient()
  await stage.done(client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [4, 5, 6] }]))
  await stage.done(client.close())
  await stage.until(() => topic.image.reassignment === null)
  await stage.pass(5_000)
  return await castOf(topic)
}

async function sixNodes(seed: number, settings: Readonly<Record<string, number>> = {}): Promise<Stage> {
  return await startStage({ seed, nodes: 6, voters: 3, settings })
}

async function castOf(topic: VirtualTopic): Promise<Cast> {
  const { stage } = topic
  const { nodes } = stage
  await topic.untilFull()
  const leader = topic.leaders[0]!
  const [a, b] = nodes.filter((node) => node !== leader && topic.replicaOn(node) !== null)
  expect((await topic.send(['before'])).acknowledged).toEqual(['before'])
  return { stage, topic, leader, followers: [a!, b!] }
}

function separate({ stage }: Cast, a: SimulatedNode, others: readonly SimulatedNode[]): void {
  stage.network.partition([[a.name], others.map(({ name }) => name)])
}

/** Sends one record. @returns how long it took until it was acknowledged. */
async function sendOne({ stage, topic }: Cast, value: string): Promise<number> {
  const startMs = stage.nowMs
  const { acknowledged, errors } = await topic.send([value], { requestTimeoutMs: 15_000 })
  expect(errors).toEqual([])
  expect(acknowledged).toEqual([value])
  return stage.nowMs - startMs
}

/** How often the partition got another leader or another in-sync set. */
function changes({ topic }: Cast): { readonly leaders: number; readonly all: number } {
  const { leaderEpoch, partitionEpoch } = topic.image
  return { leaders: leaderEpoch, all: partitionEpoch }
}

describe('lost links between brokers', () => {
  it('the leader and one follower -> that one leaves the in-sync set, and the others go on', async () => {
    const story = await cast(1)
    const { topic, stage, leader, followers } = story
    separate(story, leader, [followers[0]])
    expect(await sendOne(story, 'during')).toBeLessThan(3_000)
    expect(topic.image).toMatchObject({ leader: leader.id, leaderEpoch: 0 })
    expect(new Set(topic.image.isr)).toEqual(new Set([leader.id, followers[1].id]))
    stage.network.heal()
    await topic.untilFull()
    expect(await topic.readAll()).toEqual(['before', 'during'])
    expect(stage.failures).toEqual([])
  })

  it('the leader and one follower, and all three are needed -> the third leads both', async () => {
    const story = await cast(8, { 'min.insync.replicas': '3' })
    const { topic, stage, leader, followers } = story
    separate(story, leader, [followers[0]])
    expect(await sendOne(story, 'during')).toBeLessThan(10_000)
    expect(topic.image).toMatchObject({ leader: followers[1].id, leaderEpoch: 1, isr: { length: 3 } })
    const after = changes(story)
    await stage.pass(30_000)
    expect(changes(story)).toEqual(after)
    stage.network.heal()
    expect(await topic.readAll()).toEqual(['before', 'during'])
    expect(stage.failures).toEqual([])
  })

  it.each([
    ['both ways', 21, 3_000],
    // The old leader still asks for records, joins the in-sync set and has to leave it again.
    ['to the leader', 2, 6_000],
    ['from the leader', 23, 3_000],
  ] as const)(
    'the leader and both followers, %s -> one of these leads the other, and it stays so',
    async (way, seed, goesOnMs) => {
      const story = await cast(seed)
      const { topic, stage, leader, followers } = story
      for (const { name } of followers) {
        if (way !== 'to the leader') stage.network.blockOneWay(leader.name, name)
        if (way !== 'from the leader') stage.network.blockOneWay(name, leader.name)
      }
      // The new leader may have the first record already; only the second is one that the old leader lacks.
      expect((await sendOne(story, 'during')) + (await sendOne(story, 'next'))).toBeLessThan(goesOnMs)
      expect(new Set(topic.image.isr)).toEqual(new Set(followers.map(({ id }) => id)))
      expect(topic.image.isr).toContain(topic.image.leader)
      const after = changes(story)
      await stage.pass(60_000)
      expect(changes(story)).toEqual(after)
      stage.network.heal()
      await topic.untilFull()
      expect(await topic.readAll()).toEqual(['before', 'during', 'next'])
      expect(stage.failures).toEqual([])
    },
  )

  it('the leader and both followers, which lag out of the in-sync set before they count as silent -> one of them leads', async () => {
    const story = await castOfOne(9, { 'replica.lag.time.max.ms': 500 })
    const { topic, stage, leader, followers } = story
    separate(story, leader, followers)
    expect(await sendOne(story, 'during')).toBeLessThan(5_000)
    expect(new Set(topic.image.isr)).toEqual(new Set(followers.map(({ id }) => id)))
    stage.network.heal()
    await topic.untilFull()
    expect(await topic.readAll()).toEqual(['before', 'during'])
    expect(stage.failures).toEqual([])
  })

  it('both followers start again and do not reach the leader, which is in sync alone -> the eligible one leads the other', async () => {
    const story = await castOfOne(10)
    const { topic, stage, leader, followers } = story
    for (const node of followers) {
      node.stop()
      await stage.until(() => node.currentIncarnation === null)
    }
    expect(topic.image).toMatchObject({ isr: [leader.id], elr: [followers[1].id] })
    separate(story, leader, followers)
    for (const node of followers) node.start()
    expect(await sendOne(story, 'during')).toBeLessThan(10_000)
    expect(topic.image.leader).toBe(followers[1].id)
    const after = changes(story)
    await stage.pass(60_000)
    expect(changes(story)).toEqual(after)
    stage.network.heal()
    await topic.untilFull()
    expect(await topic.readAll()).toEqual(['before', 'during'])
    expect(stage.failures).toEqual([])
  })

  it('none of the three reaches another one -> no leadership goes round in circles; the first link that is back is enough', async () => {
    const story = await cast(3)
    const { topic, stage, leader, followers } = story
    const [a, b] = followers
    separate(story, leader, followers)
    separate(story, a, [b])
    const { errors } = await topic.send(['lost?'], { deliveryTimeoutMs: 10_000 })
    expect(errors).toMatchObject([{ code: 'DELIVERY_TIMEOUT' }])
    await stage.pass(10_000)
    const settled = changes(story)
    expect(settled.leaders).toBeLessThanOrEqual(2)
    await stage.pass(60_000)
    expect(changes(story).leaders).toEqual(settled.leaders)
    stage.network.setLink(a.name, b.name, { blocked: false })
    stage.network.setLink(b.name, a.name, { blocked: false })
    expect(await sendOne(story, 'after')).toBeLessThan(15_000)
    expect([a.id, b.id]).toContain(topic.image.leader)
    expect(stage.failures).toEqual([])
  })

  it('a follower whose disk is slow still asks -> it stays in the in-sync set', async () => {
    const story = await cast(4)
    const { disk } = story.followers[0]
    disk.faults = { ...disk.faults, latencyMultiplier: 3_000 }
    await sendOne(story, 'slow')
    expect(story.topic.image).toMatchObject({ isr: { length: 3 }, partitionEpoch: 0 })
  })
})

/** From now on the disk is 97 % full, or has room again. */
async function fill({ stage }: Cast, { disk: { fileSystem } }: SimulatedNode, isFull = true): Promise<void> {
  const { totalBytes, availableBytes } = await stage.done(fileSystem.space('/data'))
  fileSystem.capacityBytes = isFull ? Math.ceil((totalBytes - availableBytes) / 0.97) : null
  // The disk is looked at each second.
  await stage.pass(1_000)
}

describe('full disks', () => {
  it('of the leader -> a follower with room leads at once; the old leader comes back when it has room, and leads no more', async () => {
    const story = await cast(5)
    const { topic, stage, leader } = story
    await fill(story, leader)
    expect(await sendOne(story, 'during')).toBeLessThan(3_000)
    expect(topic.image.isr).not.toContain(leader.id)
    const after = changes(story)
    await stage.pass(30_000)
    expect(changes(story)).toEqual(after)
    await fill(story, leader, false)
    await topic.untilFull()
    expect(topic.image.leader).not.toBe(leader.id)
    expect(await topic.readAll()).toEqual(['before', 'during'])
    expect(stage.failures).toEqual([])
  })

  it('of a follower -> it leaves the in-sync set at once, and comes back when it has room', async () => {
    const story = await cast(6)
    const { topic, stage, leader, followers } = story
    await fill(story, followers[0])
    expect(await sendOne(story, 'during')).toBeLessThan(1_500)
    expect(topic.image).toMatchObject({ leader: leader.id, leaderEpoch: 0 })
    expect(topic.image.isr).not.toContain(followers[0].id)
    const after = changes(story)
    await stage.pass(30_000)
    expect(changes(story)).toEqual(after)
    await fill(story, followers[0], false)
    await topic.untilFull()
    expect(stage.failures).toEqual([])
  })

  it('of all replicas -> producers are told, and no leadership moves for it', async () => {
    const story = await cast(7)
    const { topic, stage, leader, followers } = story
    for (const node of [leader, ...followers]) await fill(story, node)
    await stage.pass(5_000)
    const after = changes(story)
    const { errors } = await topic.send(['refused'], { deliveryTimeoutMs: 5_000 })
    expect(errors[0]!.message).toContain('DISK_FULL')
    expect(changes(story)).toEqual(after)
    for (const node of [leader, ...followers]) await fill(story, node, false)
    await sendOne(story, 'after')
    await topic.untilFull()
    expect(stage.failures).toEqual([])
  })
})
