import { describe, expect, it, onTestFinished } from 'vitest'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { type Client, type Codec, text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { loseResponse, Requests } from '../requests.ts'
import { refund, textOf, textTopic, valuesOf, withShop } from '../shop.ts'

const SETTINGS = { 'transaction.state.log.num.partitions': 1, 'timer.topic.num.partitions': 2 }
const withTimers: typeof withShop = (options, scenario) =>
  withShop({ ...options, settings: { ...SETTINGS, ...options.settings } }, scenario)

const published = async (client: Client, topic = 'refunds'): Promise<string[]> =>
  (await valuesOf(client, topic)).sort()
const pendingIds = async (client: Client): Promise<string[]> =>
  (await client.admin.timers.list()).timers.map(({ timerId }) => timerId)

describe('a delayed send', () => {
  it('the timers of a misspelt topic -> an error, and no empty list', () =>
    withTimers({ partitions: 1 }, async ({ client }) => {
      const unknown = { code: 'UNKNOWN_TOPIC_OR_PARTITION' }
      await expect(client.topic('refnuds', { value: text() }).listTimers()).rejects.toMatchObject(unknown)
      await expect(client.admin.timers.count({ topic: 'refnuds' })).rejects.toMatchObject(unknown)
    }))

  it.each(['none', 'lz4'] as const)(
    'key, partition, headers and tombstone, compression %s -> as if sent at the due time',
    (compression) =>
      withTimers({ partitions: 3 }, async ({ client }, sim) => {
        const producer = client.producer({ compression })
        const topic = client.topic('refunds', { value: text(), tombstones: true, producer })
        const dueMs = sim.clock.wallMs() + 5_000
        const value = 'a'.repeat(500)
        const ids = await Promise.all([
          topic.send(value, {
            at: new Date(dueMs),
            key: 'ada',
            headers: { source: 'web', 'vltava-timer-id': 'old' },
          }),
          topic.send(null, { delay: '6s', key: 'bob', partition: 2 }),
          topic.send('', { delay: 7_000, partition: 1, timerId: 'žluťoučký' }),
        ])
        expect((await topic.listTimers()).timers).toMatchObject([
          { topic: 'refunds', timerId: ids[0], dueMs, partition: null, valueBytes: 500 },
          { timerId: ids[1], partition: 2, valueBytes: null },
          { timerId: 'žluťoučký', key: null, valueBytes: 0 },
        ])
        await sim.sleep(dueMs - sim.clock.wallMs() - 100)
        expect(await toArray(topic.records({ follow: false }))).toEqual([])
        await sim.sleep(5_000)
        const records = await toArray(topic.records({ follow: false }))
        records.sort((a, b) => a.timestampMs - b.timestampMs)
        expect(
          records.map((one) => [one.key, one.value, one.partition, one.headers['vltava-timer-id']]),
        ).toEqual([
          ['ada', value, partitionForKey(new TextEncoder().encode('ada'), 3), ids[0]],
          ['bob', null, 2, ids[1]],
          [null, '', 1, ids[2]],
        ])
        expect(records[0]!.timestampMs).toBeGreaterThanOrEqual(dueMs)
        expect(records[0]!.raw.headers.map(({ key }) => key)).toEqual([
          'source',
          'vltava-timer-id',
          'vltava-timer-due',
        ])
      })(),
  )

  it(
    'unawaited sends with a slow codec, then a replacement and a cancellation -> the last call for an id wins, in its topic only',
    withTimers({}, async ({ client }, sim) => {
      const slow: Codec<string> = { encode: (value) => sim.sleep(50).then(() => value), decode: textOf }
      const topic = client.topic('refunds', { value: slow })
      await Promise.all([
        topic.send('first', { delay: '1s', timerId: 'a' }),
        topic.send('second', { delay: '3s', timerId: 'a' }),
        topic.send('cancelled', { delay: '1s', timerId: 'b' }),
        topic.cancelTimer('b'),
        topic.cancelTimer('never sent'),
        client.producer().send({ topic: 'orders', value: 'other' }, { delay: '1s', timerId: 'b' }),
        topic.send('past', { at: new Date('2020-01-01') }),
      ])
      await sim.sleep(2_000)
      expect([await published(client), await published(client, 'orders')]).toEqual([['past'], ['other']])
      await sim.sleep(2_000)
      expect([await published(client), await pendingIds(client)]).toEqual([['past', 'second'], []])
    }),
  )

  it(
    'the response to the first produce is lost, after the record was published -> published once',
    withTimers({}, async ({ client, producer }, sim) => {
      new Requests().once('produce', (send, body) =>
        loseResponse(() => send().then(() => sim.sleep(2_000)), body),
      )
      await producer.send(refund('a'), { delay: 0 })
      await sim.sleep(2_000)
      expect(await published(client)).toEqual(['a'])
    }),
  )

  it(
    'before the timer topic exists -> flush waits for a record, and an abort withdraws one',
    withTimers({}, async ({ client, producer }) => {
      const controller = new AbortController()
      const aborted = errorOf(producer.send(refund('a'), { delay: '1m', signal: controller.signal }))
      const sent = producer.send(refund('b'), { delay: '1m', timerId: 'b' })
      controller.abort()
      await producer.flush()
      expect([producer.bufferedRecords, await pendingIds(client), await sent]).toEqual([0, ['b'], 'b'])
      expect(await aborted).toMatchObject({ code: 'ABORTED', definite: true })
    }),
  )

  it(
    'one batch with records that their topics refuse -> each gets its own error, and the others are stored',
    withTimers({ settings: { 'timer.topic.num.partitions': 1 } }, async ({ client, producer }) => {
      await client.admin.createTopic({
        name: 'state',
        configs: { 'cleanup.policy': 'compact', 'max.message.bytes': '1000' },
      })
      const send = (record: object) => errorOf(producer.send({ ...refund('v'), ...record }, { delay: '1m' }))
      const errors = await Promise.all(
        [
          {},
          { topic: 'nope' },
          { partition: 9 },
          { topic: 'state' },
          { topic: 'state', key: 'k', value: 'v'.repeat(2_000) },
          {},
        ].map(send),
      )
      const refused = (code: string, message: RegExp) => ({
        code,
        definite: true,
        message: expect.stringMatching(message),
      })
      expect(errors).toMatchObject([
        null,
        refused('INVALID_RECORD', /"nope"/),
        refused('INVALID_RECORD', /partition/),
        refused('INVALID_RECORD', /key/),
        refused('MESSAGE_TOO_LARGE', /max\.message\.bytes/),
        null,
      ])
      expect(await client.admin.timers.count()).toMatchObject([{ topic: 'refunds', pending: 2, blocked: 0 }])
    }),
  )

  it(
    'sendAll of more than a page, with delays of their own -> listed by due time across partitions, and counted',
    withTimers({}, async ({ client }, sim) => {
      const topic = textTopic(client, 'refunds')
      const startMs = sim.clock.wallMs() + 3_600_000
      const ids = await topic.sendAll(
        Array.from({ length: 2_300 }, (_, i) => ({ value: 'v', at: startMs - i })),
      )
      const last = await topic.sendAll(
        [
          { value: 'a', timerId: 'named' },
          { value: 'b', delay: '3h' },
        ],
        { delay: '2h' },
      )
      const expected = [...ids.toReversed(), 'named', last[1]]
      const streamed: string[] = []
      for await (const { timerId } of client.admin.timers.stream()) streamed.push(timerId)
      expect(streamed).toEqual(expected)
      const { timers, hasMore } = await topic.listTimers({ limit: 3 })
      expect([timers.map(({ timerId }) => timerId), hasMore]).toEqual([expected.slice(0, 3), true])
      expect(await topic.listTimers({ timerId: 'named', limit: 1 })).toMatchObject({
        timers: [{ timerId: 'named' }],
        hasMore: false,
      })
      expect(await client.admin.timers.count({ topic: 'refunds' })).toMatchObject([
        { pending: 2_302, nextDueMs: startMs - 2_299 },
      ])
      expect(await client.admin.timers.count({ topic: 'orders' })).toEqual([])
    }),
  )

  it(
    'many records for a missing topic -> refused without a request for each',
    withTimers({}, async ({ client }) => {
      const requests = new Requests()
      const records = Array.from({ length: 200 }, () => ({ value: 'v' }))
      expect(await errorOf(textTopic(client, 'nope').sendAll(records, { delay: '1m' }))).toMatchObject({
        code: 'INVALID_RECORD',
        definite: true,
      })
      expect(requests.names.filter((name) => name === 'produce').length).toBeLessThan(20)
    }),
  )
})

describe('timers in a transaction', () => {
  it(
    'sends and cancellations, compressed -> none takes effect after an abort, and all after a commit',
    withTimers({}, async ({ client }, sim) => {
      const topic = textTopic(client, 'refunds')
      for (const timerId of ['x', 'y']) await topic.send(timerId, { delay: '1h', timerId })
      const session = client.session()
      const run = (name: string) =>
        session.transaction(
          async (tx) => {
            const ids = await Promise.all([
              topic.send(`${name} typed`, { tx, delay: 0, timerId: 'typed' }),
              topic.sendAll([{ value: `${name} bulk`, timerId: 'bulk' }], { tx, delay: '1s' }),
              tx.send(refund(`${name} plain`), { delay: '1s', timerId: 'plain' }),
            ])
            await Promise.all([
              topic.cancelTimer('x', { tx }),
              tx.cancelTimer({ topic: 'refunds', timerId: 'y' }),
            ])
            await sim.sleep(2_000)
            if (name === 'aborted') throw new Error('no')
            return ids
          },
          { producer: { compression: 'gzip' } },
        )
      expect(await errorOf(run('aborted'))).toMatchObject({ message: 'no' })
      await sim.sleep(2_000)
      expect([await published(client), await pendingIds(client)]).toEqual([[], ['x', 'y']])
      expect(await run('committed')).toEqual(['typed', ['bulk'], 'plain'])
      await sim.sleep(2_000)
      expect(await published(client)).toEqual(['committed bulk', 'committed plain', 'committed typed'])
      expect([await pendingIds(client), session.token()]).toEqual([[], client.session().token()])
    }),
  )

  it(
    'an invalid delay whose error is caught -> the transaction aborts',
    withTimers({}, async ({ client }) => {
      const running = client.transaction(async (tx) => {
        await tx.send(refund('a'))
        await errorOf(tx.send(refund('b'), { delay: -1 }))
      })
      expect([(await errorOf(running))?.code, await published(client)]).toEqual(['INVALID_ARGUMENT', []])
    }),
  )

  it(
    'an exactlyOnce handler that fails once, and one whose target is missing -> one timer, and a dead letter for the other',
    withTimers({}, async ({ client }, sim) => {
      const refunds = textTopic(client, 'refunds')
      await refunds.send('old', { delay: '1h', timerId: 'old' })
      await textTopic(client, 'orders').sendAll([{ value: 'nope' }, { value: 'refunds' }])
      const worker = textTopic(client, 'orders').consume(
        'billing',
        async ({ value, attempt, tx }) => {
          await textTopic(client, value).send(`attempt ${attempt}`, { tx, delay: '1s' })
          await tx.cancelTimer({ topic: 'refunds', timerId: 'old' })
          if (attempt === 1) throw new Error('busy')
        },
        { from: 'beginning', exactlyOnce: true, retry: { attempts: 2, backoff: 0 }, deadLetter: true },
      )
      await sim.sleep(15_000)
      await worker.close()
      expect([await published(client), await pendingIds(client)]).toEqual([['attempt 2'], []])
      expect(await published(client, 'dlq.orders.billing')).toEqual(['nope'])
    }),
  )
})

it('ACLs: write on one topic only -> its timers are stored beside refused ones, and can be counted but not listed', async () => {
  const settings = { ...SETTINGS, 'timer.topic.num.partitions': 1, login: 'required', authorizer: 'on' }
  const cluster = await startCluster({ brokers: 1, settings })
  onTestFinished(() => cluster.stop())
  const { admin } = cluster.client()
  const password = 'a long password'
  for (const name of ['orders', 'refunds']) await admin.createTopic({ name })
  await admin.users.create({ name: 'shop', password })
  await admin.acls.add({ principal: 'User:shop', operation: 'write', resource: 'topic', name: 'refunds' })
  const client = cluster.client({ auth: { user: 'shop', password }, log: null })
  const [orders, refunds] = [textTopic(client, 'orders'), textTopic(client, 'refunds')]
  const errors = await Promise.all(
    [
      refunds.send('a', { delay: '1h' }),
      orders.send('b', { delay: '1h' }),
      orders.cancelTimer('c'),
      refunds.send('d', { delay: '1h' }),
    ].map(errorOf),
  )
  const denied = { code: 'TOPIC_AUTHORIZATION_FAILED', message: expect.stringContaining('orders') }
  expect(errors).toMatchObject([null, denied, denied, null])
  expect(await client.admin.timers.count()).toMatchObject([{ topic: 'refunds', pending: 2 }])
  expect((await errorOf(refunds.listTimers()))?.code).toBe('TOPIC_AUTHORIZATION_FAILED')
})
