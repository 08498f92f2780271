// Disk work for many partitions takes seconds here. Nothing else may wait for it.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage, type VirtualTopic } from '../../support/stage.ts'

const PARTITIONS = 150
/** Enough groups of new logs that some still wait after the urgent ones. */
const MANY_PARTITIONS = 512
const LARGE = { name: 'large', partitions: PARTITIONS, replicationFactor: 3 }

interface Scene {
  readonly stage: Stage
  readonly nodes: readonly SimulatedNode[]
  readonly admin: Client['admin']
}

async function scene(seed: number, nodes = 3): Promise<Scene> {
  const stage = await startStage({ seed, nodes, voters: 3 })
  return { stage, nodes: stage.nodes, admin: stage.newClient().admin }
}

/** With the default, an fsync takes 20 ms, and a group of 64 new logs more than a second. */
function slowDown({ nodes }: Scene, slowness = 20): void {
  for (const { disk } of nodes) {
    disk.faults = { ...HEALTHY_DISK, latencyMultiplier: slowness }
    disk.extraDelayMs = (kind) => (kind === 'makeDirectory' ? 4 * (slowness - 1) : 0)
  }
}

const pendingOn = ({ server }: SimulatedNode): number => server?.broker?.registry.pendingLogCount ?? 0

async function untilSettled(at: Scene): Promise<void> {
  slowDown(at, 1)
  await at.stage.until(() => at.nodes.every((node) => node.isReady && pendingOn(node) === 0))
  expect(at.stage.failures).toEqual([])
  expect(at.stage.logged).toEqual([])
}

function logsOn({ disk }: SimulatedNode, { id }: VirtualTopic): readonly string[] {
  if (!disk.fileSystem.peekNames('/data/topics').includes(id)) return []
  return disk.fileSystem.peekNames(`/data/topics/${id}`).filter((name) => /^\d+$/.test(name))
}

async function createLarge(at: Scene, partitions = PARTITIONS): Promise<VirtualTopic> {
  await at.stage.done(at.admin.createTopic({ ...LARGE, partitions }))
  return at.stage.findTopic(LARGE.name)
}

describe('a leader dies', () => {
  const moves = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'large', partition }))
  it.each<[string, (at: Scene) => Promise<unknown>, (at: Scene) => Promise<unknown>]>([
    ['a topic is created', async () => {}, ({ admin }) => admin.createTopic(LARGE)],
    ['a topic is deleted', createLarge, ({ admin }) => admin.deleteTopic('large')],
    [
      'partitions are added',
      ({ stage }) => stage.createTopic({ name: 'large' }),
      ({ admin }) => admin.createPartitions('large', PARTITIONS),
    ],
    [
      'replicas are added',
      ({ stage, admin }) => stage.done(admin.createTopic({ ...LARGE, replicationFactor: 1 })),
      ({ admin }) => admin.reassignPartitions(moves.map((move) => ({ ...move, replicas: [1, 2, 3] }))),
    ],
  ])('while %s -> its successor takes records before that work is done', async (_, prepare, begin) => {
    const at = await scene(1)
    const { stage, nodes } = at
    const orders = await stage.createTopic({ name: 'orders', partitions: 3 })
    await prepare(at)
    await untilSettled(at)
    while (orders.leaders[0]!.server!.controller!.isActive) orders.partition++
    const leader = orders.leaders[0]!
    slowDown(at)
    begin(at).catch(() => {})
    await stage.until(() => nodes.every((node) => pendingOn(node) > 0))
    leader.kill()
    const startMs = stage.nowMs
    expect((await orders.send(['a'])).acknowledged).toEqual(['a'])
    expect(stage.nowMs - startMs).toBeLessThan(1_500)
    for (const node of nodes) if (node !== leader) expect(pendingOn(node)).toBeGreaterThan(PARTITIONS / 3)
    expect(stage.failures).toEqual([])
  })
})

describe('the logs of a new topic are being created', () => {
  it('it is listed at once, and its last partition and another new topic take records first', async () => {
    const at = await scene(2)
    const { stage, nodes } = at
    slowDown(at)
    const created = at.admin.createTopic({ ...LARGE, partitions: MANY_PARTITIONS })
    await stage.until(() => nodes.every((node) => pendingOn(node) > 0))
    await stage.pass(101)
    for (const { server } of nodes) expect(server!.broker!.image.topicIds.has('large')).toBe(true)
    await stage.done(created)
    const large = await stage.findTopic('large')
    large.partition = MANY_PARTITIONS - 1
    expect((await large.send(['a'], { acks: 0, requestTimeoutMs: 5_000 })).errors).toEqual([])
    expect((await large.send(['b'], { requestTimeoutMs: 5_000 })).acknowledged).toEqual(['b'])
    const small = await stage.createTopic({ name: 'small' })
    expect((await small.send(['c'])).acknowledged).toEqual(['c'])
    for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
    expect(large.image.isr).toHaveLength(3)
    await untilSettled(at)
    expect(await large.readAll()).toEqual(['a', 'b'])
  })

  it('the leader of its last partition is asked for an offset -> it creates that log first, and answers', async () => {
    const at = await scene(2)
    const { stage, nodes } = at
    slowDown(at, 5)
    const large = await createLarge(at, MANY_PARTITIONS)
    large.partition = MANY_PARTITIONS - 1
    const leader = nodes.find(({ id }) => id === large.image.leader)!
    expect(large.replicaOn(leader)).toBeNull()
    const { listOffsets } = leader.server!.broker!
    const target = { topicId: large.id, partition: large.partition, currentLeaderEpoch: -1 }
    const found = await stage.done(listOffsets.findOffset(target, { type: 'latest' }))
    expect(found).toMatchObject({ offset: 0 })
    for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
  })

  it('it is deleted and created again -> no log of the first is left, and the second is whole', async () => {
    const at = await scene(3)
    slowDown(at)
    const first = await createLarge(at)
    await at.stage.done(at.admin.deleteTopic('large'))
    const second = await createLarge(at)
    await untilSettled(at)
    for (const node of at.nodes) {
      expect(logsOn(node, first)).toEqual([])
      expect(logsOn(node, second)).toHaveLength(PARTITIONS)
    }
  })

  it.each(['stop', 'kill', 'losePower'] as const)(
    'all nodes %s -> they serve before the rest is created, and no log counts as lost',
    async (how) => {
      const at = await scene(4)
      const { stage, nodes } = at
      slowDown(at)
      const large = await createLarge(at, 2 * PARTITIONS)
      expect((await large.send(['a'])).acknowledged).toEqual(['a'])
      for (const node of nodes) node[how]()
      await stage.until(() => nodes.every(({ currentIncarnation: run }) => run === null))
      await stage.start()
      for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
      await untilSettled(at)
      expect(await large.readAll()).toEqual(['a'])
      large.partition = 2 * PARTITIONS - 1
      await large.untilFull()
    },
  )

  it('all nodes crash and one loses a log that has records -> only that one counts as lost', async () => {
    const at = await scene(5)
    const { stage } = at
    slowDown(at)
    // With this minimum, the broker is still eligible when it returns, in whichever order the brokers are fenced.
    await stage.done(at.admin.createTopic({ ...LARGE, configs: { 'min.insync.replicas': '3' } }))
    const large = await stage.findTopic(LARGE.name)
    expect((await large.send(['a'])).acknowledged).toEqual(['a'])
    const node = large.leaders[0]!
    for (const one of at.nodes) one.kill()
    slowDown(at, 1)
    for (const one of at.nodes) one.start()
    const path = `/data/topics/${large.id}`
    await stage.done(node.disk.fileSystem.rename(`${path}/0`, `${path}/lost`))
    await stage.untilAllReady()
    await large.untilFull()
    expect(stage.logged).toEqual([expect.stringMatching(/log-missing.*partition\W+0\b/)])
    expect(await large.readAll()).toEqual(['a'])
    expect(stage.failures).toEqual([])
  })
})

it('a partition moves away and back while its deletion waits -> the replica has all records', async () => {
  const at = await scene(6, 4)
  const { stage, admin, nodes } = at
  const topic = await stage.createTopic({ name: 't' })
  const move = async (replicas: number[]): Promise<void> => {
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas }]))
    await stage.until(() => topic.image.reassignment === null)
  }
  await move([1, 2, 4])
  await createLarge(at)
  await untilSettled(at)
  await topic.send(['a'])
  nodes[3]!.disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 300 }
  admin.deleteTopic('large').catch(() => {})
  await stage.until(() => pendingOn(nodes[3]!) > 0)
  await move([1, 2])
  await stage.until(() => topic.replicaOn(nodes[3]!) === null)
  await move([1, 2, 4])
  await topic.send(['b'])
  await untilSettled(at)
  expect(topic.replicaOn(nodes[3]!)!.log.logEndOffset).toBe(2)
  expect(logsOn(nodes[3]!, topic)).toEqual(['0'])
})

it('a broker restarts -> until it has its metadata it says so, and never that a topic is unknown', async () => {
  const { stage, nodes } = await scene(7)
  const topic = await stage.createTopic({ name: 't' })
  const node = nodes[0]!
  node.kill()
  node.start()
  const codes = new Set<string>()
  await stage.until(() => {
    try {
      node.server?.broker?.registry.require(topic.key)
    } catch (thrown) {
      codes.add(toVltavaError(thrown).code)
    }
    return node.isReady
  })
  expect([...codes]).toEqual(['BROKER_FENCED', 'NOT_LEADER_OR_FOLLOWER'])
})

it('a broker restarts without a controller -> a survey fails, and does not report a cluster without topics', async () => {
  const { stage, nodes, admin } = await scene(7)
  await stage.createTopic({ name: 't' })
  for (const node of nodes) node.kill()
  nodes[0]!.start()
  await expect(stage.done(admin.surveys.topics())).rejects.toMatchObject({ code: 'BROKER_FENCED' })
  const fresh = stage.newClient().admin
  await expect(stage.done(fresh.surveys.topics())).rejects.toMatchObject({ code: 'BROKER_FENCED' })
})
