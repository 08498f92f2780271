import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { committedBatches } from '../../../src/cli/kafka-client/partition-logs.ts'
import { text } from '../../../src/client/node.ts'
import type { ReadOptions } from '../../../src/client/session/read-options.ts'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { measureLag } from '../../../src/formats/protocol/group-admin.ts'
import { offsetAfter } from '../../../src/io/storage/segment/tail-cache.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { cpu } from '../../formats/record/batches.ts'
import { offsetsIn } from '../../kafka/data/calls.ts'
import { WireMember } from '../../kafka/share/wire-member.ts'
import { lines } from '../../support/stage.ts'
import { HistoryCluster, padded, textOf } from './history-cluster.ts'

const world = new HistoryCluster()
const { kafka, bucket } = world
const { stage } = kafka
const OLD = lines('old', 8)
const NEW = lines('new', 3)
const ALL = [...OLD, ...NEW]

beforeAll(async () => {
  await kafka.start()
})
beforeEach(() => world.beginTest())
afterEach(async () => {
  await world.endTest()
  expect([...stage.failures, ...stage.logged.splice(0)]).toEqual([])
})

async function writeBothTiers(): Promise<void> {
  await world.write(OLD)
  await world.moveToStore()
  await world.write(NEW)
  bucket.faults.delayMs = 20
}

async function read(options: Partial<ReadOptions> = {}): Promise<string[]> {
  const { records } = await kafka.run(() =>
    world.client.read({ topic: world.topic, partition: 0, ...options }),
  )
  return records.map(textOf)
}

const followerId = (): number => stage.nodes.find((node) => node !== kafka.leaderOf(0))!.id

function connectNatively() {
  const { id, server } = kafka.leaderOf(0)
  return kafka.run(() => server!.broker!.peers.connect(id))
}

async function lagsAt(...offsets: number[]) {
  const positions = offsets.map((offset) => ({ topicId: kafka.topic.id, partition: 0, offset }))
  const connection = await connectNatively()
  const request = { relay: false, skipsAges: false, positions }
  return (await kafka.run(() => connection.request(measureLag, request, { timeoutMs: 5_000 }))).body.lags
}

describe('history in the object store', () => {
  it('consumers of the leader and of a follower -> every record once, across the border of the tiers', async () => {
    await writeBothTiers()
    expect(await kafka.run(() => world.consume())).toEqual(ALL)
    const gets = bucket.requests.get
    expect(await kafka.run(() => world.consume({ from: 3, maxPartitionBytes: 1024 }))).toEqual(ALL.slice(3))
    expect(bucket.requests.get).toBe(gets)
    expect(await kafka.run(() => world.consume({ readFrom: followerId() }))).toEqual(ALL)
    expect(bucket.requests.get).toBeGreaterThan(gets)
  })

  it('uploads that nobody reads -> the replaced manifests do not pile up in the cache', async () => {
    const { remote } = kafka.leaderOf(0).server!.broker!
    const before = remote.memory().remote_reads!.usedBytes
    await world.write(lines('old', 30))
    await world.moveToStore()
    expect(remote.memory().remote_reads!.usedBytes - before).toBeLessThan(10_000)
  })

  it('a fetch with a large minBytes -> what one object has, without waiting for more', async () => {
    await writeBothTiers()
    const [fetched] = await world.fetch({ minBytes: 2 ** 20, maxWaitMs: 300_000 })
    expect(offsetsIn(fetched!)).toEqual([0, 1])
    expect(fetched).toMatchObject({ logStartOffset: 0, highWatermark: ALL.length })
  })

  it('point reads, with a token of a record that has left the disk -> whole pages from both tiers', async () => {
    await world.write(OLD.slice(0, 2))
    const { token } = await kafka.run(() => world.client.read({ topic: world.topic, partition: 0 }))
    await world.write(OLD.slice(2))
    await world.moveToStore()
    await world.write(NEW)
    expect(await read({ from: { last: 6 } })).toEqual(ALL.slice(-6))
    expect(await read({ from: 1, limit: 2, after: token })).toEqual(OLD.slice(1, 3))
    // The token does not cover the newest records, whose commit reaches a follower up to 10 ms later.
    await stage.pass(50)
    expect(await read({ after: token, readFrom: followerId() })).toEqual(ALL)
  })

  it('lookups by time, with timestamps out of order -> the first match of the whole log', async () => {
    const at = (step: number): number => baseMs + step
    const baseMs = world.wallMs - 1_000
    await world.write(OLD, { timestamps: [10, 20, 5, 30, 60, 40, 60, 45].map(at) })
    await world.moveToStore()
    await world.write(NEW.slice(0, 2), { timestamps: [50, 60].map(at) })
    expect(await world.listOffset(-3)).toMatchObject({ offset: 4, timestamp: at(60) })
    await world.write(NEW.slice(2), { timestamps: [at(70)] })
    expect(await world.listOffset(-3)).toMatchObject({ offset: 10, timestamp: at(70) })
    for (const [step, offset] of [
      [0, 0],
      [21, 3],
      [50, 4],
      [61, 10],
      [71, -1],
    ] as const)
      expect(await world.listOffset(at(step))).toMatchObject({ errorCode: 0, offset })
    const from = { timestampMs: at(21) }
    expect(await kafka.run(() => world.consume({ from }))).toEqual(ALL.slice(3))
    expect(await read({ from, readFrom: followerId() })).toEqual(ALL.slice(3))
  })

  it('ListOffsets -2, -4, -5 and -6 -> the borders of the tiers', async () => {
    const borders = () =>
      kafka.run(() =>
        Promise.all([-2, -4, -5, -6].map(async (spec) => (await world.listOffset(spec)).offset)),
      )
    expect(await borders()).toEqual([0, 0, -1, -1])
    await world.configure({ 'remote.storage.enable': 'true' })
    await stage.pass(100)
    expect(await borders()).toEqual([0, 0, -1, 0])
    await writeBothTiers()
    expect(await borders()).toEqual([0, 8, 7, 8])
  })

  it('deleted records inside a cached object -> out of range, and not found by time', async () => {
    await writeBothTiers()
    await world.fetch({ fetchOffset: 2 })
    await kafka.run(() => world.client.admin.deleteRecords({ topic: world.topic, partition: 0, before: 3 }))
    expect(await world.fetch({ fetchOffset: 2 })).toMatchObject([{ errorCode: 1 }])
    expect(await world.listOffset(0)).toMatchObject({ offset: 3 })
    expect(await read()).toEqual(ALL.slice(3))
  })

  it('the jobs of a queue -> listed from both tiers, and an error during an outage', async () => {
    const { queues } = world.client.admin
    await kafka.run(() => queues.reset({ queue: 'listed', topics: [world.topic], to: 'beginning' }))
    await writeBothTiers()
    bucket.faults.outage = 'down'
    await expect(kafka.run(() => queues.jobs('listed', { timeoutMs: 3_000 }))).rejects.toThrow(
      `${world.topic}/0`,
    )
    bucket.faults.outage = null
    const { jobs } = await kafka.run(() => queues.jobs('listed'))
    expect(jobs.map(({ preview }) => new TextDecoder().decode(preview!.value!).trimEnd())).toEqual(ALL)
  })

  it('a queue that meets an outage -> each job once, and a dead letter with its record', async () => {
    await writeBothTiers()
    bucket.faults.outage = 'down'
    const done: string[] = []
    const deadLetterTopic = `${world.topic}-dead`
    await kafka.run(() => world.client.admin.createTopic({ name: deadLetterTopic, partitions: 1 }))
    const handle = ({ value }: { readonly value: string }): void => {
      done.push(value.trimEnd())
      if (done.length === 1) throw new Error('refused')
    }
    const worker = world.client
      .topic(world.topic, { value: text() })
      .work('workers', handle, { retry: { attempts: 1 }, deadLetter: deadLetterTopic })
    await stage.pass(15_000)
    expect(done).toEqual([])
    expect(worker.health().stalled?.detail).toMatch(/store/)
    const { topics } = await kafka.run(() => world.client.admin.queues.describe('workers'))
    expect(topics.find(({ topic }) => topic === world.topic)!.partitions[0]!.blockedReason).toMatch(/store/)
    bucket.faults.outage = null
    await stage.until(() => done.length === ALL.length)
    expect(await kafka.run(() => world.consume({ topic: deadLetterTopic }))).toEqual(['old 0'])
    expect(done).toEqual(ALL)
  })
})

describe('transactions in the object store', () => {
  /** Offset 0 is aborted at 9, four objects later. The log ends with an aborted record and its marker. */
  beforeEach(async () => {
    const producer = await kafka.producer(2)
    await producer.write('lost')
    await world.write(OLD)
    await producer.end('abort')
    for (const [value, outcome] of [
      ['kept', 'commit'],
      ['lost', 'abort'],
    ] as const) {
      await stage.pass(100)
      await producer.write(padded(value))
      await producer.end(outcome)
    }
    await stage.pass(100)
    await world.moveToStore()
  })

  it("OBJ-16: a marker several objects later -> Kafka's clients get the abort from at most three requests", async () => {
    const gets = bucket.requests.get
    const [fetched] = await world.fetch()
    expect(fetched!.abortedTransactions).toMatchObject([{ firstOffset: 0 }])
    expect([...committedBatches(fetched!, cpu)].flatMap(({ records }) => records.map(textOf))).toEqual(
      OLD.slice(0, 2),
    )
    expect(bucket.requests.get - gets).toBeLessThanOrEqual(3)
  })

  it('OBJ-16: a new replica, whose own log never had a transaction -> it hides markers and aborted records', async () => {
    const node = stage.node(followerId())
    const all = kafka.topic.image.replicas
    for (const replicas of [all.filter((id) => id !== node.id), all]) {
      await kafka.run(() =>
        world.client.admin.reassignPartitions([{ topic: world.topic, partition: 0, replicas }]),
      )
      await stage.until(() =>
        [world.replicas, kafka.topic.image.isr].every(({ length }) => length === replicas.length),
      )
    }
    await world.write(['last'])
    const readFrom = node.id
    await stage.pass(100)
    expect(await kafka.run(() => world.consume({ readFrom }))).toEqual([...OLD, 'kept', 'last'])
    expect(await read({ readFrom, from: { last: 3 } })).toEqual(['old 7', 'kept', 'last'])
    expect(await read({ readFrom, isolation: 'read_uncommitted' })).toEqual([
      'lost',
      ...OLD,
      'kept',
      'lost',
      'last',
    ])
  })

  it('the last records and the lag -> hidden offsets do not count', async () => {
    expect(await lagsAt(11, 10)).toMatchObject([
      { lag: 0, lagMs: 0 },
      { lag: 1, lagMs: expect.any(Number) },
    ])
    await world.write(['last'])
    expect(await kafka.run(() => world.consume({ from: { last: 8 } }))).toEqual([
      ...OLD.slice(-6),
      'kept',
      'last',
    ])
  })

  it('a client from before transactions -> its last record covers the hidden offsets in later objects', async () => {
    bucket.faults.delayMs = 20
    const connection = await connectNatively()
    const limits = { maxBytes: 2 ** 20 }
    const position = {
      topicId: kafka.topic.id,
      partition: 0,
      fetchOffset: 10,
      currentLeaderEpoch: -1,
      lastFetchedEpoch: -1,
      fromReplica: false,
    }
    const request = {
      ...limits,
      maxWaitMs: 1_000,
      minBytes: 1,
      partitions: [{ ...position, ...limits }],
      session: null,
      forgotten: [],
    }
    const { payload } = await kafka.run(() => connection.request(fetch, request, { timeoutMs: 5_000 }))
    expect(offsetsIn({ records: payload })).toEqual([10])
    expect(offsetAfter([payload])).toBe(14)
  })
})

describe('a slow or failing object store', () => {
  beforeEach(writeBothTiers)

  it('OBJ-14: the store hangs -> local partitions of the same fetch, point reads and lags are served', async () => {
    const hot = await world.createHotTopic()
    bucket.faults.delayMs = 4_000
    const finished: string[] = []
    const cold = world.client
      .read({ topic: world.topic, partition: 0, limit: 1, timeoutMs: 60_000 })
      .finally(() => finished.push('cold'))
    await stage.pass(50)
    for (const sessionEpoch of [-1, 0]) {
      const fetched = await world.fetch({ names: [world.topic, hot], maxWaitMs: 30_000, sessionEpoch })
      expect(fetched.map((one) => [one.errorCode, offsetsIn(one)])).toEqual([
        [0, []],
        [0, [0]],
      ])
    }
    expect(await read({ from: { last: 2 } })).toEqual(NEW.slice(-2))
    expect(await lagsAt(0, 9)).toMatchObject([
      { lag: 11, lagMs: null },
      { lag: 2, lagMs: expect.any(Number) },
    ])
    expect(await world.listOffset(0, 100)).toMatchObject({ errorCode: 9 })
    expect(finished).toEqual([])
    expect((await kafka.run(() => cold)).records.map(textOf)).toEqual(['old 0'])
  })

  it('OBJ-14: each request takes longer than a fetch may -> the consumer still gets everything', async () => {
    bucket.faults.delayMs = 5_000
    expect(
      await kafka.run(() => world.consume({ from: 5, maxWaitMs: 500, requestTimeoutMs: 2_000 })),
    ).toEqual(ALL.slice(5))
  })

  it.each(['down', 'denied'] as const)(
    'OBJ-15: the store is %s -> consumers wait, learn why, and skip nothing',
    async (outage) => {
      bucket.faults.outage = outage
      const problems: string[] = []
      const values: string[] = []
      const onProblem = ({ error }: { readonly error: { readonly code: string } }): void =>
        void problems.push(error.code)
      const consuming = world.consume(
        { autoOffsetReset: 'latest', maxWaitMs: 500, problemAfterMs: 1_000, onProblem },
        values,
      )
      const gets = bucket.requests.get
      // Like Kafka's clients, this loop fetches again without a pause.
      const codes: number[] = []
      for (const endMs = stage.nowMs + 4_900; stage.nowMs < endMs && codes.length < 100; )
        codes.push((await world.fetch())[0]!.errorCode)
      expect(codes).toEqual(Array(10).fill(9))
      expect(bucket.requests.get - gets).toBeLessThan(20)
      expect(await world.listOffset(0)).toMatchObject({ errorCode: 9 })
      await expect(read({ timeoutMs: 1_000 })).rejects.toMatchObject({
        code: 'STORAGE_ERROR',
        message: expect.stringContaining('memory://store'),
      })
      expect(await kafka.run(() => world.consume({ from: OLD.length }))).toEqual(NEW)
      expect({ values, problems: new Set(problems) }).toEqual({
        values: [],
        problems: new Set(['STORAGE_ERROR']),
      })
      expect(stage.events).toContain('remote-read-failed')
      bucket.heal()
      expect(await kafka.run(() => consuming)).toEqual(ALL)
    },
  )

  it("OBJ-15: Kafka's share consumer in an outage -> an error after its wait, and the records afterwards", async () => {
    const set = { 'share.auto.offset.reset': 'earliest' }
    await kafka.run(() => world.client.admin.groups.alterConfigs({ group: world.topic, set }))
    await kafka.connect().call(findCoordinatorApi, 3, { key: world.topic })
    await stage.pass(500)
    const [coordinator] = (await stage.findTopic(OFFSETS_TOPIC)).leaders
    const member = new WireMember(
      { groupId: world.topic, memberId: 'one' },
      kafka.topic.id,
      world.connectToLeader(),
    )
    await member.join(kafka.connect(coordinator), world.topic)
    bucket.faults.outage = 'down'
    const { responses } = await member.fetch({ maxWaitMs: 1_000 })
    expect(responses[0]!.partitions).toMatchObject([{ errorCode: 6, acquiredRecords: [] }])
    // The broker still remembers the failure when this fetch arrives.
    bucket.faults.outage = null
    expect(await member.acquire({ topics: member.topics() })).toEqual(['0:0-1#1'])
  })

  it.each<[string, (key: string) => unknown]>([
    ['is missing', (key) => bucket.remove(key)],
    ['has a flipped bit in a record', (key) => bucket.flipBit(key, 200)],
    ['has a flipped bit in a base offset', (key) => bucket.flipBit(key, 7)],
    ['is cut short', (key) => bucket.set(key, bucket.peek(key)!.slice(0, -1))],
  ])(
    'OBJ-20: an object %s -> an error that names it, never a skip, until it is put back',
    async (_, damage) => {
      const key = world.objects[1]!
      const original = bucket.peek(key)!.slice()
      damage(key)
      const values: string[] = []
      const error = { code: 'CORRUPT_MESSAGE', message: expect.stringContaining(key) }
      await expect(
        kafka.run(() =>
          world.consume({ autoOffsetReset: 'latest', maxWaitMs: 500, requestTimeoutMs: 2_000 }, values),
        ),
      ).rejects.toMatchObject(error)
      expect(values).toEqual(OLD.slice(0, 2))
      expect(await world.fetch({ fetchOffset: 2 })).toMatchObject([{ errorCode: 2 }])
      await expect(read({ timeoutMs: 1_000 })).rejects.toMatchObject(error)
      expect(await read({ from: 4 })).toEqual(ALL.slice(4))
      bucket.set(key, original)
      expect(await kafka.run(() => world.consume())).toEqual(ALL)
    },
  )
})
