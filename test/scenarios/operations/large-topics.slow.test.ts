// Disk work for many partitions takes seconds here. Nothing else may wait for it.
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { VirtualCluster } from '../virtual-cluster.ts'
import { VirtualTopic } from '../virtual-topic.ts'

const PARTITIONS = 150
/** Enough groups of new logs that some still wait after the urgent ones. */
const MANY_PARTITIONS = 512
const LARGE = { name: 'large', partitions: PARTITIONS, replicationFactor: 3 }

interface Stage {
  readonly virtual: VirtualCluster
  readonly nodes: readonly SimulatedNode[]
  readonly admin: Client['admin']
}

async function stage(seed: number, nodes = 3): Promise<Stage> {
  const virtual = new VirtualCluster({ seed, nodes, voters: 3 })
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  return { virtual, nodes: virtual.cluster.nodes, admin: virtual.cluster.client().client.admin }
}

/** With the default, an fsync takes 20 ms, and a group of 64 new logs more than a second. */
function slowDown({ nodes }: Stage, slowness = 20): void {
  for (const { disk } of nodes) {
    disk.faults = { ...HEALTHY_DISK, latencyMultiplier: slowness }
    disk.extraDelayMs = (kind) => (kind === 'makeDirectory' ? 4 * (slowness - 1) : 0)
  }
}

const pendingOn = ({ server }: SimulatedNode): number => server?.broker?.registry.pendingLogCount ?? 0

async function untilSettled(at: Stage): Promise<void> {
  slowDown(at, 1)
  await at.virtual.until(() => at.nodes.every((node) => node.isReady && pendingOn(node) === 0))
  expect(at.virtual.failures).toEqual([])
  expect(at.virtual.logged).toEqual([])
}

function logsOn({ disk }: SimulatedNode, { id }: VirtualTopic): readonly string[] {
  if (!disk.fileSystem.peekNames('/data/topics').includes(id)) return []
  return disk.fileSystem.peekNames(`/data/topics/${id}`).filter((name) => /^\d+$/.test(name))
}

async function createLarge(at: Stage, partitions = PARTITIONS): Promise<VirtualTopic> {
  await at.virtual.done(at.admin.createTopic({ ...LARGE, partitions }))
  return VirtualTopic.find(at.virtual, LARGE.name)
}

describe('a leader dies', () => {
  const moves = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'large', partition }))
  it.each<[string, (at: Stage) => Promise<unknown>, (at: Stage) => Promise<unknown>]>([
    ['a topic is created', async () => {}, ({ admin }) => admin.createTopic(LARGE)],
    ['a topic is deleted', createLarge, ({ admin }) => admin.deleteTopic('large')],
    [
      'partitions are added',
      ({ virtual }) => VirtualTopic.create(virtual, { name: 'large' }),
      ({ admin }) => admin.createPartitions('large', PARTITIONS),
    ],
    [
      'replicas are added',
      ({ virtual, admin }) => virtual.done(admin.createTopic({ ...LARGE, replicationFactor: 1 })),
      ({ admin }) => admin.reassignPartitions(moves.map((move) => ({ ...move, replicas: [1, 2, 3] }))),
    ],
  ])('while %s -> its successor takes records before that work is done', async (_, prepare, begin) => {
    const at = await stage(1)
    const { virtual, nodes } = at
    const orders = await VirtualTopic.create(virtual, { name: 'orders', partitions: 3 })
    await prepare(at)
    await untilSettled(at)
    while (orders.leaders[0]!.server!.controller!.isActive) orders.partition++
    const leader = orders.leaders[0]!
    slowDown(at)
    begin(at).catch(() => {})
    await virtual.until(() => nodes.every((node) => pendingOn(node) > 0))
    leader.kill()
    const startMs = virtual.kernel.nowMs
    expect((await orders.send(['a'])).acknowledged).toEqual(['a'])
    expect(virtual.kernel.nowMs - startMs).toBeLessThan(1_500)
    for (const node of nodes) if (node !== leader) expect(pendingOn(node)).toBeGreaterThan(PARTITIONS / 3)
    expect(virtual.failures).toEqual([])
  })
})

describe('the logs of a new topic are being created', () => {
  it('it is listed at once, and its last partition and another new topic take records first', async () => {
    const at = await stage(2)
    const { virtual, nodes } = at
    slowDown(at)
    const created = at.admin.createTopic({ ...LARGE, partitions: MANY_PARTITIONS })
    await virtual.until(() => nodes.every((node) => pendingOn(node) > 0))
    await virtual.pass(101)
    for (const { server } of nodes) expect(server!.broker!.image.topicIds.has('large')).toBe(true)
    await virtual.done(created)
    const large = await VirtualTopic.find(virtual, 'large')
    large.partition = MANY_PARTITIONS - 1
    expect((await large.send(['a'], { acks: 0, requestTimeoutMs: 5_000 })).errors).toEqual([])
    expect((await large.send(['b'], { requestTimeoutMs: 5_000 })).acknowledged).toEqual(['b'])
    const small = await VirtualTopic.create(virtual, { name: 'small' })
    expect((await small.send(['c'])).acknowledged).toEqual(['c'])
    for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
    expect(large.image.isr).toHaveLength(3)
    await untilSettled(at)
    expect(await large.readAll()).toEqual(['a', 'b'])
  })

  it('the leader of its last partition is asked for an offset -> it creates that log first, and answers', async () => {
    const at = await stage(2)
    const { virtual, nodes } = at
    slowDown(at, 5)
    const large = await createLarge(at, MANY_PARTITIONS)
    large.partition = MANY_PARTITIONS - 1
    const leader = nodes.find(({ id }) => id === large.image.leader)!
    expect(large.replicaOn(leader)).toBeNull()
    const { listOffsets } = leader.server!.broker!
    const target = { topicId: large.id, partition: large.partition, currentLeaderEpoch: -1 }
    const found = await virtual.done(listOffsets.findOffset(target, { type: 'latest' }))
    expect(found).toMatchObject({ offset: 0 })
    for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
  })

  it('it is deleted and created again -> no log of the first is left, and the second is whole', async () => {
    const at = await stage(3)
    slowDown(at)
    const first = await createLarge(at)
    await at.virtual.done(at.admin.deleteTopic('large'))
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
      const at = await stage(4)
      const { virtual, nodes } = at
      slowDown(at)
      const large = await createLarge(at, 2 * PARTITIONS)
      expect((await large.send(['a'])).acknowledged).toEqual(['a'])
      for (const node of nodes) node[how]()
      await virtual.until(() => nodes.every(({ currentIncarnation: run }) => run === null))
      for (const node of nodes) node.start()
      await virtual.untilAllReady()
      for (const node of nodes) expect(pendingOn(node)).toBeGreaterThan(0)
      await untilSettled(at)
      expect(await large.readAll()).toEqual(['a'])
      large.partition = 2 * PARTITIONS - 1
      await large.untilFull()
    },
  )

  it('all nodes crash and one loses a log that has records -> only that one counts as lost', async () => {
    const at = await stage(5)
    const { virtual } = at
    slowDown(at)
    // With this minimum, the broker is still eligible when it returns, in whichever order the brokers are fenced.
    await virtual.done(at.admin.createTopic({ ...LARGE, configs: { 'min.insync.replicas': '3' } }))
    const large = await VirtualTopic.find(virtual, LARGE.name)
    expect((await large.send(['a'])).acknowledged).toEqual(['a'])
    const node = large.leaders[0]!
    for (const one of at.nodes) one.kill()
    slowDown(at, 1)
    for (const one of at.nodes) one.start()
    const path = `/data/topics/${large.id}`
    await virtual.done(node.disk.fileSystem.rename(`${path}/0`, `${path}/lost`))
    await virtual.untilAllReady()
    await large.untilFull()
    expect(virtual.logged).toEqual([expect.stringMatching(/log-missing.*partition\W+0\b/)])
    expect(await large.readAll()).toEqual(['a'])
    expect(virtual.failures).toEqual([])
  })
})

it('a partition moves away and back while its deletion waits -> the replica has all records', async () => {
  const at = await stage(6, 4)
  const { virtual, admin, nodes } = at
  const topic = await VirtualTopic.create(virtual, { name: 't' })
  const move = async (replicas: number[]): Promise<void> => {
    await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas }]))
    await virtual.until(() => topic.image.reassignment === null)
  }
  await move([1, 2, 4])
  await createLarge(at)
  await untilSettled(at)
  await topic.send(['a'])
  nodes[3]!.disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 300 }
  admin.deleteTopic('large').catch(() => {})
  await virtual.until(() => pendingOn(nodes[3]!) > 0)
  await move([1, 2])
  await virtual.until(() => topic.replicaOn(nodes[3]!) === null)
  await move([1, 2, 4])
  await topic.send(['b'])
  await untilSettled(at)
  expect(topic.replicaOn(nodes[3]!)!.log.logEndOffset).toBe(2)
  expect(logsOn(nodes[3]!, topic)).toEqual(['0'])
})

it('a broker restarts -> until it has its metadata it says so, and never that a topic is unknown', async () => {
  const { virtual, nodes } = await stage(7)
  const topic = await VirtualTopic.create(virtual, { name: 't' })
  const node = nodes[0]!
  node.kill()
  node.start()
  const codes = new Set<string>()
  await virtual.until(() => {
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
  const { virtual, nodes, admin } = await stage(7)
  await VirtualTopic.create(virtual, { name: 't' })
  for (const node of nodes) node.kill()
  nodes[0]!.start()
  await expect(virtual.done(admin.surveys.topics())).rejects.toMatchObject({ code: 'BROKER_FENCED' })
  const fresh = virtual.cluster.client().client.admin
  await expect(virtual.done(fresh.surveys.topics())).rejects.toMatchObject({ code: 'BROKER_FENCED' })
})
