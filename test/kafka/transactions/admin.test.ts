import { afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { TransactionVerifier } from '../../../src/broker/coordinator-runtime/transaction-verifier.ts'
import { describeProducersApi } from '../../../src/formats/kafka-wire/apis/cluster-admin.ts'
import {
  describeTransactionsApi,
  listTransactionsApi,
  writeTxnMarkersApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import { loadRegexEngine } from '../../../src/kafka/serving/regex.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { Sent } from '../kafka-socket.ts'
import { PARTITIONS, VirtualKafka } from './virtual-kafka.ts'
import type { WireProducer } from './wire-producer.ts'

const kafka = new VirtualKafka()
beforeAll(() => kafka.start())
afterEach(() => {
  vi.restoreAllMocks()
  expect(kafka.stage.failures).toEqual([])
})

const coordinator = () => kafka.coordinator.server!.broker!.transactions

describe('descriptions', () => {
  let open: WireProducer
  let done: WireProducer
  const list = (request: Sent<typeof listTransactionsApi>, node = kafka.coordinator) =>
    kafka.connect(node).call(listTransactionsApi, 2, request)

  beforeAll(async () => {
    // Virtual time does not wait for an import.
    await loadRegexEngine()
    open = await kafka.producer(1, 'open')
    done = await kafka.producer(2, 'done')
    await kafka.producer(2, 'idle')
    await open.write('a', [0, 2])
    await kafka.stage.pass(2_000)
    await done.write('b')
    await done.end('commit')
    await kafka.stage.pass(100)
  })

  it.each([
    [{}, ['done', 'idle', 'open']],
    [{ stateFilters: ['Empty', 'CompleteCommit', 'Dead'] }, ['done', 'idle']],
    [{ stateFilters: ['Odd'] }, []],
    [{ durationFilter: 1_000 }, ['open']],
    [{ transactionalIdPattern: '.*e' }, ['done', 'idle']],
    [{ transactionalIdPattern: '.*e', stateFilters: ['Empty', 'Ongoing'] }, ['idle']],
  ])('ListTransactions %j -> %j', async (request, ids) => {
    const { errorCode, transactionStates } = await list(request)
    expect([errorCode, transactionStates.map(({ transactionalId }) => transactionalId).sort()]).toEqual([
      0,
      ids,
    ])
  })

  it('ListTransactions by producer id -> its transaction, only from its coordinator', async () => {
    const { producerId } = open.identity
    const request = { producerIdFilters: [producerId], stateFilters: ['Ongoing', 'Empty', 'Odd', 'Dead'] }
    expect(await list(request)).toMatchObject({
      unknownStateFilters: ['Odd'],
      transactionStates: [{ transactionalId: 'open', producerId, transactionState: 'Ongoing' }],
    })
    expect(await list(request, kafka.others[0])).toMatchObject({ errorCode: 0, transactionStates: [] })
  })

  it('ListTransactions: a bad pattern -> 128; a partition that cannot be listed -> 14 instead of a partial list', async () => {
    expect(await list({ transactionalIdPattern: '(' })).toMatchObject({ errorCode: 128 })
    vi.spyOn(coordinator(), 'list').mockRejectedValue(new VltavaError('NOT_COORDINATOR'))
    expect(await list({})).toMatchObject({ errorCode: 14 })
  })

  it('DescribeTransactions -> the state of each id, or its error', async () => {
    const request = { transactionalIds: ['open', 'done', 'open', 'unknown', ''] }
    const { transactionStates } = await kafka.connect().call(describeTransactionsApi, 0, request)
    expect(transactionStates).toMatchObject([
      {
        ...open.identity,
        errorCode: 0,
        transactionState: 'Ongoing',
        transactionTimeoutMs: 600_000,
        topics: [{ topic: kafka.topic.name, partitions: [0, 2] }],
      },
      { ...done.identity, transactionState: 'CompleteCommit', topics: [] },
      { errorCode: 105 },
      { errorCode: 42 },
    ])
    const elsewhere = await kafka.connect(kafka.others[0]).call(describeTransactionsApi, 0, request)
    expect(elsewhere.transactionStates[0]).toMatchObject({ errorCode: 16 })
  })

  it('DescribeProducers on each replica -> the start of the open transaction, and the epoch of the last coordinator', async () => {
    for (const node of kafka.stage.nodes) {
      const { topics } = await kafka
        .connect(node)
        .call(describeProducersApi, 0, { topics: [{ name: kafka.topic.name, partitionIndexes: [0] }] })
      expect(topics[0]!.partitions[0]!.activeProducers).toMatchObject([
        {
          producerId: open.identity.producerId,
          lastSequence: 0,
          currentTxnStartOffset: 0,
          coordinatorEpoch: -1,
        },
        {
          producerId: done.identity.producerId,
          producerEpoch: 1,
          lastSequence: -1,
          currentTxnStartOffset: -1,
          coordinatorEpoch: 0,
        },
      ])
    }
  })
})

describe('WriteTxnMarkers', () => {
  beforeEach(() => kafka.nextTopic())

  async function abort(
    { identity }: WireProducer,
    {
      partition = 0,
      node = kafka.leaderOf(partition),
      version = 2,
      ...changes
    }: {
      partition?: number
      node?: VirtualKafka['coordinator']
      version?: number
      producerEpoch?: number
      transactionResult?: boolean
    } = {},
  ): Promise<number> {
    const topics = [{ name: kafka.topic.name, partitionIndexes: [partition] }]
    const { markers } = await kafka.connect(node).call(writeTxnMarkersApi, version, {
      markers: [{ ...identity, topics, coordinatorEpoch: 1_000, ...changes }],
    })
    return markers[0]!.topics[0]!.partitions[0]!.errorCode
  }

  /** As if the coordinator had lost the state of the transaction. */
  async function hangingProducer(): Promise<WireProducer> {
    const producer = await kafka.producer(1)
    vi.spyOn(TransactionVerifier.prototype, 'verify').mockResolvedValueOnce()
    expect(await producer.send('hanging')).toBe(0)
    return producer
  }

  it.each([1, 2] as const)(
    'a live transaction of protocol %i -> 48 from each leader, and it commits whole',
    async (protocol) => {
      const producer = await kafka.producer(protocol)
      await producer.write('whole', PARTITIONS)
      for (const partition of PARTITIONS) expect(await abort(producer, { partition })).toBe(48)
      expect(await producer.end('commit')).toBe(0)
      await kafka.expectEverywhere(['whole'])
    },
  )

  it.each([1, 2])(
    'version %i: a hanging transaction -> aborted, also on a retry, without fencing the coordinator',
    async (version) => {
      const producer = await hangingProducer()
      await producer.write('elsewhere', [1])
      expect([await abort(producer, { version }), await abort(producer, { version })]).toEqual([0, 0])
      await producer.write('next')
      await producer.end('commit')
      expect(await kafka.read()).toEqual(['next'])
      expect(kafka.stage.events).toContain('hanging-transaction-aborted')
    },
  )

  it('a commit, another epoch, a follower, an unknown partition, or no word from a coordinator -> refused', async () => {
    const producer = await hangingProducer()
    expect(await abort(producer, { transactionResult: true })).toBe(42)
    expect(await abort(producer, { producerEpoch: 1 })).toBe(47)
    expect(await abort(producer, { node: kafka.leaderOf(1) })).toBe(6)
    expect(await abort(producer, { partition: 9, node: kafka.coordinator })).toBe(3)
    vi.spyOn(coordinator(), 'loadedPartitions').mockReturnValue([])
    expect(await abort(producer)).toBe(7)
    expect(await kafka.read()).toEqual(['(open)'])
  })
})
