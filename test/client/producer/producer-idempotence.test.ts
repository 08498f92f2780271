import { describe, expect, it } from 'vitest'
import { NO_PRODUCERS } from '../../../src/core/log/producer-state.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { batchOf } from '../../io/storage/fixtures.ts'
import { never } from '../fake-cluster.ts'
import { numbers, watch } from '../harness.ts'
import { runFaults, setUp } from './random-faults.ts'

describe('producer: idempotence', () => {
  it.each([0, 1] as const)('acks %i -> off, and an error when it is asked for', async (acks) => {
    const { client, clock, send, stamps } = await setUp({ acks })
    send('a')
    await clock.run(10)
    expect(stamps()).toEqual(['none'])
    expect(() => client.producer({ acks, idempotence: true })).toThrowError(
      expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
    )
  })

  it('five batches are appended, and the connection breaks -> each is stored once, and told its first offset', async () => {
    const { broker, clock, send, stored, appendSilently } = await setUp()
    broker.onProduce = appendSilently
    const sent = numbers(0, 8).map((value) => send(value))
    await clock.run(100)
    expect(stored()).toEqual(numbers(0, 5))
    broker.onProduce = () => undefined
    broker.breakConnections()
    await clock.run(2_000)
    expect(stored()).toEqual(numbers(0, 8))
    expect(sent.map(({ value }) => String(value.offset))).toEqual(numbers(0, 8))
  })

  it.each(['NOT_ENOUGH_REPLICAS', 'MESSAGE_TOO_LARGE'] as const)(
    'the very first batch gets %s -> no later one overtakes it',
    async (code) => {
      const { clock, send, stored, refuseOnce, warnings } = await setUp()
      refuseOnce(code)
      for (const value of numbers(0, 30)) send(value, 100)
      await clock.run(2_000)
      expect([stored(), warnings()]).toEqual([numbers(0, 30), '[]'])
    },
  )

  it('a batch is refused for good -> the batches behind it go on in a new epoch', async () => {
    const { clock, send, stored, stamps, refuseOnce } = await setUp()
    send('a')
    await clock.run(10)
    refuseOnce('INVALID_RECORD')
    const sent = ['b', 'c', 'd'].map((value) => send(value))
    await clock.run(2_000)
    expect(sent[0]!.error).toMatchObject({ code: 'INVALID_RECORD', definite: true })
    expect([stored(), stamps()]).toEqual([
      ['a', 'c', 'd'],
      ['0/0/0', '0/1/0', '0/1/1'],
    ])
  })

  it('a new leader lacks an acknowledged batch -> the batch in doubt fails and names the loss; the next one is stored', async () => {
    const { cluster, broker, topic, partition, clock, send, stored } = await setUp()
    for (const value of ['a', 'b']) send(value)
    await clock.run(100)
    broker.onProduce = never
    const doubtful = send('c')
    await clock.run(100)
    partition.batches.pop()
    partition.producers.truncateTo(1)
    cluster.moveLeader(topic, 0, 2)
    broker.kill()
    await clock.run(2_000)
    expect(doubtful.error).toMatchObject({ code: 'OUT_OF_ORDER_SEQUENCE_NUMBER', definite: false })
    expect(doubtful.error.message).toContain('the log expects 1. The new leader has lost a batch')
    send('d')
    await clock.run(100)
    expect(stored()).toEqual(['a', 'd'])
  })

  it.each([
    ['fences the epoch', [0, 9, 0], '1/0/0'],
    ['makes a gap', [0, 0, 7], '0/1/0'],
  ] as const)(
    'another client with the same id %s -> a warning, and the batch is stored',
    async (_name, producer, stamp) => {
      const { partition, clock, send, stamps, warnings } = await setUp()
      send('a')
      await clock.run(10)
      partition.append(batchOf({ text: 'foreign', producer }))
      const sent = send('b')
      await clock.run(2_000)
      expect([sent.value.offset, stamps()[2]]).toEqual([2, stamp])
      expect(warnings()).toContain('another client uses this producer id, or this is a bug')
    },
  )

  it('TXN-05: idle for half of the expiration -> a new id, from sequence 0', async () => {
    const { cluster, clock, send, stamps } = await setUp()
    cluster.producerIdExpirationMs = 10_000
    for (const pauseMs of [4_000, 4_000, 5_000, 10]) {
      send('v')
      await clock.run(pauseMs)
    }
    expect(stamps()).toEqual(['0/0/0', '0/0/1', '0/0/2', '1/0/0'])
  })

  it('TXN-05: a retry after the id may have expired -> an error instead of a second copy', async () => {
    const { cluster, broker, partition, clock, send, stored, appendSilently } = await setUp()
    cluster.producerIdExpirationMs = 10_000
    broker.onProduce = appendSilently
    const sent = send('a')
    await clock.run(11_000)
    partition.producers.restore(NO_PRODUCERS)
    broker.onProduce = () => undefined
    await clock.run(30_000)
    expect(sent.error).toMatchObject({ code: 'UNKNOWN_PRODUCER_ID', definite: false })
    send('b')
    await clock.run(100)
    expect(stored()).toEqual(['a', 'b'])
  })

  it('SEC-43: retries after an eviction -> indefinite errors instead of second copies, and the producer goes on', async () => {
    const { broker, partition, clock, send, stored, appendSilently } = await setUp()
    broker.onProduce = appendSilently
    const sent = [send('a'), send('b')]
    await clock.run(100)
    partition.append(batchOf({ text: 'other', producer: [900, 0, 0] }))
    partition.producers.evict()
    broker.onProduce = () => undefined
    await clock.run(40_000)
    for (const { error } of sent)
      expect(error).toMatchObject({ code: 'UNKNOWN_PRODUCER_ID', definite: false })
    send('c')
    await clock.run(100)
    expect(stored()).toEqual(['a', 'b', 'other', 'c'])
  })

  it('two leaders give an id, one of them late -> the producer keeps the first', async () => {
    const { cluster, producer, clock, send, stamps, refuseOnce } = await setUp()
    cluster.addTopic('refunds', [2])
    for (const [id, broker] of cluster.brokers) {
      broker.onInitProducerId = () =>
        new Promise((resolve) => clock.setTimer(id * 500, () => resolve(cluster.initProducerId())))
    }
    watch(producer.send({ topic: 'refunds', value: 'r' }))
    send('a')
    await clock.run(2_000)
    refuseOnce('INVALID_RECORD')
    for (const value of ['b', 'c']) send(value)
    await clock.run(2_000)
    expect(stamps().map((stamp) => stamp.split('/')[0])).toEqual(['0', '0'])
  })

  it('no id until the deadline -> a definite error with the reason', async () => {
    const { cluster, broker, clock, send } = await setUp({ deliveryTimeoutMs: 1_000 })
    for (const one of cluster.brokers.values())
      one.onInitProducerId = () => Promise.reject(new VltavaError('BROKER_FENCED'))
    const sent = send('a')
    await clock.run(1_100)
    expect(sent.error).toMatchObject({ definite: true, message: expect.stringContaining('BROKER_FENCED') })
    expect(broker.callsOf(produce)).toEqual([])
  })

  it('TXN-01: a few runs of random faults -> each record is stored once, in order, as told', async () => {
    for (let seed = 1; seed <= 30; seed++) await runFaults(seed)
  })
})
