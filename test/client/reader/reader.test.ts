// The reader has a consumer of its own (ADR 41), so most scenarios run on the full client too: the two must not drift apart.
import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { BAD_BATCHES, BATCH_VALUES, sampleBatch } from '../../formats/compression/samples.ts'
import { append, fetchBodies } from '../consumer/reading.ts'
import { FakePartition, never } from '../fake-cluster.ts'
import { watch } from '../harness.ts'
import { expectCleanClose, runFaults } from './reader-checks.ts'
import { type ReaderHarness, withOrders } from './reading.ts'

describe.each(['reader', 'client'] as const)('records() of a %s', (kind) => {
  it.each([
    ['beginning', ['a', 'b', 'c', 'new']],
    ['end', ['new']],
    [1, ['b', 'c', 'new']],
    [{ last: 2 }, ['b', 'c', 'new']],
    [new Date(1_500), ['c', 'new']],
    [{ 0: { offset: 2, leaderEpoch: 0 } }, ['c', 'new']],
  ] as const)('from %j -> %j', async (from, expected) => {
    const harness = await withOrders(kind, [1])
    const partition = harness.topic.partitions[0]!
    append(partition, ['a', 'b'], 1_000)
    append(partition, ['c'], 2_000)
    const loop = harness.read({ from })
    await harness.clock.rest()
    append(partition, ['new'], 3_000)
    await harness.clock.run(1_000)
    expect(loop.values).toEqual(expected)
    await expectCleanClose(harness)
    expect(loop.end.state).toBe('done')
  })

  it.each([
    [{ keys: ['ada'], from: 'beginning' }, true, 1],
    [{ keys: ['ada'], from: 'beginning' }, false, 0],
    [{ keys: ['ada'], from: 'end' }, true, 0],
    [{ from: 'beginning' }, true, 0],
  ] as const)('%j twice, where expiry is %s -> %i warnings', async (options, expiresRecords, count) => {
    const harness = await withOrders(kind, [1])
    Object.assign(harness.topic, { expiresRecords, configs: [{ name: 'key.index', value: 'true' }] })
    harness.read(options)
    harness.read(options)
    await harness.clock.run(1_000)
    expect(harness.log.named('state-can-expire')).toHaveLength(count)
  })

  it('follow: false, with an empty and an unchosen partition -> ends at the end offsets', async () => {
    const harness = await withOrders(kind, [1, 2, 2, 3])
    const [first, second, , unchosen] = harness.topic.partitions
    append(first!, ['a'])
    append(second!, ['b'])
    append(second!, ['c'])
    append(unchosen!, ['x'])
    const loop = harness.read({ follow: false, partitions: [0, 1, 2] })
    await harness.clock.run(1_000)
    expect([loop.end.state, loop.values.toSorted()]).toEqual(['done', ['a', 'b', 'c']])
    await expectCleanClose(harness)
  })

  it('a partition is added -> read from its beginning, whatever from says', async () => {
    const harness = await withOrders(kind, [1])
    const { topic, cluster, clock } = harness
    const loop = harness.read({ from: 'end' })
    await clock.run(1_000)
    topic.partitions.push(new FakePartition(2))
    append(topic.partitions[1]!, ['early'])
    cluster.hintAll(topic, [1])
    await clock.run(1_000)
    expect(loop.values).toEqual(['early'])
  })

  it('the leader hangs and a new one is announced -> it is read without waiting for the timeout', async () => {
    const harness = await withOrders(kind, [1])
    const { topic, cluster, clock } = harness
    cluster.broker(1).onFetch = never
    const loop = harness.read()
    await clock.run(1_000)
    cluster.moveLeader(topic, 0, 2)
    append(topic.partitions[0]!, ['a'])
    cluster.hintAll(topic, [0])
    await clock.run(100)
    expect(loop.values).toEqual(['a'])
  })

  it('seed 1 of leader changes, lost hints and broken connections -> every record once, in order', () =>
    runFaults(kind, 1))

  it('all brokers are down for a while -> onProblem reports it, and reading continues', async () => {
    const harness = await withOrders(kind, [1])
    const { topic, cluster, clock } = harness
    const problems: string[] = []
    const loop = harness.read({ consumer: { onProblem: ({ error }) => problems.push(error.code) } })
    await clock.run(1_000)
    for (const broker of cluster.brokers.values()) broker.kill()
    await clock.run(45_000)
    expect(problems).toContain('CONNECTION_FAILED')
    expect(problems.length).toBeLessThan(6)
    append(topic.partitions[0]!, ['a'])
    await cluster.broker(1).start()
    await clock.run(5_000)
    expect([loop.end.state, loop.values]).toEqual(['pending', ['a']])
    await expectCleanClose(harness)
  })

  it.each([
    ['none', 'OFFSET_OUT_OF_RANGE', []],
    ['earliest', undefined, ['kept']],
    ['latest', undefined, []],
  ] as const)(
    'an offset that retention deleted, autoOffsetReset %s -> %s, %j',
    async (autoOffsetReset, code, values) => {
      const harness = await withOrders(kind, [1])
      const partition = harness.topic.partitions[0]!
      partition.logStartOffset = 5
      append(partition, ['kept'])
      const loop = harness.read({ from: 2, consumer: { autoOffsetReset } })
      await harness.clock.run(1_000)
      expect([loop.end.error?.code, loop.values]).toEqual([code, values])
    },
  )

  it('REP-33: an offset beyond the end -> OFFSET_OUT_OF_RANGE only after a failover could have finished', async () => {
    const harness = await withOrders(kind, [1])
    const loop = harness.read({ from: 9 })
    await harness.clock.run(4_000)
    expect(loop.end.state).toBe('pending')
    await harness.clock.run(4_000)
    expect(loop.end.error).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', retriable: false })
  })

  it('REP-33: an offset beyond the end, and no fresh metadata -> OFFSET_OUT_OF_RANGE only after the request timeout', async () => {
    const harness = await withOrders(kind, [1])
    harness.cluster.broker(1).onFetch = () => {
      for (const broker of harness.cluster.brokers.values())
        broker.onMetadata = () => Promise.reject(new VltavaError('BROKER_FENCED'))
      // The retry comes later than the last metadata.
      harness.cluster.broker(1).onFetch = () => undefined
      return Promise.reject(new VltavaError('SERVER_BUSY'))
    }
    const loop = harness.read({ from: 9 })
    await harness.clock.run(20_000)
    expect(loop.end.state).toBe('pending')
    await harness.clock.run(20_000)
    expect(loop.end.error).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', retriable: false })
  })

  it.each([
    ['none', { code: 'LOG_TRUNCATED', divergence: { offset: 1, leaderEpoch: 0 } }, ['a', 'lost']],
    ['earliest', undefined, ['a', 'lost', 'x', 'y']],
  ] as const)(
    'REP-13: a new leader lacks a delivered record, autoOffsetReset %s -> %j, %j',
    async (autoOffsetReset, error, values) => {
      const harness = await withOrders(kind, [1])
      const { topic, cluster, clock } = harness
      const partition = topic.partitions[0]!
      append(partition, ['a'])
      append(partition, ['lost'])
      const loop = harness.read({ from: 'beginning', consumer: { autoOffsetReset } })
      await clock.rest()
      partition.batches.pop()
      cluster.moveLeader(topic, 0, 2)
      append(partition, ['x', 'y'])
      await clock.run(3_000)
      expect({ error: loop.end.error, values: loop.values }).toMatchObject({ error, values })
    },
  )

  it.each<[string, RegExp, (harness: ReaderHarness) => unknown]>([
    ['is deleted', /does not exist/, ({ cluster }) => cluster.topics.delete('orders')],
    ['is created again', /deleted and created again/, ({ cluster }) => cluster.addTopic('orders', [1])],
  ])('the topic %s -> the loop throws', async (_what, message, change) => {
    const harness = await withOrders(kind, [1])
    const loop = harness.read()
    await harness.clock.run(1_000)
    change(harness)
    await harness.clock.run(5_000)
    expect(loop.end.error.code).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    expect(loop.end.error.message).toMatch(message)
    await expectCleanClose(harness)
  })

  it.each([
    ['missing', {}, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['orders', { partitions: [3] }, 'UNKNOWN_TOPIC_OR_PARTITION'],
    ['orders', { partitions: [0, 1], from: { 0: 1 } }, 'INVALID_ARGUMENT'],
  ] as const)('topic %s with %j -> %s from the loop and from ready', async (name, options, code) => {
    const harness = await withOrders(kind, [1, 2])
    const loop = harness.read(options, name)
    const ready = watch(loop.stream.ready())
    await harness.clock.run(3_000)
    expect([loop.end.error.code, ready.error.code]).toEqual([code, code])
    await expectCleanClose(harness)
  })

  it('ready with a signal that aborts, or with an unknown option -> fails', async () => {
    const harness = await withOrders(kind, [1])
    const { stream } = harness.read()
    await expect(stream.ready({ signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' })
    await expect(stream.ready({ timeout: '1s' } as object)).rejects.toThrow('no option "timeout"')
  })

  it('no broker runs -> BOOTSTRAP_UNREACHABLE after bootstrapTimeoutMs', async () => {
    const harness = await withOrders(kind, [1])
    for (const broker of harness.cluster.brokers.values()) broker.kill()
    const loop = harness.read()
    await harness.clock.run(9_000)
    expect(loop.end.state).toBe('pending')
    await harness.clock.run(3_000)
    expect(loop.end.error.code).toBe('BOOTSTRAP_UNREACHABLE')
    await expectCleanClose(harness)
  })

  it('a fetch is denied -> the loop throws, and names the partition', async () => {
    const harness = await withOrders(kind, [1])
    harness.cluster.broker(1).onFetch = () => {
      throw new VltavaError('TOPIC_AUTHORIZATION_FAILED')
    }
    const loop = harness.read()
    await harness.clock.run(1_000)
    expect(loop.end.error).toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
      message: expect.stringContaining('partition 0'),
    })
  })

  it.each([BAD_BATCHES[0], BAD_BATCHES[1]])(
    'SEC-14: a batch that %s -> %s, and nothing after it',
    async (what, code, make) => {
      const harness = await withOrders(kind, [1])
      harness.topic.partitions[0]!.append(make())
      append(harness.topic.partitions[0]!, ['after'])
      const loop = harness.read()
      await harness.clock.rest()
      expect(loop.end.error).toMatchObject({ code, message: expect.stringMatching(`at offset 0: .*${what}`) })
      expect(loop.values).toEqual([])
    },
  )

  it('a batch with a wrong checksum -> never delivered; CORRUPT_MESSAGE', async () => {
    const harness = await withOrders(kind, [1])
    const partition = harness.topic.partitions[0]!
    append(partition, ['abc'])
    partition.batches[0]![partition.batches[0]!.length - 2]! ^= 1
    const loop = harness.read()
    await harness.clock.run(35_000)
    expect([loop.end.error.code, loop.values]).toEqual(['CORRUPT_MESSAGE', []])
  })

  it.each([
    [true, undefined],
    [false, 'ABORTED'],
  ])('the signal aborts, follow %s -> the loop ends with %s', async (follow, code) => {
    const harness = await withOrders(kind, [1])
    append(harness.topic.partitions[0]!, ['a', 'b'])
    harness.cluster.broker(1).onFetch = never
    const controller = new AbortController()
    const loop = harness.read({ from: 1, follow, signal: controller.signal })
    await harness.clock.run(100)
    controller.abort()
    await harness.clock.rest()
    expect([loop.end.state === 'pending', loop.end.error?.code]).toEqual([false, code])
  })
})

describe('reader', () => {
  it('two loops -> one connection per broker, and closing one leaves the other', async () => {
    const harness = await withOrders('reader', [1, 1])
    const loops = [harness.read(), harness.read()]
    await harness.clock.run(1_000)
    expect(harness.cluster.broker(1).connectionsCount).toBe(1)
    await loops[0]!.stream.close()
    append(harness.topic.partitions[1]!, ['a'])
    await harness.clock.run(1_000)
    expect(loops.map(({ values }) => values)).toEqual([[], ['a']])
    await expectCleanClose(harness)
    expect(() => harness.read()).toThrow('The reader is closed.')
  })

  it('a loop that does not take its records -> nothing more is fetched', async () => {
    const harness = await withOrders('reader', [1])
    const { clock, topic, reader } = harness
    append(topic.partitions[0]!, ['a'])
    const records = reader.topic('orders', { value: text() }).records({ from: 0 })
    const first = watch(records[Symbol.asyncIterator]().next())
    await clock.run(10_000)
    expect([first.state, fetchBodies(harness).length]).toEqual(['done', 1])
  })

  it('fetches time out -> a new connection and smaller fetches, which grow again', async () => {
    const harness = await withOrders('reader', [1])
    const { clock, topic, cluster } = harness
    append(topic.partitions[0]!, ['a'])
    cluster.broker(1).onFetch = ({ body }) =>
      body.maxBytes > 65_536 && loop.values.length === 0 ? never() : undefined
    const loop = harness.read()
    await clock.run(70_000)
    const sizes = fetchBodies(harness).map(({ maxBytes }) => maxBytes / 1024)
    expect([loop.values, sizes.slice(0, 8)]).toEqual([['a'], [1024, 256, 64, 128, 256, 512, 1024, 1024]])
    expect(cluster.broker(1).connectionsCount).toBe(1)
  })

  it('a broker that responds at once with nothing -> not polled in a tight loop', async () => {
    const harness = await withOrders('reader', [1])
    harness.read({ consumer: { maxWaitMs: 0 } })
    await harness.clock.run(100)
    expect(harness.cluster.broker(1).callsOf(fetch).length).toBeLessThan(25)
  })

  it.each(['reader', 'client'] as const)(
    'a broker that cannot park fetches -> the %s polls once a second',
    async (kind) => {
      const harness = await withOrders(kind, [1])
      const { cluster, clock, topic } = harness
      const broker = cluster.broker(1)
      broker.onFetch = (call) =>
        cluster.fetch(1, { ...call, body: { ...call.body, maxWaitMs: 0, session: null } })
      const loop = harness.read({ from: 'beginning', consumer: { maxWaitMs: 10_000 } })
      await clock.run(10_000)
      expect(broker.callsOf(fetch).length).toBeLessThan(16)
      append(topic.partitions[0]!, ['a'])
      await clock.run(1_000)
      expect(loop.values).toEqual(['a'])
    },
  )

  it('the signal aborts while the end offsets are looked up -> ABORTED at once', async () => {
    const harness = await withOrders('reader', [1])
    harness.cluster.broker(1).onListOffsets = never
    const controller = new AbortController()
    const loop = harness.read({ from: 1, follow: false, signal: controller.signal })
    await harness.clock.run(100)
    controller.abort()
    await harness.clock.rest()
    expect(loop.end.error.code).toBe('ABORTED')
    await expectCleanClose(harness)
  })

  it('a response about other partitions -> PROTOCOL_VIOLATION', async () => {
    const harness = await withOrders('reader', [1])
    harness.cluster.broker(1).onFetch = () => ({ body: { partitions: [], sessionId: null, about: [] } })
    const loop = harness.read()
    await harness.clock.rest()
    expect(loop.end.error.code).toBe('PROTOCOL_VIOLATION')
  })

  it('an option that only the full client has -> INVALID_ARGUMENT that lists the others', async () => {
    const harness = await withOrders('reader', [1])
    // @ts-expect-error The reader fetches from leaders only.
    expect(() => harness.read({ consumer: { readFrom: 'any' } })).toThrow(
      /no option "readFrom"; there are .*autoOffsetReset/,
    )
  })
})

describe('reader: loading a compression codec', () => {
  async function withCompressedBatch(loadCodec: () => Promise<void> | null): Promise<ReaderHarness> {
    const harness = await withOrders('reader', [1], { loadCodec })
    const partition = harness.topic.partitions[0]!
    append(partition, ['before'])
    partition.append(sampleBatch('lz4'))
    append(partition, ['after'])
    return harness
  }

  it('it is slow -> later records wait for the compressed ones', async () => {
    const loading = deferred<void>()
    const harness = await withCompressedBatch(() => loading.promise)
    const loop = harness.read()
    await harness.clock.run(20_000)
    expect(loop.values).toEqual(['before'])
    loading.resolve()
    await harness.clock.rest()
    expect(loop.values).toEqual(['before', ...BATCH_VALUES, 'after'])
  })

  it.each([
    ['fails', () => Promise.reject(new TypeError('Failed to fetch')), 'Failed to fetch'],
    ['never ends', never<void>, 'no response within 30000 ms'],
  ])(
    'it %s -> a retriable error with the offset, from which a new loop continues',
    async (_what, load, why) => {
      let loads = 0
      const harness = await withCompressedBatch(() => (loads++ === 0 ? load() : null))
      const loop = harness.read()
      await harness.clock.run(31_000)
      expect(loop.values).toEqual(['before'])
      expect(loop.end.error).toMatchObject({
        code: 'UNSUPPORTED_COMPRESSION_TYPE',
        retriable: true,
        message: expect.stringMatching(`at offset 1: .*lz4 could not be loaded \\(${why}\\)`),
      })
      const again = harness.read({ from: 1 })
      await harness.clock.rest()
      expect(again.values).toEqual([...BATCH_VALUES, 'after'])
    },
  )

  it('the reader is closed meanwhile -> the loop ends', async () => {
    const harness = await withCompressedBatch(never)
    const loop = harness.read()
    await harness.clock.rest()
    await expectCleanClose(harness)
    expect([loop.end.state, loop.values]).toEqual(['done', ['before']])
  })
})
