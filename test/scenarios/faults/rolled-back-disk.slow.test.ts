// A broker returns on a snapshot that was taken while it ran, so its broker epoch is the current one. Node 1 is the controller.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { dumpedTexts } from '../../io/storage/dumped-texts.ts'
import { VirtualCluster } from '../virtual-cluster.ts'
import { lines, VirtualTopic } from '../virtual-topic.ts'

const OLD = lines('yesterday', 2)
const ALL = [...OLD, ...lines('today', 4)]
const ALONE = { 'min.insync.replicas': '1' }

/** Stops the replicas with all records. `old` is the last leader, and `second` leaves the ISR before it. */
async function stoppedCluster(how: 'stop' | 'kill', configs: Readonly<Record<string, string>> = {}) {
  const settings = {
    'replica.high.watermark.checkpoint.interval.ms': 86_400_000,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
  }
  const virtual = new VirtualCluster({ seed: 5, nodes: 4, voters: 1, settings })
  onTestFinished(() => expect(virtual.failures).toEqual([]))
  virtual.cluster.node(1).start()
  await virtual.until(() => virtual.cluster.node(1).isReady)
  const { admin } = virtual.cluster.client({ bootstrapNodes: [1] }).client
  const skipToEnd = (group: string) => virtual.done(admin.groups.reset({ group, topics: [group], to: 'end' }))
  // Node 1 coordinates the groups, so that they outlast the replicas.
  await virtual.done(admin.createTopic({ name: 'first', replicationFactor: 1 }))
  await skipToEnd('first')
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  await virtual.done(admin.brokers.cordon({ broker: 1 }))
  const topic = await VirtualTopic.create(virtual, { name: 't', configs })
  const replica = (index: number): SimulatedNode => virtual.cluster.node(topic.image.replicas[index]!)
  const [old, second, third] = [replica(0), replica(1), replica(2)]
  const down = async (way: typeof how, ...nodes: SimulatedNode[]): Promise<void> => {
    await virtual.pass(200)
    for (const node of nodes) {
      node[way]()
      await virtual.until(() => node.currentIncarnation === null && !topic.image.isr.includes(node.id))
    }
  }
  const up = async (...nodes: SimulatedNode[]): Promise<void> => {
    for (const node of nodes) {
      node.start()
      await virtual.until(() => node.isReady)
      await virtual.pass(1_500)
    }
  }
  const expectEverywhere = async (values: readonly string[]): Promise<void> => {
    await topic.untilFull()
    expect(await topic.readAll()).toEqual(values)
    expect(ends()).toEqual(Array(3).fill(values.length))
  }
  const ends = () => [old, second, third].map((node) => topic.replicaOn(node)?.log.logEndOffset)
  const problems = async () =>
    (await virtual.done(admin.cluster.health({ strict: true }))).problems.filter(
      ({ code }) => code !== 'quorum-fragile',
    )
  const elect = async ({ id }: SimulatedNode): Promise<void> => {
    const plans = await virtual.done(admin.planUncleanElections({ topic: 't', replica: id }))
    expect(await virtual.done(admin.electUncleanLeaders(plans))).toMatchObject([{ leader: id }])
  }
  await topic.send(OLD)
  const rollBack = old.disk.snapshot()
  const rollBackThird = third.disk.snapshot()
  await topic.send(ALL.slice(OLD.length))
  await skipToEnd('t')
  const committedOffset = async () => (await virtual.done(admin.groups.describe('t'))).partitions[0]!.position
  await down(how, third, second, old)
  rollBack()
  return {
    virtual,
    admin,
    topic,
    old,
    second,
    third,
    up,
    down,
    ends,
    problems,
    elect,
    expectEverywhere,
    committedOffset,
    rollBackThird,
  }
}

describe.each(['stop', 'kill'] as const)('a rolled-back disk after a %s of all replicas', (how) => {
  it('it leads before the others start -> they keep their records, and one takes over', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster(how)
    await up(old)
    expect(topic.image.leader).toBe(old.id)
    await up(third, second)
    await expectEverywhere(ALL)
  })

  it('it leads, and restarts cleanly twice -> the others still take over', async () => {
    const { old, second, third, up, down, expectEverywhere } = await stoppedCluster(how)
    await up(old)
    for (let i = 0; i < 2; i++) await down('stop', old).then(() => up(old))
    await up(third, second)
    await expectEverywhere(ALL)
    await down('stop', old).then(() => up(old))
    expect(old.server!.directory.hadUnconfirmedLogs).toBe(false)
  })

  it('it leads without a write -> an idle group keeps its committed offset', async () => {
    const { old, second, third, up, committedOffset } = await stoppedCluster(how)
    await up(old, third, second)
    expect(await committedOffset()).toBe(ALL.length)
  })

  it('it is the only eligible replica, and the others run -> it never leads', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster(how, ALONE)
    await up(third, second)
    const { leaderEpoch } = topic.image
    await up(old)
    expect(topic.image).toMatchObject({ leader: second.id, leaderEpoch: leaderEpoch + 1 })
    await expectEverywhere(ALL)
  })
})

describe('a rolled-back disk lacks records that no checkpoint shows as committed', () => {
  type Stage = Awaited<ReturnType<typeof stoppedCluster>>

  async function reportedTail({ problems }: Stage): Promise<string | undefined> {
    return (await problems())
      .find(({ code }) => code === 'log-tails-saved')
      ?.message.match(/(\S+\.tail) \(t\)/)?.[1]
  }

  async function expectSaved(stage: Stage): Promise<string> {
    const { second, up, down } = stage
    await up(second)
    await down('kill', second).then(() => up(second))
    const path = (await reportedTail(stage))!
    expect(await dumpedTexts(second.disk.fileSystem.snapshot(), path)).toEqual(ALL.slice(OLD.length))
    return path
  }

  it.each([
    ['all', ALONE],
    [1, {}],
  ] as const)('it takes a write with acks=%s -> they are saved and reported', async (acks, configs) => {
    const stage = await stoppedCluster('kill', configs)
    await stage.up(stage.old)
    await stage.topic.send(['fork'], { acks })
    await expectSaved(stage)
    await stage.up(stage.third)
    await stage.expectEverywhere([...OLD, 'fork'])
  })

  it('they cannot be saved, and the replica is reassigned -> its log is set aside', async () => {
    const { virtual, admin, topic, old, second, up } = await stoppedCluster('kill', ALONE)
    await up(old)
    await topic.send(['fork'])
    second.start()
    const { fileSystem } = second.disk
    const open = fileSystem.open.bind(fileSystem)
    const full = Object.assign(new Error('full'), { code: 'ENOSPC' })
    vi.spyOn(fileSystem, 'open').mockImplementation((path, mode) =>
      path.endsWith('.tail.tmp') ? Promise.reject(full) : open(path, mode),
    )
    await virtual.until(() => virtual.events.includes('truncation-failed'))
    await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await virtual.until(() => virtual.events.includes('log-set-aside'))
    const [path] = second.server!.directory.topicDirectories.setAsidePaths
    expect(await dumpedTexts(fileSystem.snapshot(), `${path}/${'0'.repeat(20)}.log`)).toEqual(ALL)
  })

  it.each(['file', 'topic'])(
    'its follower takes over -> they are saved until the %s is deleted',
    async (what) => {
      const stage = await stoppedCluster('kill')
      const { virtual, admin, topic, old, second, third, up, down } = stage
      stage.rollBackThird()
      await up(old, third)
      await down('stop', old)
      expect(topic.image.leader).toBe(third.id)
      second.settings = { ...second.settings, 'replica.high.watermark.checkpoint.interval.ms': 1_000 }
      const path = await expectSaved(stage)
      await virtual.done<unknown>(
        what === 'file' ? second.disk.fileSystem.remove(path) : admin.deleteTopic('t'),
      )
      await virtual.pass(2_000)
      expect(await reportedTail(stage)).toBeUndefined()
      expect(second.disk.fileSystem.peek(path)).toBeNull()
    },
  )
})

describe('a rolled-back disk', () => {
  async function forkedCluster() {
    const stage = await stoppedCluster('stop', ALONE)
    await stage.up(stage.old)
    await stage.topic.send(['fork'])
    return stage
  }

  it('has caught up, and the replicas restart cleanly -> an uncommitted tail is not saved', async () => {
    const { topic, old, second, third, up, down, problems, expectEverywhere } = await stoppedCluster('kill')
    await up(old, second, third)
    await down('stop', third, old)
    await topic.send(['uncommitted'], { acks: 1 })
    expect(topic.replicaOn(second)!.log.logEndOffset).toBe(ALL.length + 1)
    await down('stop', second)
    await up(old, second, third)
    await expectEverywhere(ALL)
    expect(await problems()).toEqual([])
  })

  it('of a topic without fsync -> is not eligible', async () => {
    const { topic, old, second, third, up, expectEverywhere } = await stoppedCluster('stop', {
      'flush.messages': '1000',
    })
    await up(old, third)
    expect(topic.image.leader).toBeNull()
    await up(second)
    await expectEverywhere(ALL)
  })

  it('has committed other records -> an idle group is rewound to them', async () => {
    const { virtual, committedOffset } = await forkedCluster()
    await virtual.pass(1_000)
    expect(await committedOffset()).toBe(OLD.length)
  })

  it('has committed other records -> all logs stay, and the command that health names ends the conflict', async () => {
    const { virtual, second, third, up, ends, problems, elect, expectEverywhere } = await forkedCluster()
    await up(second, third)
    await virtual.pass(15_000)
    expect(ends()).toEqual([3, 6, 6])
    expect(await problems()).toMatchObject([
      { code: 'partitions-offline' },
      { code: 'logs-conflict', command: 'vltava partition elect t --partition 0 --unclean' },
    ])
    await elect(second)
    await expectEverywhere(ALL)
    expect(await problems()).toEqual([])
  })

  it('wins an unclean election -> a replica that was down through it and later elections follows', async () => {
    const { virtual, topic, old, second, third, up, down, elect, expectEverywhere } = await forkedCluster()
    await up(second)
    await elect(old)
    for (const node of [old, second]) {
      await down('kill', node)
      await up(node)
    }
    const { leaderEpoch } = topic.image
    await up(third)
    await expectEverywhere([...OLD, 'fork'])
    expect(topic.image.leaderEpoch).toBe(leaderEpoch)
    expect(virtual.events.filter((event) => event === 'log-conflict')).toHaveLength(1)
  })

  it('wins an unclean election -> after a crash, the old checkpoint does not commit the new records', async () => {
    const { topic, old, second, up, down, elect } = await forkedCluster()
    await up(second)
    await elect(old)
    await down('kill', second, old)
    await up(second)
    expect(topic.replicaOn(second)).toMatchObject({ highWatermark: 2, log: { logEndOffset: 3 } })
  })

  it('goes on leading, as under an older controller -> a reassignment sets the conflicting log aside', async () => {
    const { virtual, admin, old, second, up } = await forkedCluster()
    second.start()
    await virtual.until(() => Boolean(second.server?.broker))
    Object.defineProperty(second.server!.broker!.registry.conflicts, 'reports', { value: [] })
    await up(second)
    await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await virtual.until(() => virtual.events.includes('log-set-aside'))
    const { notices } = await virtual.done(admin.cluster.health())
    const kept = notices.find(({ code }) => code === 'unused-logs-kept')
    const path = kept!.message.split(': ').at(-1)
    const segment = second.disk.fileSystem.peek(`${path}/${'0'.repeat(20)}.log`)!
    expect(new TextDecoder().decode(segment)).toContain(ALL.at(-1))
  })

  it('is the target of a reassignment during the conflict -> the other log stays', async () => {
    const { virtual, admin, old, second, third, up, ends } = await forkedCluster()
    await up(second, third)
    await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [old.id] }]))
    await virtual.pass(15_000)
    expect(ends()).toEqual([3, 6, 6])
  })
})
