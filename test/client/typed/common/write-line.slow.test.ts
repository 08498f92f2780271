import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { seededRandom } from '../../../../src/base/random.ts'
import { append } from '../../../../src/formats/protocol/keys.ts'
import { partitionForKey } from '../../../../src/formats/record/key-partition.ts'
import {
  bytes,
  type Client,
  type ProducerOptions,
  type SendOptions,
  type Topic,
} from '../../../../src/index.ts'
import { errorOf, never, toArray } from '../../../support/promises.ts'
import {
  connectionLost,
  increment,
  type KeyScene,
  playKeys,
  range,
  storedValues,
  tap,
} from '../../keys/scene.ts'

const SMALL = { settings: { 'transaction.state.log.num.partitions': 1 } }
const STUCK = -1
/** Two such records do not fit into the smallest buffer. */
const LARGE = { padding: 'x'.repeat(40_000) }

/** The topic through a new client. Its codec never returns for STUCK. */
function writerOf({ stage, sleep }: KeyScene, codecMs: (() => number) | null, options: ProducerOptions = {}) {
  const client = stage.newClient()
  const producer = client.producer(options)
  const encode = (value: number) => {
    if (value === STUCK) return never()
    return codecMs === null ? String(value) : sleep(codecMs()).then(() => String(value))
  }
  const decode = (stored: Uint8Array) => Number(new TextDecoder().decode(stored))
  return { client, producer, topic: client.topic('t', { value: { encode, decode }, producer }) }
}

const historyOf = async ({ numbers }: KeyScene, key: string) =>
  (await toArray(numbers.records({ keys: [key], follow: false }))).map(({ value }) => value)

interface Call {
  readonly client: Client
  readonly topic: Topic<number>
  readonly key: string
  readonly value: number
  readonly signal?: AbortSignal
}
type Method = (call: Call) => Promise<unknown>

const ORDERED: Record<string, Method> = {
  send: ({ topic, key, value, signal }) => topic.send(value, { key, signal }),
  'send with a timeout': ({ topic, key, value, signal }) => topic.send(value, { key, signal, timeout: '1m' }),
  'send with an id': ({ topic, key, value, signal }) => topic.send(value, { key, signal, id: `${value}` }),
  sendAll: ({ topic, key, value, signal }) => topic.sendAll([{ key, value }], { signal }),
  'sendAll with ids': ({ topic, key, value, signal }) =>
    topic.sendAll([{ key, value, id: `${value}` }], { signal }),
  append: ({ topic, key, value, signal }) => topic.append(key, [value], { signal }),
}
const IN_TRANSACTION: Record<string, Method> = {
  'send in a transaction': ({ client, topic, key, value, signal }) =>
    client.transaction((tx) => topic.send(value, { key, signal, tx })),
  'sendAll in a transaction': ({ client, topic, key, value, signal }) =>
    client.transaction((tx) => topic.sendAll([{ key, value }], { signal, tx })),
}
const TIMERS: Record<string, Method> = {
  'delayed send': ({ topic, key, value, signal }) => topic.send(value, { timerId: key, delay: '1h', signal }),
  'delayed sendAll': ({ topic, key, value, signal }) =>
    topic.sendAll([{ value, timerId: key }], { delay: '1h', signal }),
  schedule: ({ topic, key, value, signal }) => topic.schedule(key, value, { every: '1d', signal }),
  cancelTimer: ({ topic, key, signal }) => topic.cancelTimer(key, { signal }),
}
const METHODS = Object.entries<Method>({
  ...ORDERED,
  update: ({ topic, key, value, signal }) => topic.update(key, () => value, { signal }),
  ...IN_TRANSACTION,
  ...TIMERS,
})

describe('every writing method', () => {
  it.each([
    ['an async codec', 'close'],
    ['an async codec', 'abort'],
    ['a full buffer', 'close'],
    ['a full buffer', 'abort'],
  ])('behind %s, then %s -> stored in order, or certainly not', (obstacle, event) =>
    playKeys(SMALL, async (scene) => {
      const isAborted = event === 'abort'
      for (const [key, method] of METHODS) {
        if (key === 'cancelTimer') await scene.numbers.send(0, { timerId: key, delay: '1h' })
        const isFull = obstacle === 'a full buffer'
        const { client, topic } = writerOf(scene, isFull ? null : () => 50, { bufferBytes: 65_536 })
        const controller = new AbortController()
        const calls = [
          topic.sendAll([1, 2].map((value) => ({ key, value, headers: isFull ? LARGE : {} }))),
          method({ client, topic, key, value: 3, signal: controller.signal }),
        ].map(errorOf)
        if (isAborted) {
          controller.abort()
          await topic.send(4, { key })
        }
        await client.close()
        const outcome = isAborted ? { code: 'ABORTED', definite: true } : null
        expect(await Promise.all(calls), key).toMatchObject([null, outcome])
        expect((await errorOf(method({ client, topic, key, value: 5 })))?.code, key).toBe('CLOSED')
        const history = await historyOf(scene, key)
        if (key in IN_TRANSACTION) history.sort((a, b) => a! - b!)
        expect(history, key).toEqual(isAborted ? [1, 2, 4] : key in TIMERS ? [1, 2] : [1, 2, 3])
      }
      const { timers } = await scene.numbers.listTimers()
      expect(timers.map(({ timerId }) => timerId).sort()).toEqual(
        isAborted ? ['cancelTimer'] : ['delayed send', 'delayed sendAll', 'schedule'],
      )
    }),
  )

  it.each(['ABORTED', 'CLOSED'])(
    'a codec that never returns, then %s -> a definite error, and nothing hangs',
    (code) =>
      playKeys(SMALL, async (scene) => {
        for (const [key, method] of METHODS.filter(([name]) => name !== 'cancelTimer')) {
          const { client, topic } = writerOf(scene, null)
          const controller = new AbortController()
          const stuck = errorOf(method({ client, topic, key, value: STUCK, signal: controller.signal }))
          await scene.sleep(100)
          const later = errorOf(topic.send(1, { key }))
          if (code === 'ABORTED') controller.abort()
          else await client.close({ timeoutMs: 100 })
          expect(await stuck, key).toMatchObject({ code, definite: true })
          expect((await later)?.code, key).toBe(code === 'CLOSED' && key !== 'update' ? code : undefined)
        }
      }),
  )

  it('a codec that never returns, without a signal -> that send times out, and the next is stored', () =>
    playKeys({}, async (scene) => {
      const { topic } = writerOf(scene, null)
      expect(await Promise.all([topic.send(STUCK), topic.send(1)].map(errorOf))).toMatchObject([
        { code: 'REQUEST_TIMED_OUT', definite: true, message: expect.stringContaining('the codec') },
        null,
      ])
    }))

  it.each(['flush', 'close'] as const)(
    "%s of the topic's producer -> includes a send that waits for its codec",
    (call) =>
      playKeys({}, async (scene) => {
        const { topic, producer } = writerOf(scene, () => 1_000, { lingerMs: 60_000 })
        const sending = topic.send(1)
        await producer[call]()
        expect(await storedValues(scene.numbers)).toEqual([1])
        await sending
      }),
  )
})

describe('a key that changes engines', () => {
  it.each([1, 2, 3, 4])(
    'seed %i: random methods, aborts and lost appends -> each key in the order of the calls',
    (seed) =>
      playKeys({ seed, partitions: 2 }, async (scene) => {
        const random = seededRandom(seed)
        const writer = writerOf(scene, seed % 2 === 0 ? null : () => random.below(10), {
          lingerMs: seed > 2 ? 20 : 0,
        })
        const { next } = tap(append)
        for (const fault of range(30).map(() => random.below(4)))
          next.push((send) => (fault === 0 ? connectionLost() : send()))
        const methods = Object.values(ORDERED)
        const calls = []
        for (const value of range(120)) {
          const controller = new AbortController()
          const call = { ...writer, key: `k${value % 3}`, value, signal: controller.signal }
          calls.push(errorOf(methods[random.below(methods.length)]!(call)))
          if (random.below(3) === 0) await scene.sleep(random.below(20))
          if (value % 10 === 0) controller.abort()
        }
        await Promise.all([...calls, writer.client.close()])
        for (const k of range(3))
          expect((await historyOf(scene, `k${k}`)).filter((value) => value! % 10 !== 0)).toEqual(
            range(120).filter((value) => value % 3 === k && value % 10 !== 0),
          )
      }),
  )

  it('sends that linger or wait for buffer space, then appends and an update -> in order, without the linger', () =>
    playKeys({}, async (scene) => {
      const { topic } = writerOf(scene, null, { lingerMs: 60_000, bufferBytes: 65_536, batchBytes: 512 })
      await Promise.all([
        ...[1, 2].map((value) => topic.send(value, { key: 'a', headers: LARGE })),
        topic.append('a', [3]),
        topic.send(4, { key: 'a' }),
        topic.append('a', [5]),
        topic.update('a', increment, { attempts: 1 }),
      ])
      expect(await historyOf(scene, 'a')).toEqual([1, 2, 3, 4, 5, 6])
    }))

  it('its append waits for a transaction -> that and other appends go on, and plain sends keep their order', () =>
    playKeys(SMALL, async ({ client, numbers }) => {
      const waiting = await client.transaction(async (tx) => {
        await numbers.send(1, { key: 'a', tx })
        const calls = [
          numbers.append('a', [4], { ifVersion: null }),
          numbers.send(5, { key: 'a' }),
          numbers.send(6),
        ]
        await numbers.append('b', [2])
        await numbers.send(null, { key: 'a', tx })
        return calls
      })
      await Promise.all(waiting)
      expect(await storedValues(numbers)).toEqual([1, 2, null, 4, 5, 6])
    }))

  it.each<[string, (numbers: KeyScene['numbers']) => Promise<unknown>]>([
    ['a send of another key', (numbers) => numbers.send(2, { key: 'c' })],
    ['a send without a key', (numbers) => numbers.send(2)],
    ['a sendAll', (numbers) => numbers.sendAll([{ key: 'c', value: 2 }])],
  ])(
    'a transaction awaits %s while writes wait for it -> that overtakes them, and each key keeps its order',
    (_, write) =>
      playKeys(SMALL, async ({ client, numbers }) => {
        const waiting = await client.transaction(async (tx) => {
          await numbers.send(1, { key: 'a', tx })
          const calls = [
            errorOf(numbers.append('a', [0], { ifVersion: null })),
            numbers.sendAll([
              { key: 'a', value: 4 },
              { key: 'b', value: 5 },
            ]),
            numbers.append('b', [6]),
            numbers.send(7, { key: 'b' }),
          ]
          await write(numbers)
          await numbers.append('c', [3])
          return calls
        })
        expect((await Promise.all(waiting))[0]).toMatchObject({ code: 'CONDITION_FAILED' })
        expect(await storedValues(numbers)).toEqual([1, 2, 3, 4, 5, 6, 7])
      }),
  )

  it('its append is slow for another reason -> only the sends that may share its partition wait, in order', () =>
    playKeys({ partitions: 2 }, async ({ numbers, sleep }) => {
      const { partition } = await numbers.append('a', [0])
      const keyIn = (wanted: number) =>
        range(20)
          .map((i) => `k${i}`)
          .find((key) => partitionForKey(new TextEncoder().encode(key), 2) === wanted)
      const gate = deferred<void>()
      tap(append).next.push((send) => gate.promise.then(send))
      const stored: number[] = []
      const send = (value: number, options: SendOptions) =>
        numbers.send(value, options).then(() => stored.push(value))
      const calls = [
        numbers.append('a', [1]),
        send(2, { key: 'a' }),
        send(3, { key: keyIn(partition) }),
        send(4, { key: keyIn(1 - partition) }),
        send(5, {}),
        send(6, { partition }),
      ]
      await sleep(3_000)
      expect(stored).toEqual([4])
      gate.resolve()
      await Promise.all(calls)
      const records = await toArray(numbers.records({ follow: false }))
      const values = records.filter((record) => record.partition === partition).map(({ value }) => value)
      expect([
        [0, 1, 2, 3, 5, 6],
        [0, 1, 2, 3, 6],
      ]).toContainEqual(values)
    }))

  it('close during a sendAll with ids and no keys that exceeds its window, behind a plain send -> all are stored', () =>
    playKeys({}, async (scene) => {
      const { client, topic } = writerOf(scene, null)
      const records = range(110).map((value) => ({ value, id: `${value}`, headers: LARGE }))
      const [, receipts] = await Promise.all([topic.send(0), topic.sendAll(records), client.close()])
      expect(new Set(receipts.map(({ offset }) => offset)).size).toBe(110)
    }))

  it('the caller reuses its buffer while a write is held -> the bytes of the call are stored', () =>
    playKeys({}, async ({ client, numbers }) => {
      const blobs = client.topic('t', { value: bytes() })
      const buffer = Uint8Array.of(0x30)
      const write = (id?: string) => {
        const sending = blobs.send(buffer, { key: 'a', id })
        buffer[0]!++
        return sending
      }
      await Promise.all([write('i'), write()])
      await Promise.all([write(), write('j')])
      expect(await storedValues(numbers)).toEqual([0, 1, 2, 3])
    }))
})

describe('the timeout of a plain send', () => {
  it('runs out in the codec, a transaction, a batch or a full buffer -> definite unless it is in a batch', () =>
    playKeys(SMALL, async (scene) => {
      const { client, topic } = writerOf(scene, null, { bufferBytes: 65_536 })
      const options = { timeout: '1s', headers: LARGE } as const
      const definite = { code: 'REQUEST_TIMED_OUT', definite: true }
      expect((await errorOf(topic.send(0, { timeout: 1 })))?.message).toContain('"timeout" must be')
      expect(await errorOf(topic.send(STUCK, options))).toMatchObject(definite)
      expect(await errorOf(client.transaction((tx) => topic.send(STUCK, { ...options, tx })))).toMatchObject({
        code: 'TRANSACTION_ABORTED',
        cause: definite,
      })
      await topic.send(1, options)
      const leader = scene.stage.node(scene.leader)
      leader.pause()
      const errors = await Promise.all([2, 3].map((value) => errorOf(topic.send(value, options))))
      expect(errors).toMatchObject([{ ...definite, definite: false }, definite])
      leader.resume()
      await topic.send(4)
      expect(await storedValues(scene.numbers)).toEqual([1, 2, 4])
    }))
})
