import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { errorOf, failure, never } from '../../support/promises.ts'
import { Requests } from '../requests.ts'
import { textTopic, valuesOf, withShop, withTransactions, work } from '../shop.ts'
import { AT_ONCE, countOf, projector, timedOut } from './projector.ts'

describe('waitForGroup with receipts', () => {
  it(
    'nobody waits any more -> the worker keeps its commit interval, and the client sends nothing',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      projector(sim)
      await orders.waitForGroup('projector', await orders.send('a'))
      const requests = new Requests()
      await orders.send('b')
      await sim.sleep(10_000)
      expect([countOf(requests, 'commit-positions'), countOf(requests, 'await-offsets')]).toEqual([0, 0])
    }),
  )

  it(
    'a loop over batches -> resolves once the body has finished',
    withShop({}, async (shop, sim) => {
      const orders = textTopic(shop.client, 'orders')
      const consumer = shop.member({ autoCommitIntervalMs: 3_600_000 })
      let finished = 0
      const loop = (async () => {
        for await (const _batch of consumer.batches()) await sim.sleep(20).then(() => finished++)
      })()
      await consumer.ready()
      await orders.waitForGroup('billing', await orders.send('a'), AT_ONCE)
      expect(finished).toBe(1)
      await Promise.all([consumer.close(), loop])
    }),
  )

  it(
    'a consumer without autoCommit -> is never made to commit',
    withShop({}, async (shop) => {
      const orders = textTopic(shop.client, 'orders')
      const { consumer } = work(shop.member({ autoCommit: false }))
      const receipt = await orders.send('a')
      await expect(orders.waitForGroup('billing', receipt, { timeout: '2s' })).rejects.toMatchObject(
        timedOut('not committed yet'),
      )
      await Promise.all([orders.waitForGroup('billing', receipt, AT_ONCE), consumer.commit()])
    }),
  )

  it(
    'a failing record -> resolves only once it is a dead letter',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      projector(sim, () => Promise.reject(new Error('no')), { retry: { attempts: 3 }, deadLetter: true })
      await orders.waitForGroup('projector', await orders.send('bad'))
      expect(await valuesOf(client, 'dlq.orders.projector')).toEqual(['bad'])
    }),
  )

  it(
    'a group that starts at the end after the send -> has passed the record without handling it',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const receipt = await orders.send('a')
      projector(sim, never, { from: 'end' })
      await expect(orders.waitForGroup('projector', receipt)).resolves.toBeUndefined()
    }),
  )

  it(
    'an exactlyOnce worker -> commits early, and its pending offsets do not count',
    withTransactions({}, async ({ client }, sim) => {
      const [orders, refunds] = [textTopic(client, 'orders'), textTopic(client, 'refunds')]
      const options = { exactlyOnce: true, consumer: { autoCommitIntervalMs: 3_600_000 } } as const
      await orders.consume('projector', ({ value, tx }) => refunds.send(value, { tx }), options).ready()
      await orders.waitForGroup(
        'projector',
        await client.transaction((tx) => orders.send('a', { tx })),
        AT_ONCE,
      )
      new Requests().once('end-transaction', (send) => sim.sleep(2_000).then(send))
      const receipt = await orders.send('b')
      await expect(orders.waitForGroup('projector', receipt, { timeout: '1s' })).rejects.toMatchObject(
        timedOut('committed offset is'),
      )
      await orders.waitForGroup('projector', receipt)
      expect(await valuesOf(client)).toEqual(['a', 'b'])
    }),
  )
})

describe('waitForGroup without a receipt', () => {
  it(
    'an empty topic, or only deleted records -> resolves without a group',
    withShop({ partitions: 2 }, async (shop) => {
      const orders = textTopic(shop.client, 'orders')
      await orders.waitForGroup('projector')
      const receipt = await orders.send('a', { partition: 0 })
      await shop.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 })
      await orders.waitForGroup('projector', AT_ONCE)
      await expect(orders.waitForGroup('projector', receipt, AT_ONCE)).rejects.toMatchObject(
        timedOut('does not exist'),
      )
    }),
  )

  it(
    'records that are sent later -> are not awaited',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      await orders.send('first')
      const waiting = orders.waitForGroup('projector')
      await sim.sleep(500)
      await orders.send('later')
      projector(sim, ({ value }) => value === 'later' && never(), { shutdownTimeout: 0 })
      await expect(waiting).resolves.toBeUndefined()
    }),
  )

  it.each(['running', 'stopped'])(
    'the log ends with aborted records and markers, and the group is %s -> resolves',
    (state) =>
      withTransactions({}, async ({ client }, sim) => {
        const orders = textTopic(client, 'orders')
        const worker = projector(sim)
        await orders.waitForGroup('projector', await orders.send('a'))
        if (state === 'stopped') await worker.close()
        await errorOf(
          client.transaction((tx) =>
            orders.send('aborted', { tx }).then(() => Promise.reject(new Error('no'))),
          ),
        )
        await sim.sleep(100)
        await expect(orders.waitForGroup('projector', AT_ONCE)).resolves.toBeUndefined()
      })(),
  )
})

describe('waitForGroup fails', () => {
  it(
    'a timeout -> names the committed offset and the likely cause',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const [, stuck] = await orders.sendAll([{ value: 'a' }, { value: 'stuck' }])
      const expectCause = (cause: string, receipt = stuck) =>
        expect(orders.waitForGroup('projector', receipt, { timeout: '1s' })).rejects.toMatchObject(
          timedOut(cause),
        )
      await expectCause(
        'after 1000 ms .* "projector" to commit past offset 1 in partition 0 of topic "orders". The group does not exist',
      )
      const other = textTopic(client, 'refunds').consume('projector', () => {})
      await expectCause('no committed offset there. None of its members subscribes')
      await other.close()
      const worker = projector(sim, ({ value }) => value === 'stuck' && never(), {
        shutdownTimeout: 0,
        consumer: {},
      })
      await worker.ready()
      await sim.sleep(2_000)
      await expectCause('committed offset is 1. .* slow or failing handler')
      await expectCause('only below offset 2', { ...stuck!, offset: 7 })
      await worker.close()
      await expectCause('has no members')
      await client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 })
      await expectCause('has been deleted')
      const { interceptors } = new Requests()
      interceptors.set('describe-group', never)
      await expectCause('progress is unknown')
    }),
  )

  it(
    'wrong arguments -> an error with the remedy',
    withShop({}, async ({ client }) => {
      const orders = textTopic(client, 'orders')
      const receipt = await orders.send('a')
      const refund = await textTopic(client, 'refunds').send('a')
      const unacknowledged = client.topic('orders', { value: text(), producer: client.producer({ acks: 0 }) })
      const cases: [unknown[], string, string?][] = [
        [[receipt], 'name of a group'],
        [['', receipt], 'group name', 'INVALID_GROUP_ID'],
        [['g', refund], 'of topic "refunds", not "orders"'],
        [['g', refund.token], 'no record of topic "orders"'],
        [['g', receipt.token.slice(0, -1)], 'cut or altered', 'INVALID_TOKEN'],
        [['g', await unacknowledged.send('a')], 'acks 0'],
        [['g', await orders.send('a', { delay: '1h' })], 'delayed send'],
        [['g', Promise.resolve(receipt)], 'Await the send'],
        [['g', null], 'needs a receipt'],
        [['g', 5_000], 'needs a receipt'],
        [['g', new Set([receipt])], 'needs a receipt'],
        [['g', [receipt, undefined]], 'needs a receipt'],
        [['g', { ...receipt, offset: '0' }], 'needs a receipt'],
        [['g', { ...receipt, offset: 0n }], 'needs a receipt'],
        [['g', { ...receipt, partition: 1 }], 'partition 1 of topic "orders", which has 1'],
        [['g', receipt, { timeout: 'soon' }], 'timeout'],
        [['g', { timeoutMs: 5 }], 'timeoutMs'],
        [['g', new AbortController().signal], 'signal'],
      ]
      for (const [args, message, code = 'INVALID_ARGUMENT'] of cases)
        await expect(orders.waitForGroup(...(args as [string])), message).rejects.toMatchObject(
          failure(code, message),
        )
    }),
  )

  it(
    'the name of a queue -> an error, even if the topic is empty',
    withShop({}, async ({ client }) => {
      const orders = textTopic(client, 'orders')
      await orders.work('mailer', () => {}).ready()
      const error = failure('INCONSISTENT_GROUP_PROTOCOL', '"mailer" is a queue')
      await expect(orders.waitForGroup('mailer', AT_ONCE)).rejects.toMatchObject(error)
      await expect(orders.waitForGroup('mailer', await orders.send('a'), AT_ONCE)).rejects.toMatchObject(
        error,
      )
    }),
  )

  it(
    'the topic is deleted and created again -> old receipts fail, and old commits do not count',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const worker = projector(sim)
      const old = await orders.send('a')
      await orders.waitForGroup('projector', old)
      await worker.close()
      const waiting = errorOf(orders.waitForGroup('projector', await orders.send('b')))
      await client.admin.deleteTopic('orders')
      const deleted = failure('UNKNOWN_TOPIC_ID', 'has been deleted')
      expect(await waiting).toMatchObject(deleted)
      await expect(orders.waitForGroup('projector')).rejects.toMatchObject({
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
      })
      await orders.create({ partitions: 1 })
      const fresh = await orders.send('c')
      await expect(orders.waitForGroup('projector', fresh, AT_ONCE)).rejects.toMatchObject(
        timedOut('no members'),
      )
      projector(sim)
      await orders.waitForGroup('projector', fresh)
      for (const receipt of [old, old.token])
        await expect(orders.waitForGroup('projector', receipt)).rejects.toMatchObject(deleted)
    }),
  )

  it(
    'a signal ends only its own wait, and client.close() ends all',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const receipt = await orders.send('a')
      const controller = new AbortController()
      const wait = (signal?: AbortSignal) => errorOf(orders.waitForGroup('projector', receipt, { signal }))
      const waits = [wait(controller.signal), wait()]
      await sim.sleep(500)
      controller.abort()
      waits.push(wait(controller.signal), errorOf(orders.waitForGroup('projector')))
      await client.close()
      const errors = await Promise.all([...waits, wait()])
      expect(errors.map((error) => error?.code)).toEqual(['ABORTED', 'CLOSED', 'ABORTED', 'CLOSED', 'CLOSED'])
    }),
  )
})
