import { describe, expect, it } from 'vitest'
import { GROUP_COORDINATOR_TOPIC } from '../../../src/broker/cluster/coordinator-topic.ts'
import type { ShardLoader } from '../../../src/broker/coordinator-runtime/shard-loader.ts'
import { ShardWriter } from '../../../src/broker/coordinator-runtime/shard-writer.ts'
import { forEachBatch, visitRecords } from '../../../src/formats/record/batch-reader.ts'
import { expectRefusal, WiredGroup } from '../groups/wired-group.ts'

/** A writer of one-byte keys, on a partition to which no group writes. */
async function start(): Promise<readonly [WiredGroup, ShardWriter<number>]> {
  const group = await new WiredGroup().start()
  const writer = new ShardWriter<number>(
    {
      environment: group.coordinator.server!.broker!.environment,
      tasks: group.coordinator.server!.broker!.tasks.child(),
      topic: GROUP_COORDINATOR_TOPIC,
      role: group.store.replicaOn(group.coordinator)!.leader!,
    } as ShardLoader,
    100,
    (byte) => ({ key: Uint8Array.of(byte), value: null }),
  )
  return [group, writer]
}

async function storedBatches({ stage, store, coordinator }: WiredGroup): Promise<number[][]> {
  const { log } = store.replicaOn(coordinator)!
  const range = { offset: 0, endOffset: log.logEndOffset, maxBytes: 1e6, atLeastOneBatch: true }
  const batches: number[][] = []
  for (const bytes of await stage.done(Promise.resolve(log.read(range))))
    forEachBatch(bytes, (position, sizeBytes) => {
      const keys: number[] = []
      visitRecords(
        bytes.subarray(position, position + sizeBytes),
        (cursor) => void keys.push(cursor.key()![0]!),
      )
      batches.push(keys)
    })
  return batches
}

describe('ShardWriter', () => {
  it('lazy writes and leadership checks -> share the next append in order, or get their own', async () => {
    const [group, writer] = await start()
    writer.writeLazily([1])
    await group.stage.pass(10)
    writer.write('a', [2])
    writer.writeLazily([3])
    await group.stage.done(writer.confirmLeadership(0))
    writer.writeLazily([4])
    await group.stage.pass(100)
    await group.stage.done(Promise.all([writer.confirmLeadership(0), writer.confirmLeadership(0)]))
    expect(await storedBatches(group)).toEqual([[1, 2, 3], [4], [0]])
  })

  it('distant replicas -> writes overlap in order, and each waits for its own commit', async () => {
    const [group, writer] = await start()
    const { stage, others, coordinator } = group
    for (const { name } of others)
      stage.network.setLink(name, coordinator.name, { latency: { minMs: 80, meanMs: 80 } })
    writer.write('a', [0])
    await stage.done(writer.whenCommitted('a'))
    const committed: number[] = []
    for (const byte of [1, 2, 3]) {
      writer.write('a', [byte])
      writer
        .whenCommitted('a')
        .then((isCommitted) => committed.push(isCommitted ? byte : -byte), expect.unreachable)
      await stage.pass(20)
    }
    expect([await storedBatches(group), committed]).toEqual([[[0], [1], [2], [3]], []])
    await stage.until(() => committed.length > 0)
    expect(writer.hasUncommitted('a')).toBe(true)
    writer.stop()
    await stage.pass(1)
    expect(committed).toEqual([1, -2, -3])
  })

  it('a write times out -> whenCommitted still reports its commit, or the end of the leadership', async () => {
    const [{ stage, others }, writer] = await start()
    for (const isCommitted of [true, false]) {
      others[0]!.pause()
      writer.write('a', [1])
      const committed = writer.whenCommitted('a')
      await expectRefusal(stage.done(writer.whenStored('a')), 'COORDINATOR_NOT_AVAILABLE')
      if (isCommitted) others[0]!.resume()
      else writer.stop()
      expect(await stage.done(committed)).toBe(isCommitted)
    }
  })
})
