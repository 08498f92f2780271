import { getEventListeners } from 'node:events'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { Producer } from '../../../src/client/producer/producer.ts'
import { clusterMetadata } from '../../../src/formats/protocol/cluster-metadata.ts'
import { expectCleanClose, type Harness, makeHarness, numbers, watch } from '../harness.ts'

const REASON = new Error('the user left')
const record = (value: string, bytes = 0) => ({ topic: 'orders', value: value.padEnd(bytes) })
const listenersOf = (signal: AbortSignal): number => getEventListeners(signal, 'abort').length

interface HeldProducer extends Harness {
  readonly producer: Producer
  /** Lets the broker answer the produce requests that it has held back, and all later ones. */
  readonly answer: () => void
  readonly stored: () => readonly string[]
}

/** A producer with a buffer of 64 KiB and no metadata yet. */
async function holdProducer(): Promise<HeldProducer> {
  const harness = await makeHarness()
  const { cluster, client } = harness
  const topic = cluster.addTopic('orders', [1])
  let held: (() => void)[] | null = []
  cluster.broker(1).onProduce = (call) =>
    held === null ? undefined : new Promise((resolve) => held!.push(() => resolve(cluster.produce(1, call))))
  const answer = (): void => {
    for (const resolve of held ?? []) resolve()
    held = null
  }
  const stored = (): readonly string[] => topic.partitions[0]!.values().map((value) => value.trim())
  return { ...harness, producer: client.producer({ bufferBytes: 65_536 }), answer, stored }
}

describe('producer.send with a signal', () => {
  it('already aborted -> definite, and nothing is sent', async () => {
    const setup = await holdProducer()
    await expect(
      setup.producer.send(record('a'), { signal: AbortSignal.abort(REASON) }),
    ).rejects.toMatchObject({
      code: 'ABORTED',
      definite: true,
      cause: REASON,
    })
    await setup.clock.run(1_000)
    expect(setup.cluster.calls).toEqual([])
    await expectCleanClose(setup)
  })

  it('aborted while it waits for metadata -> withdrawn; its neighbors are stored in order', async () => {
    const setup = await holdProducer()
    const { producer } = setup
    const controller = new AbortController()
    watch(producer.send(record('a')))
    const aborted = watch(producer.send(record('b'), { signal: controller.signal }))
    watch(producer.send(record('c')))
    controller.abort()
    expect(producer.bufferedRecords).toBe(2)
    setup.answer()
    await setup.clock.rest()
    expect(aborted.error).toMatchObject({ code: 'ABORTED', definite: true })
    expect(setup.stored()).toEqual(['a', 'c'])
    await expectCleanClose(setup)
  })

  it('the last record of an unknown topic is aborted -> flush resolves, and the topic is forgotten', async () => {
    const setup = await holdProducer()
    const { producer, clock, cluster } = setup
    const controller = new AbortController()
    watch(producer.send({ topic: 'missing', value: 'a' }, { signal: controller.signal }))
    const flushed = watch(producer.flush())
    await clock.run(100)
    controller.abort()
    await clock.rest()
    expect([flushed.state, producer.bufferedBytes]).toEqual(['done', 0])
    await clock.run(1_000)
    const requests = (): number => cluster.calls.filter(({ api }) => api === clusterMetadata.name).length
    const before = requests()
    await clock.run(10_000)
    expect(requests()).toBe(before)
    await expectCleanClose(setup)
  })

  it("aborted by the callback of another topic's failed record -> both end", async () => {
    const setup = await holdProducer()
    const { client, clock, cluster } = setup
    for (const broker of cluster.brokers.values()) broker.kill()
    const producer = client.producer({ maxBlockMs: 500 })
    const controller = new AbortController()
    producer.enqueue({ topic: 'first', value: 'a' }, () => controller.abort())
    const second = watch(producer.send({ topic: 'second', value: 'b' }, { signal: controller.signal }))
    await clock.run(1_000)
    expect(second.error).toMatchObject({ code: 'ABORTED', definite: true })
    expect(producer.bufferedRecords).toBe(0)
    await expectCleanClose(setup)
  })

  it('aborted while it waits for buffer space -> withdrawn; a smaller record behind it goes on', async () => {
    const setup = await holdProducer()
    const { producer, clock } = setup
    const controller = new AbortController()
    const { signal } = controller
    watch(producer.send(record('a', 50_000)))
    await clock.rest()
    const aborted = [record('b', 50_000), record('c')].map((one) => watch(producer.send(one, { signal })))
    watch(producer.send(record('d')))
    controller.abort()
    expect(producer.bufferedRecords).toBe(2)
    setup.answer()
    await clock.run(100)
    expect(aborted.map(({ error }) => error.definite)).toEqual([true, true])
    expect(setup.stored()).toEqual(['a', 'd'])
    await expectCleanClose(setup)
  })

  it('aborted in a batch -> rejects at once, says that it may be stored, and is', async () => {
    const setup = await holdProducer()
    const controller = new AbortController()
    const sent = watch(setup.producer.send(record('a'), { signal: controller.signal }))
    await setup.clock.rest()
    controller.abort(REASON)
    await setup.clock.rest()
    expect(sent.error).toMatchObject({ code: 'ABORTED', definite: false, cause: REASON })
    expect(sent.error.message).toContain('may still be stored')
    setup.answer()
    await setup.clock.rest()
    expect(setup.stored()).toEqual(['a'])
    await expectCleanClose(setup)
  })

  it('one signal for 10,000 sends -> one listener, and none once they have succeeded or failed', async () => {
    const setup = await holdProducer()
    const { signal } = new AbortController()
    const sends = numbers(0, 10_000).map((value) => watch(setup.producer.send(record(value), { signal })))
    const invalid = watch(setup.producer.send({ topic: 'no name', value: '' }, { signal }))
    expect(listenersOf(signal)).toBe(1)
    setup.answer()
    await setup.clock.run(1_000)
    expect([sends.at(-1)!.value.offset, invalid.error.code]).toEqual([9_999, 'INVALID_TOPIC'])
    expect(listenersOf(signal)).toBe(0)
    await expectCleanClose(setup)
  })

  it('the producer closes while it waits, or before -> CLOSED, and no listener', async () => {
    const { producer, clock } = await holdProducer()
    const { signal } = new AbortController()
    const sends = ['a', 'b'].map((value) => watch(producer.send(record(value, 50_000), { signal })))
    watch(producer.close({ timeoutMs: 10 }))
    sends.push(watch(producer.send(record('c'), { signal })))
    await clock.run(10)
    expect(sends.map(({ error }) => error.code)).toEqual(['CLOSED', 'CLOSED', 'CLOSED'])
    expect(listenersOf(signal)).toBe(0)
  })

  it.each([1, 2, 3, 4, 5])(
    'random aborts, seed %i -> exactly the definite ones are missing',
    async (seed) => {
      const setup = await holdProducer()
      const { producer, clock } = setup
      const random = seededRandom(seed)
      const controllers = Array.from({ length: 30 }, () => new AbortController())
      const pick = (): AbortController => controllers[random.below(controllers.length)]!
      const sends = []
      for (const value of numbers(0, 150)) {
        sends.push(watch(producer.send(record(value, random.below(8_000)), { signal: pick().signal })))
        if (random.below(5) === 0) pick().abort()
        if (random.below(20) === 0) await clock.run(1)
        if (value === '100') setup.answer()
      }
      await clock.run(5_000)
      const expected = sends.flatMap(({ state, error }, i) =>
        state === 'done' || !error.definite ? [`${i}`] : [],
      )
      expect(setup.stored()).toEqual(expected)
      expect([producer.bufferedBytes, ...controllers.map(({ signal }) => listenersOf(signal))]).toEqual(
        Array(31).fill(0),
      )
      await expectCleanClose(setup)
    },
  )

  it('a second argument that is not options -> ignored; a wrong signal -> INVALID_ARGUMENT', async () => {
    const { producer, clock, answer, stored, client } = await holdProducer()
    const session = client.session(null, { producer })
    answer()
    const sends = [
      ...[record('a'), record('b')].map(producer.send.bind(producer)),
      ...[record('c')].map(session.send.bind(session)),
      ...[null, 'text', [1], { other: undefined }].map((second) =>
        producer.send(record('d'), second as never),
      ),
    ]
    await clock.rest()
    await Promise.all(sends)
    expect(stored().join('')).toBe('abcdddd')
    const controller = new AbortController()
    await expect(producer.send(record('e'), controller.signal as never)).rejects.toThrow('as { signal }')
    await expect(producer.send(record('e'), { signal: controller as never })).rejects.toThrow(
      'send: option "signal" must be an AbortSignal',
    )
  })
})

describe('other calls of a producer', () => {
  it('flush: aborted -> stops waiting, and the records are still stored', async () => {
    const setup = await holdProducer()
    const controller = new AbortController()
    const sent = watch(setup.producer.send(record('a')))
    const flushed = watch(setup.producer.flush({ signal: controller.signal }))
    await setup.clock.rest()
    controller.abort(REASON)
    await setup.clock.rest()
    expect(flushed.error).toMatchObject({ code: 'ABORTED', definite: false, cause: REASON })
    setup.answer()
    const { signal } = new AbortController()
    const again = watch(setup.producer.flush({ signal }))
    await setup.clock.rest()
    expect([sent.state, again.state, listenersOf(signal)]).toEqual(['done', 'done', 0])
    await expectCleanClose(setup)
  })

  it('writable: aborted -> gives up its place in the queue for buffer space', async () => {
    const setup = await holdProducer()
    const { producer, clock } = setup
    const controller = new AbortController()
    watch(producer.send(record('a', 60_000)))
    const writable = watch(producer.writable({ signal: controller.signal }))
    watch(producer.send(record('b')))
    await clock.rest()
    expect(producer.bufferedRecords).toBe(1)
    controller.abort()
    await clock.rest()
    expect(writable.error).toMatchObject({ code: 'ABORTED', definite: true })
    expect(producer.bufferedRecords).toBe(2)
    await expectCleanClose(setup)
  })

  it('disposal -> flushes and closes', async () => {
    const { producer, clock, answer, stored } = await holdProducer()
    watch(producer.send(record('a')))
    const disposed = watch(producer[Symbol.asyncDispose]())
    await clock.rest()
    expect(disposed.state).toBe('pending')
    answer()
    await clock.rest()
    expect([disposed.state, stored()]).toEqual(['done', ['a']])
    await expect(producer.send(record('b'))).rejects.toMatchObject({ code: 'CLOSED' })
  })
})
