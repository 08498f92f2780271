import { expect, it, vi } from 'vitest'
import { text } from '../../../src/index.ts'
import { KeyIndex } from '../../../src/io/storage/keys/key-index.ts'
import { DATA_DIR } from '../../../src/testing/simulation/simulated-cluster.ts'
import { keySamples } from '../../broker/keys/key-samples.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { toArray } from '../../support/promises.ts'
import { startStage } from '../../support/stage.ts'

const HOUR_MS = 3_600_000

async function start(configs = {}) {
  const settings = { 'log.cleaner.backoff.ms': 500, 'log.journal.checkpoint.interval.ms': 1_000 }
  const stage = await startStage({ seed: 1, nodes: 3, voters: 3, settings })
  const { cluster } = stage
  const run = <T>(work: Promise<T>) => stage.done(work, 90_000)
  const { client } = cluster.client()
  const topic = client.topic('t', { value: text() })
  await run(topic.create({ keyIndex: true, partitions: 1, replicationFactor: 3, configs }))
  const log = await stage.findTopic('t')
  await run(
    topic.sendAll([
      { key: 'ada', value: 'secret' },
      { key: 'bob', value: 'kept' },
    ]),
  )
  const leader = cluster.node(log.image.leader!)
  return {
    ...{ stage, run, client, topic, log, leader },
    followers: cluster.nodes.filter((node) => node !== leader),
    nodesWith: (value: string) =>
      cluster.nodes
        .filter(({ disk }) => filesContaining(disk.fileSystem, DATA_DIR, [value]).length > 0)
        .map(({ id }) => id),
    history: async (key: string, from: 'beginning' | number = 'beginning') =>
      (
        await run(
          toArray(
            topic.records({ keys: [key], follow: false, from: from === 'beginning' ? from : { 0: from } }),
          ),
        )
      ).map(({ value }) => value),
    skip: async (ms: number) => {
      for (const node of cluster.nodes) {
        node.clockSettings = {
          ...node.clockSettings,
          wallAheadMs: (node.clockSettings.wallAheadMs ?? 0) + ms,
        }
        node.currentIncarnation?.clock.jumpWall(ms)
      }
      // After a jump, brokers trust their clocks once a record agrees, and check that every ten seconds.
      await run(topic.append('clock', ['tick']))
      await stage.pass(13_000)
    },
  }
}

it.each([
  ['keeps histories', {}],
  [
    'is compacted meanwhile',
    {
      'cleanup.policy': 'compact',
      'segment.ms': '1000',
      'delete.retention.ms': '1000',
      'min.cleanable.dirty.ratio': '0',
    },
  ],
])(
  'HTTP-14: a broker is down during the erasure, and the topic %s -> no file of the three has the value',
  async (_, configs) => {
    const { stage, run, topic, followers, nodesWith, history, skip } = await start(configs)
    const down = followers[0]!
    expect(nodesWith('secret')).toEqual([1, 2, 3])
    down.kill()
    const { offset } = await run(topic.erase('ada'))
    await run(topic.append('ada', ['new']))
    await skip(13 * HOUR_MS)
    expect(nodesWith('secret')).toEqual([down.id])
    expect(await run(topic.erasureStatus('ada'))).toMatchObject({
      complete: false,
      erasedAtMs: expect.any(Number),
      pending: [{ brokerId: down.id, reason: 'unreachable' }],
    })
    down.start()
    await stage.untilAllReady()
    await stage.pass(13_000)
    expect(nodesWith('secret')).toEqual([])
    expect(nodesWith('kept')).toEqual([1, 2, 3])
    expect(await run(topic.erasureStatus('ada', { offset }))).toMatchObject({ complete: true })
    expect(await history('ada')).toEqual(['new'])
  },
)

it('a repair copies the value from a replica that has not erased it yet -> hidden, and erased again', async () => {
  const { stage, run, topic, log, leader, followers, nodesWith, history, skip } = await start()
  for (const node of followers) vi.spyOn(log.replicaOn(node)!.log.compaction, 'erase').mockResolvedValue(null)
  await run(topic.erase('ada'))
  await skip(13 * HOUR_MS)
  expect(nodesWith('secret')).not.toContain(leader.id)
  const { compaction, health, context } = log.replicaOn(leader)!.log
  const held = vi.spyOn(compaction, 'erase').mockResolvedValue(null)
  leader.disk.fileSystem.flip(context.segments.all[0]!.path, 66, 1)
  await run(health.scrub(async () => {}))
  await stage.until(() => health.corruptRanges.length === 0)
  expect(nodesWith('secret')).toContain(leader.id)
  expect(await history('ada')).toEqual([])
  held.mockRestore()
  await stage.pass(2_000)
  expect(nodesWith('secret')).not.toContain(leader.id)
})

it('a replica cannot erase -> health warns once the time is over', async () => {
  const { run, client, topic, log, leader, skip } = await start()
  const isOverdue = async () =>
    JSON.stringify(await run(client.admin.cluster.health())).includes('erasure-overdue')
  const held = vi.spyOn(log.replicaOn(leader)!.log.compaction, 'erase').mockResolvedValue(null)
  await run(topic.erase('ada'))
  await skip(23 * HOUR_MS)
  expect(await isOverdue()).toBe(false)
  await skip(2 * HOUR_MS)
  expect(await isOverdue()).toBe(true)
  const pending = () => keySamples(leader, 'vltava_erasure_pending_seconds')
  expect(await pending()).toEqual([{ labels: { topic: 't' }, value: expect.closeTo(25 * 3_600, -2) }])
  held.mockRestore()
  await skip(0)
  expect(await pending()).toEqual([])
  expect(await isOverdue()).toBe(false)
})

it('a replica was moved away -> pending until its files are removed', async () => {
  const { stage, run, client, topic, leader, followers, nodesWith, skip } = await start({
    'file.delete.delay.ms': '25000',
  })
  await run(topic.erase('ada'))
  await run(
    client.admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [leader.id, followers[0]!.id] }]),
  )
  await stage.pass(1_000)
  await skip(13 * HOUR_MS)
  expect((await run(topic.erasureStatus('ada')))!.pending).toEqual([
    { brokerId: followers[1]!.id, reason: 'other-file', path: expect.stringMatching(/\.deleted$/) },
  ])
  await stage.pass(15_000)
  expect(await run(topic.erasureStatus('ada'))).toMatchObject({ complete: true })
  expect(nodesWith('secret')).toEqual([])
})

it('the index is behind a marker -> a read by key waits for it', async () => {
  const { run, client, topic, history } = await start()
  await run(topic.erase('ada'))
  const behind = vi.spyOn(KeyIndex.prototype, 'coveredBelow', 'get').mockReturnValue(2)
  await expect(
    run(client.read({ topic: 't', partition: 0, keys: ['ada'], from: 0, timeoutMs: 1_000 })),
  ).rejects.toThrow(/may have been erased/)
  behind.mockRestore()
  expect(await history('ada')).toEqual([])
})

it("another reader follows the key -> the broker's cache of its new records does not return them", async () => {
  const { stage, run, topic, history } = await start()
  const stream = topic.records({ keys: ['eve'] })
  const first = stream[Symbol.asyncIterator]().next()
  await stage.pass(500)
  const { offset } = await run(topic.append('eve', ['secret']))
  expect((await run(first)).value).toMatchObject({ value: 'secret' })
  await run(topic.erase('eve'))
  expect(await history('eve', offset)).toEqual([])
  await run(stream.close())
})

it("the marker's time is a year ahead -> erased all the same, by the monotonic clock", async () => {
  const stage = await startStage({
    seed: 1,
    nodes: 1,
    voters: 1,
    settings: { 'log.cleaner.erase.max.lag.ms': HOUR_MS / 2 },
  })
  const node = stage.node(1)
  const topic = stage.newClient().topic('t', { value: text() })
  await stage.done(topic.create({ keyIndex: true, partitions: 1 }))
  await stage.done(topic.append('ada', ['secret']))
  node.currentIncarnation!.clock.jumpWall(8_760 * HOUR_MS)
  await stage.done(topic.erase('ada'))
  node.currentIncarnation!.clock.jumpWall(-8_760 * HOUR_MS)
  expect(filesContaining(node.disk.fileSystem, DATA_DIR, ['secret'])).not.toEqual([])
  await stage.pass(16 * 60_000)
  expect(filesContaining(node.disk.fileSystem, DATA_DIR, ['secret'])).toEqual([])
})
