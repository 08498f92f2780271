// Tombstones and transactions under compaction, retention and DeleteRecords, in whole clusters on virtual time.
import { describe, expect, it } from 'vitest'
import { fillTimestamps } from '../../src/formats/record/batch-format.ts'
import type { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { cpu, readFile, writeFile } from '../io/storage/fixtures.ts'
import { keyedBatch, keyedRecords } from '../io/storage/upkeep/compaction-fixtures.ts'
import {
  committedRecords,
  markerOffsets,
  TransactionalBatches,
  valuesByKey,
} from '../io/storage/upkeep/compaction-transaction-fixtures.ts'
import { VirtualCluster } from './virtual-cluster.ts'
import { VirtualTopic } from './virtual-topic.ts'

const TOPIC = 't'
/** Long enough for a roll, a compaction, delete.retention.ms and another compaction. */
const SETTLE_MS = 6_000
const COMPACTED = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '500',
  'min.cleanable.dirty.ratio': '0',
}

const plain = (key: string, value: string | null) => keyedBatch([[key, value]])

/** Node 1 is the only controller and leads the partition, so that the others can stop. */
async function start(configs: Readonly<Record<string, string>> = COMPACTED) {
  const settings = {
    'log.cleaner.backoff.ms': 200,
    'log.retention.check.interval.ms': 200,
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  const virtual = new VirtualCluster({ seed: 20, nodes: 3, voters: 1, settings })
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  const topic = await VirtualTopic.create(virtual, {
    name: TOPIC,
    configs: { 'segment.ms': '1000', 'min.insync.replicas': '1', ...configs },
  })
  const { client } = virtual.cluster.client()
  const node = (id: number) => virtual.cluster.nodes[id - 1]!
  const logOf = (id: number) => topic.replicaOn(node(id))!.log
  const reassign = async (replicas: number[]): Promise<void> => {
    const [result] = await virtual.done(
      client.admin.reassignPartitions([{ topic: TOPIC, partition: 0, replicas }]),
    )
    expect(result!.error).toBeNull()
    await virtual.pass(1_000)
  }
  await reassign([1])
  await reassign([1, 2, 3])
  await topic.untilFull()
  return {
    virtual,
    topic,
    client,
    node,
    logOf,
    reassign,
    /** Appends at the leader, past the coordinator, and waits for the commit. */
    write: async (...batches: Uint8Array[]): Promise<void> => {
      const leader = topic.replicaOn(node(1))!.requireLeader()
      for (const batch of batches) {
        // Nodes do not trust a clock that is decades ahead of their newest record.
        fillTimestamps(batch, Math.floor(node(1).currentIncarnation!.clock.wallMs()), cpu)
        await virtual.done(leader.log.appendAsLeader(batch, leader.leaderEpoch).written)
      }
      await virtual.until(() => leader.highWatermark === leader.log.logEndOffset)
    },
    offsetsOn: async (id: number) =>
      (await virtual.done(keyedRecords(logOf(id)))).map(({ offset }) => offset),
    valuesOn: async (id: number) => valuesByKey(await virtual.done(committedRecords(logOf(id)))),
    count: (event: string) => virtual.events.filter((name) => name === event).length,
  }
}

type Stage = Awaited<ReturnType<typeof start>>

/** Node 3 gets offsets 0 to 2, and misses their tombstone and markers at 3 to 5. The producers' last markers are 6 and 7. */
async function writeAroundOutage({ write, node, virtual }: Stage): Promise<void> {
  const [commits, aborts] = [new TransactionalBatches(1), new TransactionalBatches(2)]
  await write(plain('deleted', 'x'), commits.data(['committed', 'x']), aborts.data(['aborted', 'x']))
  await virtual.pass(100)
  node(3).kill()
  await write(
    plain('deleted', null),
    commits.end('commit'),
    aborts.end('abort'),
    commits.end('abort'),
    aborts.end('commit'),
  )
}

async function expectAgreement({ virtual, offsetsOn, valuesOn }: Stage): Promise<void> {
  await virtual.untilAllReady()
  await virtual.pass(SETTLE_MS)
  for (const id of [1, 2, 3])
    expect([await valuesOn(id), await offsetsOn(id)], `node ${id}`).toEqual([{ committed: 'x' }, [1, 6, 7]])
  expect([virtual.failures, virtual.logged]).toEqual([[], []])
}

async function copyTree(from: MemoryFileSystem, to: MemoryFileSystem, directory = ''): Promise<void> {
  for (const { name, isDirectory } of await from.list(directory || '/')) {
    const path = `${directory}/${name}`
    if (isDirectory) {
      await to.makeDirectory(path)
      await copyTree(from, to, path)
    } else await writeFile(to, path, await readFile(from, path))
  }
}

describe('a compacted topic with transactions', () => {
  it.each(['follower', 'observer', 'wiped follower', 'replica being added'])(
    'TX-20: %s down beyond delete.retention.ms -> tombstones and markers stay until it has compacted',
    async (kind) => {
      const stage = await start()
      const { virtual, node, reassign, offsetsOn, count } = stage
      if (kind === 'observer') {
        await virtual.done(stage.client.admin.demoteReplica({ topic: TOPIC, partition: 0, broker: 3 }))
        expect(stage.topic.image.observers).toEqual([3])
      }
      if (kind === 'replica being added') await reassign([1, 2])
      await writeAroundOutage(stage)
      // The controller accepts this, because it has not noticed the kill yet.
      if (kind === 'replica being added') await reassign([1, 2, 3])
      if (kind === 'wiped follower') node(3).wipeDisk()
      await virtual.pass(SETTLE_MS)
      expect(count('compaction-held-back'), 'once on each of the other nodes').toBe(2)
      node(1).kill()
      node(1).start()
      await virtual.until(() => node(1).isReady)
      await virtual.pass(SETTLE_MS)
      for (const id of [1, 2]) {
        expect(await offsetsOn(id)).toEqual([1, 3, 4, 5, 6, 7])
        expect(node(id).server!.broker!.compactionBlockers).toEqual([
          { brokerId: 3, reason: 'unavailable', partitions: 1 },
        ])
      }
      node(3).start()
      await expectAgreement(stage)
      expect([node(1).server!.broker!.compactionBlockers, count('log-missed-tombstones')]).toEqual([[], 0])
      const compactions = count('log-compacted')
      await virtual.pass(SETTLE_MS)
      expect(count('log-compacted')).toBe(compactions)
    },
  )

  it('TX-20: a disk is restored from a backup older than the removed tombstones -> the replica copies the log again', async () => {
    const stage = await start()
    const { disk } = stage.node(3)
    await writeAroundOutage(stage)
    const backup = disk.fileSystem.afterKill()
    disk.afterKill()
    stage.node(3).start()
    await expectAgreement(stage)
    stage.node(3).kill()
    await stage.virtual.until(() => !stage.topic.image.isr.includes(3))
    stage.node(3).wipeDisk()
    disk.attach(stage.node(1).currentIncarnation!.clock)
    await stage.virtual.done(copyTree(backup, disk.fileSystem))
    stage.node(3).start()
    await expectAgreement(stage)
    expect(stage.count('log-missed-tombstones')).toBe(1)
  })

  it('TX-20: one replica never reaches its dirty ratio -> it compacts when the others wait for it', async () => {
    const { virtual, logOf, write, offsetsOn } = await start()
    logOf(3).updateSettings({ ...logOf(3).settings, minCleanableDirtyRatio: 1 })
    await write(plain('a', '1'), plain('a', '2'))
    await virtual.pass(SETTLE_MS)
    expect([await offsetsOn(1), await offsetsOn(3)]).toEqual([[1], [0, 1]])
    await write(plain('a', null), plain('b', '1'))
    await virtual.pass(SETTLE_MS)
    for (const id of [1, 2, 3]) expect(await offsetsOn(id)).toEqual([3])
  })

  it.each(['read_committed', 'read_uncommitted'] as const)(
    'TX-21: the log ends in an abort, and the returned replica leads -> %s reaches the end offset',
    async (isolation) => {
      const stage = await start()
      const { virtual, client } = stage
      await writeAroundOutage(stage)
      const last = new TransactionalBatches(3)
      await stage.write(last.data(['committed', 'aborted']), last.end('abort'))
      await virtual.pass(SETTLE_MS)
      stage.node(3).start()
      await stage.topic.untilFull()
      await stage.reassign([3])
      await virtual.pass(SETTLE_MS)
      const consumer = client.consumer({ topic: TOPIC, from: 'beginning', isolation })
      const readToEnd = async () => {
        const offsets: number[] = []
        for await (const batch of consumer.batches()) {
          for (const { offset } of batch.records) offsets.push(offset)
          if (batch.nextOffset === batch.highWatermark) return { offsets, nextOffset: batch.nextOffset }
        }
        return null
      }
      expect(await virtual.done(readToEnd())).toEqual({ offsets: [1], nextOffset: 10 })
    },
  )

  it('TX-18: __consumer_offsets loses the marker of a commit, and all nodes restart -> the committed offset stays', async () => {
    const { virtual, client, write } = await start()
    await write(plain('a', '1'), plain('b', '1'))
    const commit = (offset: number, { fails }: { fails: boolean }) =>
      client.transaction(
        async (tx) => {
          await tx.commitOffsets('g', [{ topic: TOPIC, partition: 0, offset }])
          if (fails) throw new Error('abort it')
        },
        { transactionalId: 'x' },
      )
    await virtual.done(commit(1, { fails: false }))
    await expect(virtual.done(commit(2, { fails: true }))).rejects.toThrow('abort it')
    await virtual.pass(500)
    const offsets = await VirtualTopic.find(virtual, '__consumer_offsets')
    const logs = virtual.cluster.nodes.map((node) => offsets.replicaOn(node)!.log)
    const [, abortOffset] = await virtual.done(markerOffsets(logs[0]!))
    for (const log of logs) log.updateSettings({ ...log.settings, segmentMs: 1_000, deleteRetentionMs: 500 })
    await virtual.pass(SETTLE_MS)
    for (const log of logs) expect(await virtual.done(markerOffsets(log))).toEqual([abortOffset])
    for (const node of virtual.cluster.nodes) node.kill()
    for (const node of virtual.cluster.nodes) node.start()
    await virtual.untilAllReady()
    expect((await virtual.done(client.admin.groups.describe('g'))).partitions).toMatchObject([
      { position: 1 },
    ])
  })
})

describe('deletion with an open transaction', () => {
  it('retention.ms passes -> the log starts at the transaction until it ends', async () => {
    const { virtual, write, logOf } = await start({ 'retention.ms': '1000' })
    const producer = new TransactionalBatches(1)
    const starts: number[][] = []
    for (const batch of [
      plain('a', '1'),
      producer.data(['a', '2']),
      plain('a', '3'),
      producer.end('abort'),
    ]) {
      await write(batch)
      await virtual.pass(3_000)
      starts.push([1, 3].map((id) => logOf(id).logStartOffset))
    }
    expect(starts).toEqual([1, 1, 1, 4].map((offset) => [offset, offset]))
  })

  it('DeleteRecords -> up to the last stable offset, and beyond it once the transaction ends', async () => {
    const { virtual, write, node, topic, logOf } = await start({ 'retention.ms': '-1' })
    const producer = new TransactionalBatches(1)
    const deleteBefore = async (beforeOffset: number | null) => {
      const partitions = [
        { topicId: topic.id, partition: 0, currentLeaderEpoch: topic.image.leaderEpoch, beforeOffset },
      ]
      const deleted = node(1).server!.broker!.deleteRecords.handle({ timeoutMs: 5_000, partitions })
      const { error, logStartOffset } = (await virtual.done(deleted)).partitions[0]!
      return error === null ? logStartOffset : JSON.stringify(error)
    }
    await write(plain('a', '1'), producer.data(['a', '2']), plain('a', '3'))
    expect(await deleteBefore(2)).toContain('a transaction may be open from offset 1')
    expect([await deleteBefore(null), await deleteBefore(1)]).toEqual([1, 1])
    const beforeMarker = node(1).server!.broker!.deleteRecords.handle({
      timeoutMs: 5_000,
      partitions: [{ topicId: topic.id, partition: 0, currentLeaderEpoch: -1, beforeOffset: 2 }],
    })
    await write(producer.end('commit'))
    await virtual.pass(500)
    expect(logOf(1).logStartOffset, 'the marker ends the wait').toBe(2)
    expect((await virtual.done(beforeMarker)).partitions).toEqual([{ error: null, logStartOffset: 2 }])
    expect(await deleteBefore(null)).toBe(4)
  })
})
