import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { recordsCountOf } from '../../../src/formats/record/batch-format.ts'
import { text } from '../../../src/index.ts'
import { ERROR_RESPONSE_DELAY_MS } from '../../../src/kafka/share/share-fetch.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from '../../../src/model/limits.ts'
import { VirtualQueue } from './virtual-queue.ts'
import {
  ACCEPT,
  acquiredIn,
  type Fetched,
  NO_WAIT,
  REJECT,
  RELEASE,
  RENEW,
  WireMember,
} from './wire-member.ts'

const LOCK_MS = 15_000
const UNKNOWN_TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const RECORD_LIMIT = { shareAcquireMode: 1 } as const

const queue = new VirtualQueue()
const { kafka } = queue
beforeAll(() => queue.start())
beforeEach(() => queue.next({ 'share.record.lock.duration.ms': String(LOCK_MS) }))

const partitionsOf = ({ responses }: Fetched) => responses.flatMap(({ partitions }) => partitions)
const leaderServices = () => kafka.leaderOf(0).server!.broker!

describe('acquiring and acknowledging', () => {
  it.each([1, 2])(
    'version %i, a type for each offset -> only the released record comes again',
    async (version) => {
      await queue.write(4)
      const member = await queue.member('a')
      const first = await member.fetch({ version })
      expect(acquiredIn(first)).toEqual(['0:0-3#1'])
      expect(first.acquisitionLockTimeoutMs).toBe(LOCK_MS)
      const second = await member.fetch({
        version,
        topics: member.topics([[0, 3, ACCEPT, RELEASE, REJECT, ACCEPT]]),
      })
      expect(acquiredIn(second)).toEqual(['0:1-1#2'])
      expect(partitionsOf(second)).toMatchObject([{ errorCode: 0, acknowledgeErrorCode: 0 }])
      expect(await member.acknowledge([[1, 1, ACCEPT]], { version })).toBe(0)
      expect(await member.acquire({ version, maxWaitMs: 2 * LOCK_MS })).toEqual([])
    },
  )

  it('cancelled jobs -> a waiting one is left out of its batch, and a held one is acknowledged but does not come again', async () => {
    await queue.write(4)
    const member = await queue.member('a')
    const client = kafka.stage.newClient()
    const topic = client.topic(queue.name, { value: text() })
    const cancel = (offset: number) =>
      kafka.run(() =>
        topic.job({ queue: queue.name, receipt: { topic: queue.name, partition: 0, offset } }).cancel(),
      )
    await cancel(2)
    expect(await member.acquire()).toEqual(['0:0-1#1', '0:3-3#1'])
    await cancel(0)
    expect(await member.acknowledge([[0, 1, RELEASE]])).toBe(0)
    expect(await member.acquire()).toEqual(['0:1-1#2'])
    await kafka.run(() => client.close())
  })

  it("no records -> still a lock duration: the group's once a partition is loaded, else the broker's", async () => {
    const member = await queue.member('a')
    expect((await member.fetch(NO_WAIT)).acquisitionLockTimeoutMs).toBe(30_000)
    expect((await member.fetch({ maxWaitMs: 0 })).acquisitionLockTimeoutMs).toBe(LOCK_MS)
  })

  it('maxRecords inside a batch -> rounded up, or exact with record_limit; the batch goes whole', async () => {
    await queue.write(10)
    const exact = await (await queue.member('a')).fetch({ maxRecords: 3, ...RECORD_LIMIT })
    expect(acquiredIn(exact)).toEqual(['0:0-2#1'])
    expect(recordsCountOf(partitionsOf(exact)[0]!.records, 0)).toBe(10)
    expect(await (await queue.member('b')).acquire({ maxRecords: 3 })).toEqual(['0:3-9#1'])
  })

  it.each([1, 0])(
    'Q-15: maxBytes %i, below the first batch -> that batch whole, and no other',
    async (maxBytes) => {
      await queue.write(50)
      await queue.write(50)
      const fetched = await (await queue.member('a')).fetch({ maxBytes })
      expect(acquiredIn(fetched)).toEqual(['0:0-49#1'])
      expect(recordsCountOf(partitionsOf(fetched)[0]!.records, 0)).toBe(50)
    },
  )

  it("Q-03: one range holds another member's record -> 121, and no range of the partition counts", async () => {
    await queue.write(4)
    const [a, b] = [await queue.member('a'), await queue.member('b')]
    await a.acquire({ maxRecords: 2, ...RECORD_LIMIT })
    await b.acquire()
    const topics = [...a.topics([[0, 1, RELEASE]]), ...a.topics([[2, 2, RELEASE]])]
    const refused = await a.fetch({ topics, maxWaitMs: 0 })
    expect(partitionsOf(refused)).toMatchObject([
      { errorCode: 0, acknowledgeErrorCode: 121, acquiredRecords: [] },
    ])
    expect([await a.acknowledge([[0, 1, ACCEPT]]), await b.acknowledge([[2, 3, ACCEPT]])]).toEqual([0, 0])
  })

  it('renewals through both APIs -> the lock outlasts its duration, and ends after the last', async () => {
    await queue.write(1)
    const [a, b] = [await queue.member('a'), await queue.member('b')]
    await a.acquire()
    expect(await b.acquire({ maxWaitMs: LOCK_MS - 3_000 })).toEqual([])
    const renewed = await a.fetch({ ...NO_WAIT, isRenewAck: true, topics: a.topics([[0, 0, RENEW]]) })
    expect(renewed).toMatchObject({ errorCode: 0, acquisitionLockTimeoutMs: LOCK_MS })
    expect(await b.acquire({ maxWaitMs: LOCK_MS - 3_000 })).toEqual([])
    expect(await a.acknowledge([[0, 0, RENEW]], { isRenewAck: true })).toBe(0)
    expect(await b.acquire({ maxWaitMs: LOCK_MS - 3_000 })).toEqual([])
    expect(await b.acquire()).toEqual(['0:0-0#2'])
    expect(await a.acknowledge([[0, 0, RENEW]], { isRenewAck: true })).toBe(121)
  })

  it('a fetch that acknowledges and then waits -> its release reaches another member first', async () => {
    await queue.write(1)
    const [a, b] = [await queue.member('a'), await queue.member('b')]
    await a.acquire()
    await queue.write(1)
    expect(await b.acquire()).toEqual(['0:1-1#1'])
    const startMs = queue.nowMs
    await kafka.run(async () => {
      const parked = a.fetch({ topics: a.topics([[0, 0, ACCEPT]]) })
      await queue.sleep(500)
      const loaded = [...leaderServices().shares.loadedPartitions()].find(
        ({ groupId }) => groupId === queue.name,
      )
      expect(loaded!.status.startOffset).toBe(1)
      expect(await b.acknowledge([[1, 1, RELEASE]])).toBe(0)
      expect(acquiredIn(await parked)).toEqual(['0:1-1#2'])
    })
    expect(queue.nowMs - startMs).toBeLessThan(1_000)
  })
})

describe('share sessions', () => {
  it('requests of both APIs share the epochs; a wrong one -> 123, and the session goes on', async () => {
    const member = await queue.member('a')
    expect((await member.fetch({ shareSessionEpoch: 1 })).errorCode).toBe(122)
    expect(await member.acknowledge([], { shareSessionEpoch: -1 })).toBe(122)
    await member.acquire(NO_WAIT)
    expect(await member.acknowledge([])).toBe(0)
    for (const shareSessionEpoch of [1, 3, -2]) {
      expect((await member.fetch({ shareSessionEpoch })).errorCode).toBe(123)
      expect(await member.acknowledge([], { shareSessionEpoch })).toBe(123)
    }
    expect(await member.acknowledge([], { shareSessionEpoch: 0 })).toBe(123)
    await queue.write(1)
    expect(await member.acquire()).toEqual(['0:0-0#1'])
  })

  it.each(['ShareFetch', 'ShareAcknowledge'])(
    'epoch -1 in %s -> acknowledges, and releases the rest',
    async (api) => {
      await queue.write(3)
      const [a, b] = [await queue.member('a'), await queue.member('b')]
      await a.acquire()
      await queue.write(1)
      const last = { shareSessionEpoch: -1, topics: a.topics([[0, 0, ACCEPT]]) }
      if (api === 'ShareAcknowledge') expect(await a.acknowledge([], last)).toBe(0)
      else
        expect(partitionsOf(await a.fetch(last))).toMatchObject([
          { acknowledgeErrorCode: 0, acquiredRecords: [] },
        ])
      expect((await a.fetch()).errorCode).toBe(122)
      const acquired = [
        ...(await b.acquire()),
        ...(await b.acquire({ maxWaitMs: 100 })),
        ...(await b.acquire({ maxWaitMs: 100 })),
      ]
      expect(acquired.filter((range) => range.endsWith('#1'))).toEqual(['0:3-3#1'])
      expect(await b.acknowledge([[1, 3, ACCEPT]])).toBe(0)
    },
  )

  it('epoch 0 again, on another connection -> the locks stay, also when the first connection closes', async () => {
    await queue.write(1)
    const first = queue.connectToLeader()
    const member = await queue.member('a', first)
    await member.acquire()
    member.leader = queue.connectToLeader()
    member.epoch = 0
    expect(await member.acquire({ maxWaitMs: 0 })).toEqual([])
    first.disconnect()
    await kafka.stage.pass(100)
    expect(await member.acknowledge([[0, 0, ACCEPT]])).toBe(0)
  })

  it('Q-18: connections close, some with a parked fetch -> their records, sessions and memory go at once', async () => {
    await queue.write(1)
    const { shares, fetch } = leaderServices()
    const usage = (): number[] => [shares.sessionCount, fetch.sessions.memory.usedBytes]
    const survivor = await queue.member('survivor')
    await survivor.acquire(NO_WAIT)
    const before = usage()
    const connections = Array.from({ length: 100 }, () => queue.connectToLeader())
    const members = connections.map(
      (connection, i) =>
        new WireMember({ groupId: queue.name, memberId: `m${i}` }, queue.topicId, connection),
    )
    expect(await members[0]!.acquire()).toEqual(['0:0-0#1'])
    await kafka.run(async () => {
      const parked = members
        .slice(1)
        .map((member) => member.fetch({ maxWaitMs: 30_000 }).catch(() => 'closed'))
      await queue.sleep(100)
      expect(shares.sessionCount).toBe(before[0]! + members.length)
      for (const connection of connections.toReversed()) connection.disconnect()
      expect(new Set(await Promise.all(parked))).toEqual(new Set(['closed']))
    })
    expect(await survivor.acquire({ maxWaitMs: 500 })).toEqual(['0:0-0#2'])
    expect(usage()).toEqual(before)
  })

  it('Q-19: a partition named for an acknowledgement is added, unless the request forgets it too', async () => {
    await queue.write(2)
    const member = await queue.member('a')
    const forgottenTopicsData = [{ topicId: queue.topicId, partitions: [0] }]
    await member.acquire()
    await queue.write(1)
    const leaving = await member.fetch({ topics: member.topics([[0, 0, ACCEPT]]), forgottenTopicsData })
    expect(partitionsOf(leaving)).toMatchObject([{ acknowledgeErrorCode: 0, acquiredRecords: [] }])
    expect(await member.acquire()).toEqual([])
    expect(await member.acknowledge([[1, 1, RENEW]], { isRenewAck: true })).toBe(0)
    expect(await member.acquire()).toEqual([])
    expect(await member.acquire({ topics: member.topics([[1, 1, ACCEPT]]) })).toEqual(['0:2-2#1'])
    await queue.write(1)
    expect(await member.acquire()).toEqual(['0:3-3#1'])
  })

  it('a session outgrows its partitions -> 133 after maxWaitMs, and the session is gone', async () => {
    const member = await queue.member('a')
    await member.acquire(NO_WAIT)
    const partitions = Array.from({ length: FETCH_SESSION_PARTITIONS_MAX }, (_, i) => ({
      partitionIndex: i + 1,
    }))
    const startMs = queue.nowMs
    const refused = await member.fetch({ maxWaitMs: 700, topics: [{ topicId: queue.topicId, partitions }] })
    expect(refused.errorCode).toBe(133)
    expect(queue.nowMs - startMs).toBeGreaterThanOrEqual(700)
    expect((await member.fetch()).errorCode).toBe(122)
  })
})

describe('errors', () => {
  it('unknown partitions -> their errors after a pause, during which the others still deliver', async () => {
    const member = await queue.member('a')
    await member.acquire({ maxWaitMs: 2_000 })
    const topics = [
      ...member.topics([], 7),
      ...member.topics([], -1),
      { topicId: UNKNOWN_TOPIC_ID, partitions: [{}] },
    ]
    let startMs = queue.nowMs
    const failed = partitionsOf(await member.fetch({ topics }))
    expect(failed).toMatchObject(
      [3, 3, 100].map((errorCode) => ({ errorCode, currentLeader: { leaderId: -1 } })),
    )
    expect(Math.round(queue.nowMs - startMs)).toBe(ERROR_RESPONSE_DELAY_MS)
    startMs = queue.nowMs
    const [fetched] = await kafka.run(() => Promise.all([member.fetch(), queue.write(1)]))
    expect(acquiredIn(fetched)).toEqual(['0:0-0#1'])
    expect(queue.nowMs - startMs).toBeLessThan(ERROR_RESPONSE_DELAY_MS)
  })

  it('a group that the leader cannot load -> 6 without a leader, never at once; then records', async () => {
    await queue.write(1)
    const member = new WireMember(
      { groupId: queue.name, memberId: 'a' },
      queue.topicId,
      queue.connectToLeader(),
    )
    for (let i = 0; i < 3; i++) {
      const startMs = queue.nowMs
      expect(partitionsOf(await member.fetch())).toMatchObject([
        { errorCode: 6, currentLeader: { leaderId: -1 } },
      ])
      expect(queue.nowMs - startMs).toBeGreaterThan(ERROR_RESPONSE_DELAY_MS - 1)
    }
    await member.join(queue.coordinator, queue.name)
    await kafka.stage.pass(2_000)
    expect(await member.acquire()).toEqual(['0:0-0#1'])
  })

  it('bad requests -> 42, and no session', async () => {
    const member = await queue.member('a')
    const { shares } = leaderServices()
    const before = shares.sessionCount
    for (const request of [
      { groupId: null },
      { groupId: '' },
      { memberId: null },
      { memberId: '' },
      { memberId: 'line\nbreak' },
      { memberId: 'm'.repeat(1_000) },
      { shareAcquireMode: 2 },
      { maxRecords: -1 },
      { isRenewAck: true },
      { topics: member.topics([[0, 0, ACCEPT]]) },
    ])
      expect(
        (await member.fetch({ shareSessionEpoch: 0, ...request })).errorCode,
        JSON.stringify(request),
      ).toBe(42)
    expect(shares.sessionCount).toBe(before)
  })

  it('bad acknowledgements -> an error for their partition, and the lock stays', async () => {
    await queue.write(2)
    const member = await queue.member('a')
    await member.acquire()
    expect(
      await member.acknowledge([
        [0, 0, ACCEPT],
        [1, 1, 9],
      ]),
    ).toBe(42)
    expect(await member.acknowledge([[0, 1, RENEW]], { version: 1, isRenewAck: true })).toBe(42)
    expect(await member.acknowledge([[0, 2 ** 52, ACCEPT]])).toBe(121)
    expect(await member.acknowledge([], { topics: member.topics([[0, 1, ACCEPT]], 9) })).toBe(3)
    expect(await member.acknowledge([[0, 1, RELEASE]])).toBe(0)
  })
})

it('Q-01: the state cannot be stored -> no accept is confirmed, not even a repeated one, and no record goes out', async () => {
  await queue.write(1)
  await queue.write(1)
  const member = await queue.member('a')
  expect(await member.acquire({ maxRecords: 1 })).toEqual(['0:0-0#1'])
  const leader = kafka.leaderOf(0)
  const others = kafka.stage.nodes.filter((node) => node !== leader)
  for (const node of others) node.losePower()
  const failed = await member.fetch({ topics: member.topics([[0, 0, ACCEPT]]) })
  expect(acquiredIn(failed)).toEqual([])
  expect([6, 7]).toContain(partitionsOf(failed)[0]!.acknowledgeErrorCode)
  expect([6, 7, 121]).toContain(await member.acknowledge([[0, 0, ACCEPT]]))
  for (const node of others) node.start()
  await kafka.stage.untilAllReady()
})

it('JOB-21: a limit of 2, and a consumer that is busy with a record -> its backlog keeps no permit from another partition', async () => {
  await queue.next({ 'share.concurrency.limit': '2' })
  for (const partition of [0, 1]) await queue.write(10, partition)
  const busy = await queue.member('a')
  const idle = await queue.member('b', queue.connectToLeader(1))
  const one = { ...RECORD_LIMIT, maxRecords: 1, maxWaitMs: 300 }
  expect(await busy.acquire(one)).toEqual(['0:0-0#1'])
  expect(await idle.acquire({ ...one, topics: idle.topics([], 1) })).toEqual(['1:0-0#1'])
})
