// What each kind of reader does when its codec fails, and what it tells the codec, the handler and `onError`.

import { describe, expect, it } from 'vitest'
import {
  type Codec,
  contextualCodec,
  json,
  PermanentError,
  text,
  VltavaError,
  type WorkerRecord,
} from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { type Shop, withShop } from '../shop.ts'

const BILLING = { topic: 'orders', group: 'billing' } as const
const OUTAGE = new VltavaError('CODEC_UNAVAILABLE', 'the registry is down')

/** A text codec that throws `state.error` for the value "new". */
function flaky(error: Error, delay?: () => Promise<void>) {
  const state = { error: error as Error | null, failures: 0 }
  const pass = (value: string): string => {
    if (state.error === null || value !== 'new') return value
    state.failures++
    throw state.error
  }
  const decode = (bytes: Uint8Array) => pass(Buffer.from(bytes).toString())
  const codec: Codec<string> = {
    encode: pass,
    decode: delay ? (bytes) => delay().then(() => decode(bytes)) : decode,
  }
  return { state, codec }
}

const send = ({ producer }: Shop, ...values: string[]) =>
  Promise.all(values.map((value) => producer.send({ topic: 'orders', value })))

describe.each(['consume', 'exactlyOnce', 'work'])('%s', (kind) => {
  function start(
    { client }: Shop,
    codec: Codec<string>,
    given: object = {},
    handler: (record: WorkerRecord<string>) => void = () => {},
  ) {
    const [handled, failures]: [string[], string[]] = [[], []]
    const topic = client.topic('orders', { value: codec })
    const handle = (record: WorkerRecord<string>) => {
      handler(record)
      handled.push(`${record.value}#${record.attempt}`)
    }
    const onError = (
      _: unknown,
      { value, attempt, action }: { value?: string; attempt: number; action: string },
    ) => failures.push(`${value}#${attempt} ${action}`)
    const options = {
      from: 'beginning',
      deadLetter: true,
      retry: { attempts: 1 },
      onError,
      ...given,
    } as const
    const worker =
      kind === 'work'
        ? topic.work('billing', handle, options)
        : topic.consume('billing', handle, {
            ...options,
            exactlyOnce: kind === 'exactlyOnce',
            consumer: { problemAfterMs: 10_000 },
          })
    return { worker, handled, failures }
  }

  it.each([0, 7_000])(
    'a codec reports an outage after %i ms -> no attempt is spent, other records pass, and health says why',
    (delayMs) =>
      withShop({}, async (shop, sim) => {
        await send(shop, 'new', 'new', 'old')
        const { state, codec } = flaky(OUTAGE, delayMs === 0 ? undefined : () => sim.sleep(delayMs))
        const { worker, handled, failures } = start(shop, codec, { concurrency: delayMs === 0 ? 2 : 3 })
        await sim.sleep(60_000)
        expect(handled).toEqual(['old#1'])
        expect(state.failures).toBeLessThan(40)
        expect(worker.health()).toMatchObject({
          progressing: false,
          lastError: { code: 'CODEC_UNAVAILABLE', message: expect.stringContaining('registry is down') },
        })
        state.error = null
        await sim.until(() => handled.length === 3)
        await sim.sleep(10)
        expect([handled, failures]).toEqual([['old#1', 'new#1', 'new#1'], []])
        expect(worker.health()).toMatchObject({ progressing: true, lastError: null })
      })(),
  )

  it(
    'close during an outage -> does not wait, and the successor gets the first attempts',
    withShop({ partitions: 3 }, async (shop, sim) => {
      await send(shop, ...new Array<string>(100).fill('new'))
      const { worker } = start(shop, flaky(OUTAGE).codec, kind === 'work' ? { limit: 1 } : {})
      await sim.sleep(20_000)
      expect(worker.isClosed).toBe(false)
      const closedAtMs = sim.clock.monotonicMs()
      await worker.close()
      expect(sim.clock.monotonicMs() - closedAtMs).toBeLessThan(1_000)
      const { handled } = start(shop, text())
      await sim.until(() => handled.length === 100)
      expect(new Set(handled)).toEqual(new Set(['new#1']))
    }),
  )

  it.each([
    [false, new Error('unknown'), ['undefined#1 dead-letter']],
    [true, new Error('unknown'), ['undefined#1 retry', 'undefined#2 dead-letter']],
    [true, new PermanentError('garbage'), ['undefined#1 dead-letter']],
  ])('retryDecodeErrors %s, %s -> %j', (retryDecodeErrors, error, expected) =>
    withShop({}, async (shop, sim) => {
      await send(shop, 'new')
      const { failures } = start(shop, flaky(error, async () => {}).codec, {
        retryDecodeErrors,
        retry: { attempts: 2 },
      })
      await sim.sleep(10_000)
      expect(failures).toEqual(expected)
      expect((await shop.client.deadLetters.list(BILLING)).letters).toHaveLength(1)
    })(),
  )

  it(
    'retryDecodeErrors in a rolling deployment -> the new worker gets every record',
    withShop({ partitions: 3 }, async (shop, sim) => {
      await send(shop, ...new Array<string>(50).fill('new'))
      const options = { retryDecodeErrors: true, retry: { attempts: 8, backoff: '1s' } }
      const old = start(shop, flaky(new Error('unknown')).codec, options)
      await sim.until(() => old.failures.length > 0)
      const { handled } = start(shop, text(), options)
      await sim.sleep(10_000)
      await old.worker.close()
      await sim.until(() => handled.length === 50)
      expect((await shop.client.deadLetters.list(BILLING)).letters).toEqual([])
    }),
  )

  it(
    'a failed and replayed record -> onError gets its value, the codec its origin, and a copy its signal',
    withShop({}, async (shop, sim) => {
      const codec = contextualCodec<string>({
        encode: (_, { topic, part, headers }) => [topic, part, ...Object.keys(headers)].join(),
        decode: (bytes, { topic, part, headers }) =>
          [Buffer.from(bytes).toString(), topic, part, ...Object.values(headers)].join(),
      })
      await shop.client.topic('orders', { value: codec }).send('', { headers: { version: '2' } })
      const records: WorkerRecord<string>[] = []
      const { handled, failures } = start(shop, codec, {}, (record) => {
        if (records.push(record) === 1) throw new Error('busy')
      })
      await sim.sleep(5_000)
      await shop.client.deadLetters.replay(BILLING)
      await sim.until(() => handled.length === 1)
      const first = 'orders,value,version,orders,value,2#1'
      expect([handled, failures]).toEqual([[first], [`${first} dead-letter`]])
      expect(records[0]!.signal).toBeInstanceOf(AbortSignal)
      if (kind !== 'exactlyOnce') expect(JSON.stringify(records[0])).not.toContain('signal')
    }),
  )

  it(
    "an outage at the handler's own send -> costs an attempt, except with exactlyOnce",
    withShop({}, async (shop, sim) => {
      await send(shop, 'old')
      let calls = 0
      const { handled } = start(shop, text(), { retry: { attempts: 2 } }, () => {
        if (++calls === 1) throw OUTAGE
      })
      await sim.until(() => handled.length === 1)
      expect(handled).toEqual([kind === 'exactlyOnce' ? 'old#1' : 'old#2'])
    }),
  )
})

it(
  'send and records(): an outage -> a retriable error, and no skipped record',
  withShop({}, async (shop) => {
    await send(shop, 'new')
    const topic = shop.client.topic('orders', { value: flaky(OUTAGE).codec })
    const expected = { code: 'CODEC_UNAVAILABLE', retriable: true, definite: true }
    expect(await errorOf(topic.send('new'))).toMatchObject(expected)
    expect(await errorOf(toArray(topic.records({ follow: false, onDecodeError: () => {} })))).toMatchObject(
      expected,
    )
  }),
)

it(
  'an ordinary codec: gets no second argument',
  withShop({}, async ({ client }) => {
    const value = {
      encode: (...given: unknown[]) => `${given.length}`,
      decode: (...given: Uint8Array[]) => [json().decode(given[0]!), given.length],
    }
    const topic = client.topic('orders', { value })
    await topic.send([])
    expect(await toArray(topic.records({ follow: false }))).toMatchObject([{ value: [1, 1] }])
  }),
)
