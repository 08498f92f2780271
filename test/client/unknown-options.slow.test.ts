import { describe, expect, it } from 'vitest'
import { resolveCreateReaderOptions } from '../../src/client/reader/reader-options.ts'
import { type Client, RetryLater, text } from '../../src/index.ts'
import { startCluster } from '../../src/testing/index.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'
import { toArray } from '../support/promises.ts'

/** Hides a wrong argument from the compiler, as plain JavaScript does. */
const js = (value: unknown): never => value as never

const record = { topic: 't', value: 'a' }
const records = [{ value: 'a' }]
const timer = { topic: 't', timerId: 'i' }
const topicOf = (client: Client) => client.topic('t', { value: text() })
const stored = (client: Client) => toArray(topicOf(client).records({ follow: false }))
const callWith = (target: object, method: string, ...args: unknown[]): unknown =>
  Reflect.get(target, method).apply(target, args)

async function withTopic(test: (client: Client) => Promise<void>): Promise<void> {
  await using cluster = await startCluster({ brokers: 1 })
  const client = cluster.client({ log: null })
  await topicOf(client).create({ partitions: 1, keyIndex: true })
  await test(client)
}

const REFUSED: readonly (readonly [RegExp, (client: Client) => unknown])[] = [
  [/field "partiton".*mean "partition"/, (c) => c.producer().send(js({ ...record, partiton: 0 }))],
  [/field "timestamp".*mean "timestampMs"/, (c) => c.session().send(js({ ...record, timestamp: 1 }))],
  [/field "delay".*second argument/, (c) => c.producer().send(js({ ...record, delay: '1h' }))],
  [/field "other"; there are topic/, (c) => c.producer().send(js({ ...record, other: 1 }), { delay: 0 })],
  [/field "id".*typed topic/, (c) => c.transaction((tx) => tx.send(js({ ...record, id: 'i' })))],
  [/option "key".*into the record/, (c) => c.producer().send(record, js({ key: 'k' }))],
  [/option "id".*typed topic/, (c) => c.producer().send(record, js({ id: 'i', delay: 0 }))],
  [/option "ifVersion".*append/, (c) => c.producer().send(record, js({ ifVersion: undefined }))],
  [/option "delay".*second argument/, (c) => callWith(c.producer(), 'send', record, {}, { delay: 1 })],
  [/option "delay".*Only send/, (c) => callWith(c.producer(), 'enqueue', record, () => {}, { delay: 1 })],
  [/option "delay".*third argument/, (c) => callWith(topicOf(c), 'append', 'k', ['a'], {}, { delay: 1 })],
  [/option "delay".*third argument/, (c) => callWith(topicOf(c), 'update', 'k', () => 'a', {}, { delay: 1 })],
  [
    /option "key".*third argument/,
    (c) => callWith(topicOf(c), 'schedule', 's', 'a', { every: '1h' }, { key: 'k' }),
  ],
  [/option "key".*first argument/, (c) => callWith(topicOf(c), 'job', { queue: 'q', id: 'i' }, { key: 'k' })],
  [/option "timeout".*AbortSignal/, (c) => c.producer().cancelTimer(timer, js({ timeout: 1 }))],
  [
    /option "tx".*tx.cancelTimer/,
    (c) => c.transaction((tx) => c.producer().cancelTimer(js({ ...timer, tx }))),
  ],
  [/flush.*option "timeoutMs"/, (c) => c.producer().flush(js({ timeoutMs: 1 }))],
  [
    /option "signal".*client.transaction/,
    (c) => c.transaction((tx) => tx.send(record, js({ signal: new AbortController().signal }))),
  ],
  [
    /tx.cancelTimer.*option "delay"/,
    (c) => c.transaction((tx) => callWith(tx, 'cancelTimer', timer, { delay: 1 })),
  ],
  [/option "dealy".*mean "delay"/, (c) => topicOf(c).send('a', js({ dealy: 1 }))],
  [/option "delay".*second argument/, (c) => topicOf(c).send('a', js({}), js({ delay: '1h' }))],
  [
    /option "delay".*second argument/,
    (c) =>
      c.transaction(async (tx) => {
        await tx.send(record)
        void callWith(topicOf(c), 'sendAll', records, { tx }, { delay: 1 })
      }),
  ],
  [/option "key".*each record/, (c) => topicOf(c).sendAll(records, js({ key: 'k' }))],
  [
    /option "timeout".*"id"/,
    (c) => c.transaction((tx) => topicOf(c).sendAll(records, js({ tx, timeout: '1s' }))),
  ],
  [/sendAll: retry/, (c) => topicOf(c).sendAll([{ value: 'a', retry: {} }], js({ retry: 3 }))],
  [/cancelTimer.*option "timeout"/, (c) => topicOf(c).cancelTimer('i', js({ timeout: '1s' }))],
  [/listTimers.*option "topic"/, (c) => topicOf(c).listTimers(js({ topic: 'other' }))],
  [
    /job.result.*option "queue"/,
    (c) =>
      topicOf(c)
        .job({ queue: 'q', id: 'i' })
        .result(js({ queue: 'other' })),
  ],
  [
    /ready.*option "timeout"/,
    (c) =>
      topicOf(c)
        .records()
        .ready(js({ timeout: 1 })),
  ],
  [
    /positions.*option "timeoutMs"/,
    (c) => c.consumer({ group: 'g', topics: ['t'] }).positions(js({ timeoutMs: 1 })),
  ],
  [
    /option "timeout".*shutdownTimeout/,
    (c) =>
      callWith(
        topicOf(c).consume('g', () => {}),
        'close',
        { timeout: 1 },
      ),
  ],
  [
    /close.*option "timeoutMs"/,
    (c) =>
      topicOf(c)
        .work('q', () => {})
        .close(js({ timeoutMs: 1 })),
  ],
  [/RetryLater.*option "countAttempt"/, () => new RetryLater('1s', js({ countAttempt: true }))],
  [
    /option "rack"/,
    () => resolveCreateReaderOptions(js({ bootstrap: 'a:1', rack: 'r' }), new RecordingLog()),
  ],
]

describe('an option or a record field that a call does not have', () => {
  it('it has a value -> refused with its name and the remedy, and nothing is stored', () =>
    withTopic(async (client) => {
      for (const [message, call] of REFUSED)
        await expect((async () => await call(client))(), String(call)).rejects.toMatchObject({
          code: 'INVALID_ARGUMENT',
          message: expect.stringMatching(message),
        })
      expect(await stored(client)).toEqual([])
      expect((await topicOf(client).listTimers()).timers).toEqual([])
    }))

  it('it is undefined -> it counts as absent', () =>
    withTopic(async (client) => {
      const absent = { other: undefined }
      await client.producer(js(absent)).send({ ...record, ...absent }, js(absent))
      await topicOf(client).send('a', js(absent), js(absent))
      await topicOf(client).send('a', { id: 'i', ...absent })
      await topicOf(client).sendAll([{ value: 'a', ...absent }], js(absent))
      expect(await stored(client)).toHaveLength(4)
    }))

  it('it belongs to a consumed record, or to an object that is passed for its signal -> accepted', () =>
    withTopic(async (client) => {
      const [topic, producer] = [topicOf(client), client.producer()]
      await client.admin.createTopic({ name: 'out' })
      const out = client.topic('out', { value: text() })
      let count = 0
      const passOn = async (carrier: { readonly signal: AbortSignal }): Promise<void> => {
        await producer.send({ topic: 'out', value: 'a' }, carrier)
        await client.transaction((tx) => tx.send({ topic: 'out', value: 'a' }, js(carrier)))
        await out.sendAll(records, carrier)
        await producer.flush(carrier)
        count++
      }
      await topic.send('a', { id: 'i' })
      await producer.send({ ...(await stored(client))[0]!.raw, topic: 'out', partition: 0 })
      await passOn(new AbortController())
      await passOn(new Request('http://localhost/'))
      await topic.work('q', passOn, { limit: 1, from: 'beginning' }).done
      const workers = [
        topic.consume('a', passOn, { from: 'beginning' }),
        topic.consumeBatches('b', (_, context) => passOn(context), { from: 'beginning' }),
      ]
      await Promise.race([
        Promise.all(['a', 'b'].map((group) => topic.waitForGroup(group))),
        ...workers.map(({ done }) => done),
      ])
      expect(count).toBe(5)
      expect(await topic.sendAll([], { timeout: '1s' })).toEqual([])
    }))
})
