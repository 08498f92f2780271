// Batches of clients at one partition, of a leader epoch that the broker has or has not heard of.

import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { ProduceHandler } from '../../../src/broker/requests/produce-handler.ts'
import { fromWireError } from '../../../src/formats/protocol/api.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { BAD_BATCHES, sampleBatch } from '../../formats/compression/samples.ts'
import { type BatchSpec, batchOf, TOPIC_ID, textsOf } from '../../io/storage/fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'
import { NO_TRANSACTIONS } from '../no-transactions.ts'

/** A broker in epoch 3 with the records 0 to 4, and how a client sends to it with acks 1. */
async function serving(
  leader: NodeId,
  { isr = [1], acks = 1 }: { isr?: readonly NodeId[]; acks?: 1 | -1 } = {},
) {
  const hosted = await hostedPartition(leader, { isr })
  const { clock } = hosted
  const flow = new ProduceHandler(hosted.context, { verifier: NO_TRANSACTIONS })
  const send = (batch: string | BatchSpec | Uint8Array, currentLeaderEpoch: number, timeoutMs = 10_000) => {
    const payload =
      batch instanceof Uint8Array ? batch : batchOf(typeof batch === 'string' ? { text: batch } : batch)
    const target = {
      topicId: TOPIC_ID,
      partition: 0,
      currentLeaderEpoch,
      batchesBytes: payload.length,
      pipelined: false,
    }
    return flow.handle(
      { transactionalId: null, acks, timeoutMs, partitions: [target] },
      payload,
      UNRESTRICTED,
      'User:ada',
    )
  }
  return { ...hosted, clock, send, flow }
}

function codeOf({ partitions }: Awaited<ReturnType<ProduceHandler['handle']>>): string {
  return fromWireError(partitions[0]!.error!).code
}

describe('a batch of a leader epoch that the broker has not heard of', () => {
  it.each([
    ['follows', 2],
    ['leads', 1],
  ])('it %s in an older one -> the batch waits for metadata, and is appended', async (_role, leader) => {
    const { send, update, partition } = await serving(leader)
    const answers = [send('a', 4), send('b', 4)]
    await update({ leader: 1, leaderEpoch: 4 })
    const [first, second] = await Promise.all(answers)
    expect(first!.partitions).toMatchObject([{ error: null, baseOffset: 5, leaderEpoch: 4 }])
    expect(second!.partitions).toMatchObject([{ error: null, baseOffset: 6, leaderEpoch: 4 }])
    expect(await textsOf(partition.log)).toEqual(['0', '1', '2', '3', '4', 'a', 'b'])
  })

  it('metadata does not come -> refused after half a second, at once where the client waits no longer', async () => {
    const { send, clock, partition } = await serving(1)
    const answers = [send('a', 4), send('b', 4, 0)]
    clock.advance(0)
    expect(codeOf(await answers[1]!)).toBe('UNKNOWN_LEADER_EPOCH')
    clock.advance(500)
    expect(codeOf(await answers[0]!)).toBe('UNKNOWN_LEADER_EPOCH')
    expect(partition.log.logEndOffset).toBe(5)
    expect(clock.pendingTimers).toBe(0)
  })

  it('SEC-46: it waits for metadata, and then for a follower -> for as long as the client does, and no longer', async () => {
    const { send, update, clock } = await serving(2, { isr: [1, 2], acks: -1 })
    const answer = send('a', 4, 1_000)
    clock.advance(400)
    await update({ leader: 1, leaderEpoch: 4 })
    await nextTurn()
    clock.advance(599)
    await nextTurn()
    expect(clock.pendingTimers).toBe(1)
    clock.advance(1)
    expect(codeOf(await answer)).toBe('REQUEST_TIMED_OUT')
    expect(clock.pendingTimers).toBe(0)
  })

  it('metadata tells of a still newer one, or of another leader -> refused at once', async () => {
    const { send, update, clock } = await serving(2)
    const first = send('a', 4)
    await update({ leader: 1, leaderEpoch: 5 })
    expect(codeOf(await first)).toBe('FENCED_LEADER_EPOCH')
    const second = send('b', 6)
    await update({ leader: 2, leaderEpoch: 6 })
    expect(codeOf(await second)).toBe('NOT_LEADER_OR_FOLLOWER')
    expect(clock.pendingTimers).toBe(0)
  })

  it('the replica goes away meanwhile -> refused at once', async () => {
    const { send, partition, clock } = await serving(2)
    const answer = send('a', 4)
    await partition.end()
    expect(codeOf(await answer)).toBe('NOT_LEADER_OR_FOLLOWER')
    expect(codeOf(await send('b', 4))).toBe('NOT_LEADER_OR_FOLLOWER')
    expect(clock.pendingTimers).toBe(0)
  })
})

describe('a request with several partitions', () => {
  const appendsIn = (leaderEpochs: readonly number[]) =>
    leaderEpochs.map((currentLeaderEpoch) => ({
      ...{ topicId: TOPIC_ID, partition: 0, currentLeaderEpoch, pipelined: false },
      batches: batchOf({ text: 'a' }),
    }))
  const outcomes = ({ partitions }: Awaited<ReturnType<ProduceHandler['handle']>>) =>
    partitions.map(({ error, baseOffset }) => (error === null ? baseOffset : fromWireError(error).code))

  it('one commits, one is refused and one times out -> each has its result, after one timer', async () => {
    const { flow, clock, partition } = await serving(1, { isr: [1, 2] })
    const response = flow.append(appendsIn([3, 2, 3]), {
      permissions: UNRESTRICTED,
      principal: 'User:ada',
      acks: -1,
      timeoutMs: 100,
    })
    await partition.log.flush()
    partition.logEndMoved(7)
    partition.flushed(7)
    const follower = { replicaId: 2, brokerEpoch: 12, currentLeaderEpoch: 3, lastFetchedEpoch: 3, nowMs: 0 }
    partition.leader!.followerFetched({ ...follower, fetchOffset: 6, flushedOffset: 6 })
    expect(clock.pendingTimers).toBe(1)
    clock.advance(100)
    expect(outcomes(await response)).toEqual([5, 'FENCED_LEADER_EPOCH', 'REQUEST_TIMED_OUT'])
    expect([clock.pendingTimers, partition.leader!.pendingAcks.size]).toEqual([0, 0])
  })

  it.each([1, -1] as const)(
    'acks %d, and their shared write fails -> all fail, and nothing waits',
    async (acks) => {
      const { flow, clock, partition } = await serving(1, { isr: [1, 2] })
      const write = deferred<void>()
      const appended = {
        baseOffset: 5,
        endOffset: 6,
        leaderEpoch: 3,
        isDuplicate: false,
        written: write.promise,
      }
      vi.spyOn(partition.log, 'appendAsLeader').mockReturnValue(appended)
      const response = flow.append(appendsIn([3, 3]), {
        permissions: UNRESTRICTED,
        principal: 'User:ada',
        acks,
        timeoutMs: 100,
      })
      // The records may be readable before their write returns.
      partition.logEndMoved(6)
      await nextTurn()
      write.reject(new VltavaError('DISK_FULL'))
      expect(outcomes(await response)).toEqual(['DISK_FULL', 'DISK_FULL'])
      expect([clock.pendingTimers, partition.leader!.pendingAcks.size]).toEqual([0, 0])
    },
  )

  it('it has none -> an empty response', async () => {
    const { flow } = await serving(1)
    expect(
      await flow.append([], { permissions: UNRESTRICTED, principal: 'User:ada', acks: -1, timeoutMs: 100 }),
    ).toEqual({
      partitions: [],
    })
  })
})

describe('a refused batch', () => {
  it.each([
    ['UNKNOWN_PRODUCER_ID', { producerEvicted: true, invalidTimestamp: false }],
    ['INVALID_TIMESTAMP', { producerEvicted: false, invalidTimestamp: true }],
  ] as const)('%s -> that code, and the flag that a client of 0.6.0 reads', async (code, flags) => {
    const { send, partition } = await serving(1)
    vi.spyOn(partition.leader!, 'appendValidated').mockImplementation(() => {
      throw new VltavaError(code)
    })
    const response = await send('a', 3)
    expect(codeOf(response)).toBe(code)
    expect(response.partitions).toMatchObject([flags])
  })
})

describe('a duplicate', () => {
  it('TXN-04, REP-46: its original is not committed -> no answer; once it is, the offset and epoch of the original', async () => {
    const { send, update, clock, partition } = await serving(1, { isr: [1, 2], acks: -1 })
    const batch = { text: 'a', producer: [7, 0, 0] } as const
    const answers = [send(batch, 3, 100), send(batch, 3, 100)]
    await nextTurn()
    clock.advance(100)
    expect((await Promise.all(answers)).map(codeOf)).toEqual(['REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT'])
    await update({ leader: 1, leaderEpoch: 4 })
    const retry = send(batch, 4)
    partition.leader!.configure({
      minInsyncReplicas: 1,
      maxMessageBytes: 1_000,
      flushMessages: 1,
      cleanupCompacts: false,
    })
    const committed = { leaderEpoch: 4, partitionEpoch: 99, isr: [1], synced: true, observers: [] }
    partition.leader!.apply(partition.leader!.stateMachine.isrCommitted(committed))
    expect((await retry).partitions).toMatchObject([{ error: null, baseOffset: 5, leaderEpoch: 3 }])
    expect(partition.log.logEndOffset).toBe(6)
  })
})

describe('compressed batches', () => {
  it.each(BAD_BATCHES)(
    'SEC-14: one that %s takes a whole turn -> %s, and the next ones follow later, in order',
    async (_what, code, make) => {
      const { send, clock, partition } = await serving(1)
      let nowMs = clock.monotonicMs()
      const slow = vi.spyOn(clock, 'monotonicMs').mockImplementation(() => (nowMs += 20))
      const answers = [send(make(), 3), send(sampleBatch('zstd'), 3), send('plain', 3)]
      slow.mockRestore()
      expect(codeOf(await answers[0]!)).toBe(code)
      await nextTurn()
      expect(partition.log.logEndOffset).toBe(5)
      clock.runPending()
      expect((await answers[1]!).partitions).toMatchObject([{ error: null, baseOffset: 5 }])
      expect((await answers[2]!).partitions).toMatchObject([{ error: null, baseOffset: 35 }])
    },
  )
})
