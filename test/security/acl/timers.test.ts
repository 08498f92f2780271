// The brokers publish timers with their own permissions, so a timer must need what a direct write or read of its target needs.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { read } from '../../../src/formats/protocol/fetch.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { countTimers, listTimers } from '../../../src/formats/protocol/timers.ts'
import { initTransactions } from '../../../src/formats/protocol/transactions.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import { cancel, type TimerInput, timerBatch } from '../../core/timers/timer-batches.ts'
import { type Doors, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const FORBIDDEN = 29
const cluster = new RuledCluster()
let writer: Doors
let reader: Doors
let root: Doors
let topicId: string

const SENDERS = {
  async native({ native }: Doors, timer: TimerInput): Promise<number> {
    const batch = timerBatch([timer], Date.now())
    const partitions = [
      { topicId, partition: 0, currentLeaderEpoch: -1, batchesBytes: batch.length, pipelined: false },
    ]
    const request = { acks: -1, partitions, transactionalId: null, ...PATIENT } as const
    const { body } = await native.request(produce, request, { ...PATIENT, payload: [batch] })
    return body.partitions[0]!.error?.code ?? 0
  },
  async kafka({ kafka }: Doors, timer: TimerInput): Promise<number> {
    const topicData = [
      { name: TIMERS_TOPIC, partitionData: [{ index: 0, records: timerBatch([timer], Date.now()) }] },
    ]
    const { responses } = await kafka.call(produceApi, 9, { acks: -1, ...PATIENT, topicData })
    return responses[0]!.partitionResponses[0]!.errorCode
  },
}

const list = async ({ native }: Doors, topic: string | null = null): Promise<string[]> => {
  const { body } = await native.request(
    listTimers,
    { partition: 0, topic, id: null, after: null, limit: 10 },
    PATIENT,
  )
  return body.timers.map((timer) => `${timer.topic} ${timer.id}`)
}

beforeAll(async () => {
  await cluster.start({ settings: { 'timer.topic.num.partitions': 1, 'auto.create.topics.enable': 'false' } })
  writer = await cluster.user('writer', ['write topic'])
  reader = await cluster.user('reader', ['read topic'])
  root = await cluster.user('root', [])
  const lookUp = async ({ kafka }: Doors) =>
    (await kafka.call(metadataApi, 12, { topics: [{ name: TIMERS_TOPIC }], allowAutoTopicCreation: false }))
      .topics[0]!
  expect(await lookUp(reader)).toMatchObject({ errorCode: 3 })
  const created = await lookUp(writer)
  expect(created).toMatchObject({ errorCode: 0, isInternal: true })
  topicId = created.topicId
  expect(await SENDERS.native(root, { id: 'a', topic: 'secret', delay: '1h' })).toBe(0)
  expect(await SENDERS.native(root, { id: 'a', topic: 'shop.orders', delay: '2h' })).toBe(0)
})
afterAll(() => cluster.stop())

describe('the ACLs of timers', () => {
  it.each(['native', 'kafka'] as const)(
    '%s: scheduling, replacing and cancelling need write on the target, and nothing else',
    async (protocol) => {
      const send = SENDERS[protocol]
      expect(await send(writer, { id: 'b', topic: 'shop.orders', delay: '1h' })).toBe(0)
      expect(await send(reader, cancel('a', 'shop.orders'))).toBe(FORBIDDEN)
      for (const timer of [
        { id: 'a', topic: 'secret', delay: '1s' },
        cancel('a', 'secret'),
        cancel('a', 'missing'),
      ])
        expect(await send(writer, timer)).toBe(FORBIDDEN)
      expect(await send(writer, cancel('b', 'shop.orders'))).toBe(0)
      expect(await list(root)).toEqual(['secret a', 'shop.orders a'])
    },
  )

  it('listing needs read on the target, and counting describe', async () => {
    expect([await list(reader), await list(writer)]).toEqual([['shop.orders a'], []])
    await expect(list(reader, 'secret')).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
    const { body } = await writer.native.request(countTimers, { partition: 0 }, PATIENT)
    expect(body.targets).toMatchObject([{ topic: 'shop.orders', pending: 1 }])
  })

  it("no ACL allows reading the timer topic or using the brokers' transactional ids, but one can deny timers", async () => {
    const doors = await cluster.user('boss', ['write topic'])
    const literal = (right: string, name: string, permission?: 'deny') => ({
      ...ruleOf('boss', right, permission),
      name,
      pattern: 'literal' as const,
    })
    await cluster.root.admin.acls.add([
      literal('read topic', TIMERS_TOPIC),
      literal('write transactional-id', '*'),
      literal('write topic', TIMERS_TOPIC, 'deny'),
    ])
    const position = {
      topicId,
      partition: 0,
      currentLeaderEpoch: -1,
      after: [],
      from: { type: 'beginning' },
    } as const
    const reading = { ...position, maxWaitMs: 0, maxBytes: 1, limit: 1, isolation: 'read_committed' } as const
    await expect(doors.native.request(read, reading, PATIENT)).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    })
    const init = {
      transactionalId: '__vltava_timers-0-0',
      transactionTimeoutMs: 1_000,
      current: null,
      automatic: false,
    }
    await expect(doors.native.request(initTransactions, init, PATIENT)).rejects.toMatchObject({
      code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
    })
    expect(await SENDERS.native(doors, { id: 'c', topic: 'shop.orders', delay: '1h' })).toBe(FORBIDDEN)
  })
})
