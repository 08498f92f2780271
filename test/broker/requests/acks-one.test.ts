// When a leader responds to acks=1, while the test holds back its fsync.

import { describe, expect, it } from 'vitest'
import type { TopicLimits } from '../../../src/broker/partition/role-context.ts'
import { ProduceHandler } from '../../../src/broker/requests/produce-handler.ts'
import type { LogObserver } from '../../../src/io/storage/partition-log/log-context.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { GatedDisk } from '../../io/storage/append/gated-disk.ts'
import { batchOf, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'
import { NO_TRANSACTIONS } from '../no-transactions.ts'

const SYNC = { kind: 'sync' } as const
const ALONE = { minInsyncReplicas: 1 }

/** Appends the records 5 and 6 in two requests. `acknowledged` gets the high watermark at the time of each response. */
async function produceTwo(isr: readonly NodeId[], limits: Partial<TopicLimits>) {
  const gated = new GatedDisk()
  const observer: LogObserver = {}
  const hosted = await hostedPartition(1, { isr, disk: gated.disk, observer })
  const { partition } = hosted
  Object.assign(observer, {
    onLogEndAdvanced: partition.logEndMoved.bind(partition),
    onFlushed: partition.flushed.bind(partition),
  })
  await hosted.update({}, limits)
  const handler = new ProduceHandler(hosted.context, { verifier: NO_TRANSACTIONS })
  const target = { topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: 3, pipelined: false }
  const acknowledged: unknown[] = []
  gated.hold(SYNC)
  for (const text of ['a', 'b']) {
    handler
      .append([{ ...target, batches: batchOf({ text }) }], {
        permissions: UNRESTRICTED,
        principal: 'User:ada',
        acks: 1,
        timeoutMs: 0,
      })
      .then(({ partitions }) => acknowledged.push(partitions[0]!.error ?? partition.highWatermark))
      .catch((error: unknown) => acknowledged.push(error))
  }
  // The first append of a leader epoch makes the epoch durable before its records are written.
  while (partition.log.logEndOffset < 7) {
    await nextTurn()
    if (partition.log.logEndOffset === 5) await gated.release(SYNC)
  }
  await nextTurn()
  const fsync = async (): Promise<void> => {
    gated.open()
    await partition.log.flush()
    await nextTurn()
  }
  return { ...hosted, acknowledged, fsync }
}

describe('acks=1', () => {
  it('the only in-sync replica -> neither acknowledged nor readable before the fsync, then both', async () => {
    const { acknowledged, partition, clock, fsync } = await produceTwo([1], ALONE)
    expect([acknowledged, partition.highWatermark, clock.pendingTimers]).toEqual([[], 5, 0])
    await fsync()
    expect(acknowledged).toEqual([expect.toBeOneOf([6, 7]), 7])
  })

  it.each([
    ['flush.messages above 1', [1], { ...ALONE, flushMessages: 100 }, [expect.toBeOneOf([6, 7]), 7]],
    ['a follower in the ISR', [1, 2], ALONE, [2, 2]],
    ['an ISR below min.insync.replicas', [1], { minInsyncReplicas: 2 }, [2, 2]],
  ])('%s -> acknowledged without an fsync', async (_name, isr, limits, highWatermarks) => {
    expect((await produceTwo(isr, limits)).acknowledged).toEqual(highWatermarks)
  })

  it.each([
    ['a follower joins the ISR', { isr: [1, 2], partitionEpoch: 5 }, ALONE],
    ['min.insync.replicas is raised', {}, { minInsyncReplicas: 2 }],
  ])('%s during the wait -> acknowledged after the fsync all the same', async (_name, image, limits) => {
    const { acknowledged, update, fsync } = await produceTwo([1], ALONE)
    await update(image, limits)
    await fsync()
    expect(acknowledged).toEqual([5, 5])
  })

  it('flush.messages is raised during the wait -> acknowledged and readable at once', async () => {
    const { acknowledged, update } = await produceTwo([1], ALONE)
    await update({}, { ...ALONE, flushMessages: 100 })
    await nextTurn()
    expect(acknowledged).toEqual([7, 7])
  })

  it('the leadership ends during the wait -> acknowledged as written, so that no duplicate is sent', async () => {
    const { acknowledged, update, fsync } = await produceTwo([1], ALONE)
    const updated = update({ leader: 2, leaderEpoch: 4 })
    await nextTurn()
    expect(acknowledged).toEqual([5, 5])
    await Promise.all([fsync(), updated])
  })
})
