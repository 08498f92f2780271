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
import { startStage } from '../support/stage.ts'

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
  const stage = await startStage({ seed: 20, nodes: 3, voters: 1, settings })
  const topic = await stage.createTopic({
    name: TOPIC,
    configs: { 'segment.ms': '1000', 'min.insync.replicas': '1', ...configs },
  })
  const client = stage.newClient()
  const node = (id: number) => stage.nodes[id - 1]!
  const logOf = (id: number) => topic.replicaOn(node(id))!.log
  const reassign = async (replicas: number[]): Promise<void> => {
    const [result] = await stage.done(
      client.admin.reassignPartitions([{ topic: TOPIC, partition: 0, replicas }]),
    )
    expect(result!.error).toBeNull()
    await stage.pass(1_000)
  }
  await reassign([1])
  await reassign([1, 2, 3])
  await topic.untilFull()
  return {
    stage,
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
        await stage.done(leader.log.appendAsLeader(batch, leader.leaderEpoch).written)
      }
      await stage.until(() => leader.highWatermark === leader.log.logEndOffset)
    },
    offsetsOn: async (id: number) => (await stage.done(keyedRecords(logOf(id)))).map(({ offset }) => offset),
    valuesOn: async (id: number) => valuesByKey(await stage.done(committedRecords(logOf(id)))),
    count: (event: string) => stage.events.filter((name) => name === event).length,
  }
}

type Scene = Awaited<ReturnType<typeof start>>

/** Node 3 gets offsets 0 to 2, and misses their tombstone and markers at 3 to 5. The producers' last markers are 6 and 7. */
async function writeAroundOutage({ write, node, stage }: Scene): Promise<void> {
  const [commits, aborts] = [new TransactionalBatches(1), new TransactionalBatches(2)]
  await write(plain('deleted', 'x'), commits.data(['committed', 'x']), aborts.data(['aborted', 'x']))
  await stage.pass(100)
  node(3).kill()
  await write(
    plain('deleted', null),
    commits.end('commit'),
    aborts.end('abort'),
    commits.end('abort'),
    aborts.end('commit'),
  )
}

async function expectAgreement({ stage, offsetsOn, valuesOn }: Scene): Promise<void> {
  await stage.untilAllReady()
  await stage.pass(SETTLE_MS)
  for (const id of [1, 2, 3])
    expect([await valuesOn(id), await offsetsOn(id)], `node ${id}`).toEqual([{ committed: 'x' }, [1, 6, 7]])
  expect([stage.failures, stage.logged]).toEqual([[], []])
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
      const scene = await start()
      const { stage, node, reassign, offsetsOn, count } = scene
      if (kind === 'observer') {
        await stage.done(scene.client.admin.demoteReplica({ topic: TOPIC, partition: 0, broker: 3 }))
        expect(scene.topic.image.observers).toEqual([3])
      }
      if (kind === 'replica being added') await reassign([1, 2])
      await writeAroundOutage(scene)
      // The controller accepts this, because it has not noticed the kill yet.
      if (kind === 'replica being added') await reassign([1, 2, 3])
      if (kind === 'wiped follower') node(3).wipeDisk()
      await stage.pass(SETTLE_MS)
      expect(count('compaction-held-back'), 'once on each of the other nodes').toBe(2)
      node(1).kill()
      node(1).start()
      await stage.until(() => node(1).isReady)
      await stage.pass(SETTLE_MS)
      for (const id of [1, 2]) {
        expect(await offsetsOn(id)).toEqual([1, 3, 4, 5, 6, 7])
        expect(node(id).server!.broker!.compactionBlockers).toEqual([
          { brokerId: 3, reason: 'unavailable', partitions: 1 },
        ])
      }
      node(3).start()
      await expectAgreement(scene)
      expect([node(1).server!.broker!.compactionBlockers, count('log-missed-tombstones')]).toEqual([[], 0])
      const compactions = count('log-compacted')
      await stage.pass(SETTLE_MS)
      expect(count('log-compacted')).toBe(compactions)
    },
  )

  it('TX-20: a disk is restored from a backup older than the removed tombstones -> the replica copies the log again', async () => {
    const scene = await start()
    const { disk } = scene.node(3)
    await writeAroundOutage(scene)
    const backup = disk.fileSystem.afterKill()
    disk.afterKill()
    scene.node(3).start()
    await expectAgreement(scene)
    scene.node(3).kill()
    await scene.stage.until(() => !scene.topic.image.isr.includes(3))
    scene.node(3).wipeDisk()
    disk.attach(scene.node(1).currentIncarnation!.clock)
    await scene.stage.done(copyTree(backup, disk.fileSystem))
    scene.node(3).start()
    await expectAgreement(scene)
    expect(scene.count('log-missed-tombstones')).toBe(1)
  })

  it('TX-20: one replica never reaches its dirty ratio -> it compacts when the others wait for it', async () => {
    const { stage, logOf, write, offsetsOn } = await start()
    logOf(3).updateSettings({ ...logOf(3).settings, minCleanableDirtyRatio: 1 })
    await write(plain('a', '1'), plain('a', '2'))
    await stage.pass(SETTLE_MS)
    expect([await offsetsOn(1), await offsetsOn(3)]).toEqual([[1], [0, 1]])
    await write(plain('a', null), plain('b', '1'))
    await stage.pass(SETTLE_MS)
    for (const id of [1, 2, 3]) expect(await offsetsOn(id)).toEqual([3])
  })

  it.each(['read_committed', 'read_uncommitted'] as const)(
    'TX-21: the log ends in an abort, and the returned replica leads -> %s reaches the end offset',
    async (isolation) => {
      const scene = await start()
      const { stage, client } = scene
      await writeAroundOutage(scene)
      const last = new TransactionalBatches(3)
      await scene.write(last.data(['committed', 'aborted']), last.end('abort'))
      await stage.pass(SETTLE_MS)
      scene.node(3).start()
      await scene.topic.untilFull()
      await scene.reassign([3])
      await stage.pass(SETTLE_MS)
      const consumer = client.consumer({ topic: TOPIC, from: 'beginning', isolation })
      const readToEnd = async () => {
        const offsets: number[] = []
        for await (const batch of consumer.batches()) {
          for (const { offset } of batch.records) offsets.push(offset)
          if (batch.nextOffset === batch.highWatermark) return { offsets, nextOffset: batch.nextOffset }
        }
        return null
      }
      expect(await stage.done(readToEnd())).toEqual({ offsets: [1], nextOffset: 10 })
    },
  )

  it('TX-18: __consumer_offsets loses the marker of a commit, and all nodes restart -> the committed offset stays', async () => {
    const { stage, client, write } = await start()
    await write(plain('a', '1'), plain('b', '1'))
    const commit = (offset: number, { fails }: { fails: boolean }) =>
      client.transaction(
        async (tx) => {
          await tx.commitOffsets('g', [{ topic: TOPIC, partition: 0, offset }])
          if (fails) throw new Error('abort it')
        },
        { transactionalId: 'x' },
      )
    await stage.done(commit(1, { fails: false }))
    await expect(stage.done(commit(2, { fails: true }))).rejects.toThrow('abort it')
    await stage.pass(500)
    const offsets = await stage.findTopic('__consumer_offsets')
    const logs = stage.nodes.map((node) => offsets.replicaOn(node)!.log)
    const [, abortOffset] = await stage.done(markerOffsets(logs[0]!))
    for (const log of logs) log.updateSettings({ ...log.settings, segmentMs: 1_000, deleteRetentionMs: 500 })
    await stage.pass(SETTLE_MS)
    for (const log of logs) expect(await stage.done(markerOffsets(log))).toEqual([abortOffset])
    for (const node of stage.nodes) node.kill()
    await stage.start()
    expect((await stage.done(client.admin.groups.describe('g'))).partitions).toMatchObject([{ position: 1 }])
  })
})

describe('deletion with an open transaction', () => {
  it('retention.ms passes -> the log starts at the transaction until it ends', async () => {
    const { stage, write, logOf } = await start({ 'retention.ms': '1000' })
    const producer = new TransactionalBatches(1)
    const starts: number[][] = []
    for (const batch of [
      plain('a', '1'),
      producer.data(['a', '2']),
      plain('a', '3'),
      producer.end('abort'),
    ]) {
      await write(batch)
      await stage.pass(3_000)
      starts.push([1, 3].map((id) => logOf(id).logStartOffset))
    }
    expect(starts).toEqual([1, 1, 1, 4].map((offset) => [offset, offset]))
  })

  it('DeleteRecords -> up to the last stable offset, and beyond it once the transaction ends', async () => {
    const { stage, write, node, topic, logOf } = await start({ 'retention.ms': '-1' })
    const producer = new TransactionalBatches(1)
    const deleteBefore = async (beforeOffset: number | null) => {
      const partitions = [
        { topicId: topic.id, partition: 0, currentLeaderEpoch: topic.image.leaderEpoch, beforeOffset },
      ]
      const deleted = node(1).server!.broker!.deleteRecords.handle({ timeoutMs: 5_000, partitions })
      const { error, logStartOffset } = (await stage.done(deleted)).partitions[0]!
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
    await stage.pass(500)
    expect(logOf(1).logStartOffset, 'the marker ends the wait').toBe(2)
    expect((await stage.done(beforeMarker)).partitions).toEqual([{ error: null, logStartOffset: 2 }])
    expect(await deleteBefore(null)).toBe(4)
  })
})
