// Stored positions across elections. Node 1 coordinates, and the topic is on nodes 2 and 3.

import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { Stage } from '../../support/stage.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': 1,
  'offsets.topic.replication.factor': 1,
  'transaction.state.log.num.partitions': 1,
  'transaction.state.log.replication.factor': 1,
  'group.initial.rebalance.delay.ms': 0,
}
const CONNECTION = { onClose: () => () => {} }

const values = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => prefix + i)

/** The log has 50 records. An unclean election keeps 20 of them. */
async function start(election: 'clean' | 'unclean') {
  const stage = new Stage({ seed: 1, nodes: 3, voters: 1, settings: SETTINGS })
  const { cluster } = stage
  const run = <T>(work: Promise<T>) => stage.done(work, 60_000)
  cluster.node(1).start()
  await stage.until(() => cluster.node(1).isReady)
  const { client } = cluster.client({ bootstrapNodes: [1] })
  const { admin } = client
  const configs = { 'min.insync.replicas': '1' }
  for (const name of ['t', 'other'])
    await run(admin.createTopic({ name, partitions: 1, replicationFactor: 1, configs }))
  await run(admin.groups.reset({ group: 'other', topics: ['other'], to: 'end' }))
  await run(client.transaction((tx) => tx.send({ topic: 'other', value: '' })))
  for (const id of [2, 3]) cluster.node(id).start()
  await stage.untilAllReady()
  await run(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  const log = await stage.findTopic('t')
  await stage.until(() => log.image.replicas.length === 2 && log.image.leader === 2)
  const topic = client.topic('t', { value: text() })
  const send = (prefix: string, count: number) =>
    run(topic.sendAll(values(prefix, count).map((value) => ({ value }))))
  await send('kept', 20)
  if (election === 'unclean') cluster.node(3).kill()
  await send('old', 30)
  const groups = () => cluster.node(1).server!.broker!.groups
  const at = (offset: number, leaderEpoch = -1) => [
    { topicId: log.id, partition: 0, offset, leaderEpoch, rewind: true },
  ]
  return {
    ...{ stage, run, client, admin, topic, log, send, groups, at },
    elect: async (): Promise<void> => {
      cluster.node(2).kill()
      if (election === 'unclean') {
        cluster.node(3).start()
        await stage.until(() => cluster.node(3).isReady && log.image.leader === null)
        await run(admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 3 } }))
      }
      await stage.until(() => log.leaders[0] === cluster.node(3))
    },
    /** As a Kafka client does. */
    commit: (offset: number, member: Member | null = null, leaderEpoch = -1) =>
      run(
        groups().commitWithoutLogEndCheck('g', {
          member,
          initial: false,
          positions: at(offset, leaderEpoch),
        }),
      ),
    committed: async () => (await run(groups().fetchOffsets('g', null, false)))[0]?.offset,
    problems: async () =>
      (await run(admin.cluster.health({ strict: true }))).problems.filter(
        ({ code }) => code === 'offset-beyond-end',
      ),
  }
}

type Scene = Awaited<ReturnType<typeof start>>
type Member = { readonly memberId: string; readonly memberEpoch: number }

async function joinClassic({ run, groups }: Scene): Promise<Member> {
  const identity = { memberId: 'm', instanceId: null }
  const request = {
    info: { ...identity, clientId: '', host: '', rebalanceTimeoutMs: 5_000, sessionTimeoutMs: 600_000 },
    ...{ isMemberIdGenerated: true, supportsMemberIdRequired: false, canSkipAssignment: false },
    protocolType: 'consumer',
    protocols: [{ name: 'range', metadata: encodeSubscription({ topics: ['t'] }) }],
  }
  const { generation } = await run(groups().join('g', request, CONNECTION))
  const assignments = new Map([['m', encodeAssignment({ partitions: [{ topic: 't', partitions: [0] }] })]])
  await run(groups().sync('g', { ...identity, generation, protocolType: null, protocol: null, assignments }))
  return { memberId: 'm', memberEpoch: generation }
}

async function restartCoordinator({ stage }: Scene): Promise<void> {
  const node = stage.node(1)
  node.kill()
  node.start()
  await stage.until(() => node.isReady)
  await stage.pass(3_000)
}

function commitInTransaction({ run, client }: Scene, offset: number, group = 'g') {
  return run(client.transaction((tx) => tx.commitOffsets(group, [{ topic: 't', partition: 0, offset }])))
}

describe.each(['clean', 'unclean'] as const)('after the %s election', (election) => {
  it('positions that came without an epoch, and a log that has grown past them -> exactly the new records', async () => {
    const scene = await start(election)
    const { stage, run, admin, topic, groups, at } = scene
    await run(admin.groups.reset({ group: 'reset', topics: ['t'], to: 'end' }))
    await run(admin.queues.reset({ queue: 'reset-queue', topics: ['t'], to: 'end' }))
    await scene.commit(50)
    await commitInTransaction(scene, 50, 'transaction')
    const first = [
      topic.consume('first', () => {}, { from: 'end' }),
      topic.work('first-queue', () => {}, { from: 'end', deadLetter: false }),
    ]
    await stage.pass(3_000)
    await run(Promise.all(first.map((worker) => worker.close())))
    // The shard itself stores them as release 0.4.0 did.
    const shard = groups().requireShard(0)
    await run(shard.commit('released', { member: null, initial: false, positions: at(50) }, new Map()))
    await run(admin.queues.reset({ queue: 'released-queue', topics: ['t'], to: 'end' }))
    const { newStateEpoch } = shard
    const caller = { protocol: 'native', config: {}, authorizeDeadLetters: () => {}, newStateEpoch } as never
    await run(
      shard.apply('released-queue', ({ share }, ctx) =>
        share!.reset([{ ...at(50)[0]!, startOffset: 50 }], caller, ctx),
      ),
    )
    await restartCoordinator(scene)

    await scene.elect()
    await scene.send('new', 60)
    const names = [
      'reset',
      'g',
      'transaction',
      'first',
      'released',
      'reset-queue',
      'first-queue',
      'released-queue',
    ]
    const seen = Object.fromEntries(names.map((name) => [name, [] as string[]]))
    for (const name of names) {
      const handler = ({ value }: { value: string }): void => void seen[name]!.push(value)
      if (name.endsWith('queue')) topic.work(name, handler, { deadLetter: false })
      else topic.consume(name, handler)
    }
    await stage.pass(10_000)
    // A member that joins before the coordinator has rewound its offset is removed, and may then repeat records.
    if (election === 'unclean') for (const name of names) seen[name] = [...new Set(seen[name])]
    expect(seen).toEqual(Object.fromEntries(names.map((name) => [name, values('new', 60)])))
  })

  it('a running consumer that has read nothing yet -> exactly the new records', async () => {
    const scene = await start(election)
    const seen: string[] = []
    scene.topic.consume('g', ({ value }) => void seen.push(value), { from: 'end' })
    await scene.stage.pass(3_000)
    await scene.elect()
    await scene.send('new', 60)
    await scene.stage.pass(10_000)
    expect([...new Set(seen)].sort()).toEqual(values('new', 60).sort())
  })

  it.each([
    ['has read on', 50, 80, 20],
    ['resets itself to the end', 50, -1, 20],
    ['has read lost records without committing them', 10, 80, 10],
  ])(
    'a member that ignores epochs and %s -> fenced only if records were lost',
    async (_, before, after, resumesAt) => {
      const scene = await start(election)
      const member = await joinClassic(scene)
      await scene.commit(before, member)
      await scene.elect()
      await scene.send('new', 60)
      const outcome = await scene.commit(after, member).catch(({ code }) => code)
      expect(outcome).toEqual(election === 'clean' ? [null] : 'UNKNOWN_MEMBER_ID')
      if (election === 'unclean') expect(await scene.committed()).toBe(resumesAt)
    },
  )
})

describe('a rewound offset', () => {
  it('a transaction without a member -> refused until the offset has been fetched', async () => {
    const scene = await start('unclean')
    await commitInTransaction(scene, 50)
    await scene.elect()
    await scene.send('new', 60)
    await expect(commitInTransaction(scene, 80)).rejects.toThrow(/rewound to offset 20/)
    await scene.run(scene.groups().fetchOffsets('g', [{ topicId: scene.log.id, partitions: [0] }], true))
    await commitInTransaction(scene, 30)
    await scene.stage.pass(1_000)
    expect(await scene.committed()).toBe(30)
  })

  it('a commit with an epoch -> left to a consumer that validates it, and rewound for one that cannot', async () => {
    const scene = await start('unclean')
    await scene.commit(50, null, scene.log.image.leaderEpoch)
    await scene.elect()
    await joinClassic(scene)
    expect(await scene.committed()).toBe(50)
    const read = {
      requested: [{ topicId: scene.log.id, partitions: [0] }],
      requireStable: false,
      ignoresEpochs: true,
    }
    expect(
      await scene.run(scene.groups().readOffsets('g', read, ({ offsets }) => offsets.get('t', 0)?.offset)),
    ).toBe(20)
  })
})

describe('a position beyond the end', () => {
  it('after a loss -> a problem and no lag; once the log has reached it, the lag counts the new records', async () => {
    const scene = await start('unclean')
    const { run, admin } = scene
    await scene.commit(50, null, scene.log.image.leaderEpoch)
    await run(admin.queues.reset({ queue: 'q', topics: ['t'], to: 'end' }))
    await scene.elect()
    const lags = async () => [
      (await run(admin.groups.describe('g'))).lag,
      (await run(admin.queues.describe('q'))).waiting,
    ]
    expect(await lags()).toEqual([null, null])
    expect(
      (await scene.problems())
        .map(({ command }) => command)
        .sort((a, b) => String(a).localeCompare(String(b))),
    ).toEqual([
      expect.stringContaining('group reset --topic t/0 --to 20 g'),
      expect.stringContaining('queue describe q'),
    ])
    await scene.send('new', 30)
    expect(await lags()).toEqual([30, 30])
  })

  it('mirrored ahead of its records -> a problem, and a clean election leaves it', async () => {
    const scene = await start('clean')
    await scene.commit(70)
    await scene.elect()
    expect(await scene.problems()).toHaveLength(1)
    await scene.send('new', 30)
    await scene.stage.pass(31_000)
    expect(await scene.problems()).toEqual([])
    expect(await scene.run(scene.groups().fetchOffsets('g', null, false))).toMatchObject([
      { offset: 70, storedInEpoch: scene.log.image.leaderEpoch },
    ])
  })
})

it('an unclean election during a call of a batch worker -> it gets every record of the new leader', async () => {
  const { stage, run, topic, elect, send, committed } = await start('unclean')
  const seen: string[] = []
  const resumed = deferred<void>()
  const worker = topic.consumeBatches(
    'g',
    async (records) => {
      seen.push(...records.map(({ value }) => value))
      if (seen.length > 20) await resumed.promise
    },
    { from: 'beginning', maxRecords: 15, consumer: { autoOffsetReset: 'earliest' } },
  )
  await stage.until(() => seen.length > 20)
  await elect()
  await send('new', 40)
  resumed.resolve()
  await stage.until(() => seen.includes('new39'))
  await run(worker.close())
  expect(seen.filter((value) => !value.startsWith('old'))).toEqual([
    ...values('kept', 20),
    ...values('new', 40),
  ])
  expect(await committed()).toBe(60)
})

it('a round trip of 600 ms to the new leader -> the offset is validated, and the next one is committed', async () => {
  const scene = await start('clean')
  await commitInTransaction(scene, 40)
  const link = { latency: { minMs: 300, meanMs: 300 } }
  scene.stage.network.setLink('node-1', 'node-3', link)
  scene.stage.network.setLink('node-3', 'node-1', link)
  await scene.elect()
  await commitInTransaction(scene, 50)
  await scene.stage.pass(1_000)
  expect(await scene.committed()).toBe(50)
})
