import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { acceptLoss } from '../../../src/cli/topics/accept-loss.ts'
import { text } from '../../../src/client/typed/codecs/text-codecs.ts'
import { batchSizeOf, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { capture } from '../../cli/capture.ts'
import { VirtualCluster } from '../../scenarios/virtual-cluster.ts'
import { VirtualTopic } from '../../scenarios/virtual-topic.ts'

const TARGET = { topic: 't', partition: 0 }

/** With several replicas, node 1 is the controller and has none. */
async function start(replicas = [1], configs = {}) {
  const settings = { 'transaction.state.log.num.partitions': 1 }
  const virtual = new VirtualCluster({ seed: 1, nodes: replicas.at(-1)!, voters: 1, settings })
  onTestFinished(() => expect(virtual.failures).toEqual([]))
  const { cluster } = virtual
  for (const node of cluster.nodes) node.start()
  await virtual.untilAllReady()
  const run = <T>(work: Promise<T>) => virtual.done(work, 90_000)
  const { client } = cluster.client()
  const { admin } = client
  await run(
    admin.createTopic({
      name: 't',
      partitions: 1,
      replicationFactor: replicas.length,
      configs: { 'key.index': 'true', ...configs },
    }),
  )
  await run(admin.reassignPartitions([{ ...TARGET, replicas }]))
  const log = await VirtualTopic.find(virtual, 't')
  await virtual.until(() => log.image.reassignment === null)
  const topic = client.topic('t', { value: text() })
  const read = async (): Promise<string[]> => {
    const values: string[] = []
    for await (const { value } of topic.records({ follow: false })) values.push(value)
    return values
  }
  return {
    ...{ virtual, run, client, admin, topic, log },
    read: () => run(read()),
    get: async (key: string) => (await run(topic.get(key)))?.value,
    /** The first letter of a value is its key. */
    send: async (...values: string[]): Promise<void> => {
      for (const value of values) await run(topic.send(value, { key: value[0]! }))
    },
    /** Flips a bit in the batches of the offsets on all replicas, and lets them find that. */
    damage: async (offsets: number[]): Promise<void> => {
      const nodes = replicas.map((id) => cluster.node(id))
      const { directory } = log.replicaOn(nodes[0]!)!.keyIndex!.context
      const path = `${directory}/${'0'.repeat(20)}.log`
      for (const node of nodes) {
        node.stop()
        await virtual.until(() => node.currentIncarnation === null, 60_000)
        const { fileSystem } = node.disk
        const bytes = fileSystem.peek(path)!
        for (const offset of offsets) {
          let at = 0
          while (nextOffsetOf(bytes, at) <= offset) at += batchSizeOf(bytes, at)
          fileSystem.flip(path, at + 66, 1)
        }
      }
      for (const node of nodes) node.start()
      await virtual.untilAllReady()
      await virtual.pass(10_000)
      for (const node of nodes) await run(log.replicaOn(node)!.log.health.scrub(async () => {}))
    },
    accept: async () => run(admin.acceptRecordLoss(await run(admin.planRecordLoss(TARGET)))),
  }
}

describe('a corrupt record that no replica has', () => {
  it.each(['delete', 'compact'])(
    'policy %s -> health fails; after the loss is accepted, the index works, also after a power loss',
    async (policy) => {
      const { virtual, run, admin, topic, send, damage, get, read } = await start([1], {
        'cleanup.policy': policy,
      })
      await send('a1', 'a2', 'b1', 'c1', 'd1')
      await damage([1, 3])
      const { status, problems } = await run(admin.cluster.health())
      expect([status, problems[0]]).toMatchObject([
        'unavailable',
        { code: 'key-index-stalled', command: expect.stringContaining('partition accept-loss t/0') },
      ])
      const plan = await run(admin.planRecordLoss(TARGET))
      expect(plan.ranges).toEqual([
        { startOffset: 1, endOffset: 2 },
        { startOffset: 3, endOffset: 4 },
      ])
      for (let i = 0; i < 2; i++) await run(admin.acceptRecordLoss(plan))
      await run(topic.append('c', ['c2'], { ifVersion: null }))
      for (let i = 0; i < 2; i++) {
        expect([await get('a'), await get('c'), await read()]).toEqual(['a1', 'c2', ['a1', 'b1', 'd1', 'c2']])
        expect((await run(admin.cluster.health())).problems).toEqual([])
        virtual.cluster.node(1).losePower()
        virtual.cluster.node(1).start()
        await virtual.untilAllReady()
      }
    },
  )

  it('the command -> lists the offsets, and accepts only those', async () => {
    const { run, admin, send, damage, get } = await start()
    await send('a1', 'a2', 'b1')
    await damage([1])
    const command = (options = {}) => run(capture((terminal) => acceptLoss(admin, TARGET, options, terminal)))
    await expect(command({ offsets: '0-1' })).rejects.toThrow(/are 1-1/)
    expect(await command()).toEqual({
      code: 1,
      text: expect.stringMatching(/up to 1 record\.\nTheir keys .*\n.*--offsets 1-1\n$/),
    })
    expect(await command({ offsets: '1-1' })).toMatchObject({ code: 0 })
    expect(await command()).toEqual({ code: 0, text: expect.stringContaining('no corrupt records') })
    expect(await get('a')).toBe('a1')
  })

  it('more damage after the listing -> it is not given up', async () => {
    const { run, admin, send, damage, accept, read } = await start()
    await send('a1', 'b1', 'c1', 'd1')
    await damage([0])
    const first = await run(admin.planRecordLoss(TARGET))
    await send('e1', 'f1')
    await damage([3])
    await run(admin.acceptRecordLoss(first))
    const second = await run(admin.planRecordLoss(TARGET))
    expect(second.ranges).toEqual([{ startOffset: 3, endOffset: 4 }])
    // The restart has put this record into another leader epoch.
    await damage([4])
    await expect(run(admin.acceptRecordLoss(second))).rejects.toThrow(/now spans offsets 3 to 4/)
    await accept()
    expect(await read()).toEqual(['b1', 'c1', 'f1'])
  })

  it('a follower has it, and has yet to deliver it -> refused, and repaired', async () => {
    const { virtual, log, send, damage, accept, get } = await start([2, 3])
    await send('a1', 'a2', 'b1')
    await damage([1])
    const follower = virtual.cluster.node(5 - log.image.leader!)
    const { health } = log.replicaOn(follower)!.log
    const { path, position } = health.corruptRanges[0]!
    const repair = vi.spyOn(log.replicaOn(log.leaders[0]!)!.log.repair, 'repair').mockResolvedValue(false)
    follower.disk.fileSystem.flip(path, position + 66, 1)
    await virtual.done(health.verifySegment(log.replicaOn(follower)!.log.files.segments.first))
    await expect(accept()).rejects.toThrow(/has records at offsets 1 to 1/)
    repair.mockRestore()
    await virtual.pass(35_000)
    expect(await get('a')).toBe('a2')
  })

  it('two replicas -> refused while one is down; accepted once both report the damage', async () => {
    const { virtual, log, send, damage, accept, get } = await start([2, 3])
    await send('a1', 'a2', 'b1')
    await damage([1])
    const follower = virtual.cluster.node(5 - log.image.leader!)
    follower.kill()
    await expect(accept()).rejects.toThrow(/replica on broker \d may have the records/)
    follower.start()
    await virtual.untilAllReady()
    await accept()
    await virtual.until(() => log.replicaOn(follower)!.log.health.corruptRanges.length === 0, 60_000)
    expect(await get('a')).toBe('a1')
  })

  it.each([
    ['an aborted record', 1, ['c1', 'd1', 'f1']],
    ['an abort marker', 2, null],
    ['a committed record', 4, ['c1', 'f1']],
    ['a commit marker before an abort', 5, null],
  ])('%s -> no other record changes its outcome', async (_, offset, expected) => {
    const { run, client, virtual, send, damage, accept, read } = await start()
    for (const values of [['a1', 'b1'], ['c1', 'd1'], ['e1']]) {
      const ended = client.transaction(async (tx) => {
        for (const value of values) await tx.send({ topic: 't', key: value[0]!, value })
        if (values[0] !== 'c1') throw new Error('abort')
      })
      await run(ended.catch(() => {}))
      await virtual.pass(500)
    }
    await send('f1')
    await damage([offset])
    if (expected === null) return await expect(accept()).rejects.toThrow(/marker of the transaction/)
    await accept()
    expect(await read()).toEqual(expected)
  })
})
