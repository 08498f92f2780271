import { describe, expect, it } from 'vitest'
import { offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { joinGroupApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { txnOffsetCommitApi } from '../../../src/formats/kafka-wire/apis/transactions.ts'
import { groupId, WiredGroup } from '../../broker/groups/wired-group.ts'
import { WiredTransaction } from '../../broker/groups/wired-transaction.ts'
import type { Sent } from '../kafka-socket.ts'
import { JOIN, JOIN_848, KafkaGroup } from './kafka-group.ts'

interface Fixture {
  readonly kafka: KafkaGroup
  readonly transaction: WiredTransaction
  /** Commits the offset 100 + version of partition 0, and resolves to its error code. */
  readonly commit: (version: number, fields?: Sent<typeof txnOffsetCommitApi>) => Promise<number>
  /** Resolves to the error code and offset of each partition. null fetches all. */
  readonly fetch: (
    version: number,
    requireStable: boolean,
    partitionIndexes: number[] | null,
  ) => Promise<number[][]>
}

async function start(): Promise<Fixture> {
  const group = await new WiredGroup({ 'transaction.state.log.num.partitions': 1 }).start()
  const kafka = new KafkaGroup(group)
  const transaction = await new WiredTransaction(group).init()
  const topic = { name: 'orders', topicId: group.orders.id }
  return {
    kafka,
    transaction,
    commit: async (version, fields = {}) => {
      const topics = [{ ...topic, partitions: [{ committedOffset: 100 + version }] }]
      const response = await kafka.ask(
        txnOffsetCommitApi,
        { ...transaction.producer, groupId, topics, ...fields },
        version,
      )
      return response.topics[0]!.partitions[0]!.errorCode
    },
    fetch: async (version, requireStable, partitionIndexes) => {
      const wanted = { groupId, topics: partitionIndexes && [{ ...topic, partitionIndexes }] }
      const response = await kafka.ask(
        offsetFetchApi,
        { ...wanted, groups: [wanted], requireStable },
        version,
      )
      const { topics } = response.groups[0] ?? response
      return topics.flatMap(({ partitions }) =>
        partitions.map(({ errorCode, committedOffset }) => [errorCode, committedOffset]),
      )
    },
  }
}

const asMember = (memberId: string, generationIdOrMemberEpoch: number): Sent<typeof txnOffsetCommitApi> => ({
  memberId,
  generationIdOrMemberEpoch,
})

describe('TxnOffsetCommit', () => {
  it('TX-01: each version -> needs AddOffsetsToTxn below 5, and takes effect at the commit', async () => {
    const { transaction, commit, fetch } = await start()
    for (const [version, withoutAdding] of [48, 48, 48, 48, 120, 0, 0].entries()) {
      expect(await commit(version)).toBe(withoutAdding)
      if (version < 5) await transaction.addOffsets()
      expect(await commit(version)).toBe(0)
      await transaction.end(true, version < 5 ? 1 : 2)
      expect(await fetch(7, true, [0])).toEqual([[0, 100 + version]])
    }
  })

  it('a pending offset -> 88 for its partition, only with requireStable', async () => {
    const { commit, fetch } = await start()
    await commit(5)
    for (const version of [7, 8, 10]) {
      expect(await fetch(version, true, [0, 1])).toEqual([
        [88, -1],
        [0, -1],
      ])
      expect(await fetch(version, true, null)).toEqual([[88, -1]])
      expect(await fetch(version, false, [0])).toEqual([[0, -1]])
      expect(await fetch(version, false, null)).toEqual([])
    }
  })

  it('bad ids, a fenced producer or an unknown topic -> its error, and nothing is pending', async () => {
    const { transaction, commit, fetch } = await start()
    await transaction.init()
    const topics = [{ name: 'none', partitions: [{}] }]
    const cases = [
      [{ transactionalId: '' }, 42],
      [{ groupId: '' }, 24],
      [{ producerId: -1 }, 49],
      [{ transactionalId: 'other' }, 49],
      [{ producerEpoch: 0 }, 47],
      [{ topics }, 3],
    ] as const
    for (const [fields, errorCode] of cases) expect(await commit(5, fields)).toBe(errorCode)
    expect(await commit(6, { topics })).toBe(100)
    expect(await fetch(8, true, null)).toEqual([])
  })

  it('TXN-11, TX-24: a classic group in a rebalance -> fences old members, and takes current offsets and the marker', async () => {
    const { kafka, transaction, commit, fetch } = await start()
    expect(await commit(5, { groupInstanceId: 'manual' })).toBe(0)
    const { memberId, generationId } = await kafka.ask(joinGroupApi, { ...JOIN, groupInstanceId: 'one' })
    expect(await kafka.commit(memberId, generationId)).toBe(27)
    expect([
      await commit(5, asMember(memberId, generationId - 1)),
      await commit(5, asMember(memberId, -1)),
      await commit(5, asMember('gone', generationId)),
      await commit(5, { ...asMember('gone', generationId), groupInstanceId: 'one' }),
      await commit(5),
      await commit(6, asMember(memberId, generationId)),
    ]).toEqual([22, 22, 25, 82, 0, 0])
    await transaction.end(true)
    expect(await fetch(8, true, [0])).toEqual([[0, 106]])
  })

  it('TXN-11: a consumer group -> fences by member epoch, with 113 only from version 6', async () => {
    const { kafka, commit } = await start()
    const { memberEpoch } = await kafka.beat848('a', 0, JOIN_848)
    expect([
      await commit(5, asMember('a', memberEpoch - 1)),
      await commit(6, asMember('a', memberEpoch - 1)),
      await commit(6, asMember('a', memberEpoch + 1)),
      await commit(6, asMember('gone', memberEpoch)),
      await commit(6, asMember('a', memberEpoch)),
      await commit(6),
    ]).toEqual([22, 113, 113, 25, 0, 0])
  })
})
