import { describe, expect, it } from 'vitest'
import type { Client, Codec, Transaction } from '../../../src/index.ts'
import { errorOf, never } from '../../support/promises.ts'
import { loseRequest, loseResponse, Requests } from '../requests.ts'
import { ORDERS_0, refund, textOf, textTopic, valuesOf, withTransactions } from '../shop.ts'

const LEDGER = { transactionalId: 'ledger' } as const
const IDS = [
  ['an automatic id', {}],
  ['an explicit id', LEDGER],
] as const
const sending = (value: string) => (tx: Transaction) => tx.send(refund(value))
const idAfterSend = (tx: Transaction): Promise<string> => tx.send(refund('a')).then(() => tx.transactionalId)

describe('the callback', () => {
  it(
    'returns -> its records appear together; throws -> none does, and its own error is rethrown',
    withTransactions({ brokers: 3 }, async ({ client }) => {
      const write = async (tx: Transaction, value: string): Promise<void> => {
        await tx.send(refund(value))
        await textTopic(client, 'orders').send(value, { tx })
      }
      const own = new Error('no')
      expect(await errorOf(client.transaction((tx) => write(tx, 'a').then(() => Promise.reject(own))))).toBe(
        own,
      )
      expect(await client.transaction((tx) => write(tx, 'b').then(() => valuesOf(client)))).toEqual([])
      expect([await valuesOf(client), await valuesOf(client, 'orders')]).toEqual([['b'], ['b']])
      expect(await valuesOf(client, 'orders', 'read_uncommitted')).toEqual(['a', 'b'])
    }),
  )

  it(
    'awaits no send, with an async codec, compression and a full buffer -> all are committed in order',
    withTransactions({}, async ({ client }, sim) => {
      const slow: Codec<string> = {
        encode: (value) => sim.sleep(value === 'a' ? 500 : 1).then(() => value),
        decode: textOf,
      }
      const orders = client.topic('orders', { value: slow })
      const large = Array.from({ length: 30 }, (_, i) => String(i).padEnd(10_000))
      await client.transaction(
        (tx): unknown => [
          tx.enqueue(refund('first'), () => {}),
          large.map((value) => tx.send(refund(value))),
          orders.send('a', { tx }),
          orders.sendAll([{ value: 'b' }, { value: 'c' }], { tx }),
        ],
        { producer: { compression: 'gzip', bufferBytes: 65_536, batchBytes: 512 } },
      )
      expect(await valuesOf(client)).toEqual(['first', ...large])
      expect(await valuesOf(client, 'orders')).toEqual(['a', 'b', 'c'])
    }),
  )

  it(
    'catches or ignores a failed call -> aborts with its cause, and the next transaction has no leftovers',
    withTransactions({}, async ({ client }) => {
      const orders = textTopic(client, 'orders')
      const failures: readonly [string, (tx: Transaction) => Promise<unknown>][] = [
        ['UNKNOWN_TOPIC_OR_PARTITION', (tx) => tx.send({ topic: 'missing', value: '' })],
        ['RECORD_TOO_LARGE', (tx) => tx.send(refund('x'.repeat(2_000_000)))],
        ['UNKNOWN_TOPIC_OR_PARTITION', async (tx) => tx.enqueue(refund('x', 9), () => {})],
        ['INVALID_VALUE', (tx) => orders.send(7 as never, { tx })],
        ['INVALID_VALUE', (tx) => orders.sendAll([{ value: 7 as never }], { tx })],
        ['ABORTED', (tx) => orders.send('x', { tx, signal: AbortSignal.abort() })],
        ['INVALID_ARGUMENT', (tx) => tx.commitOffsets('billing', [{ ...ORDERS_0, offset: -1 }])],
      ]
      for (const [code, fail] of failures)
        for (const isCaught of [true, false]) {
          const running = client.transaction(
            async (tx) => {
              await tx.send(refund('stored'))
              return [tx.send(refund('queued')), isCaught ? await errorOf(fail(tx)) : fail(tx)]
            },
            { producer: { lingerMs: 50 } },
          )
          expect(await errorOf(running)).toMatchObject({ code, definite: true, retriable: false })
        }
      await client.transaction(sending('good'), { producer: { lingerMs: 50 } })
      expect(await valuesOf(client)).toEqual(['good'])
    }),
  )

  it(
    'has ended -> its tx is refused, and a send that comes before the commit prevents it',
    withTransactions({}, async ({ client }) => {
      const ended = await client.transaction((tx) => tx.send(refund('a')).then(() => tx))
      const calls = [
        ended.send(refund('late')),
        textTopic(client, 'refunds').send('late', { tx: ended }),
        ended.commitOffsets('billing', []),
      ]
      for (const error of await Promise.all(calls.map(errorOf))) expect(error?.code).toBe('INVALID_TXN_STATE')
      expect(() => ended.enqueue(refund('late'), () => {})).toThrow(/has ended/)
      const chained = client.transaction((tx) => [
        errorOf(tx.send(refund('b')).then(() => tx.send(refund('c')))),
      ])
      expect((await errorOf(chained))?.message).toMatch(/aborted.*has ended/)
      expect(await valuesOf(client)).toEqual(['a'])
    }),
  )

  it(
    'writes nothing -> no request; writes ten records -> one produce and one commit, despite lingerMs',
    withTransactions({ partitions: 3 }, async ({ client }) => {
      const { names } = new Requests()
      await client.transaction((tx): unknown => [
        textTopic(client, 'orders').sendAll([], { tx }),
        tx.commitOffsets('billing', []),
      ])
      await errorOf(client.transaction(() => Promise.reject(new Error('no')), LEDGER))
      expect(names).toEqual([])
      const writeTen = () =>
        client.transaction(
          (tx): unknown => Array.from({ length: 10 }, (_, i) => tx.send(refund('a', i % 3))),
          {
            timeoutMs: 1_000,
            producer: { lingerMs: 60_000 },
          },
        )
      await writeTen()
      names.length = 0
      await writeTen()
      expect(names).toEqual(['produce', 'end-transaction'])
    }),
  )
})

describe('ids', () => {
  it(
    'more concurrent transactions than ids -> all commit on 64 ids with the prefix, which are dropped when idle',
    withTransactions({}, async (_, sim) => {
      const client = sim.client({ transactionalIdPrefix: 'shop.' })
      const ids = new Set(
        await Promise.all(Array.from({ length: 100 }, () => client.transaction(idAfterSend))),
      )
      expect([...ids].map((id) => id.slice(0, 5))).toEqual(Array(64).fill('shop.'))
      expect(await valuesOf(client)).toHaveLength(100)
      await sim.sleep(200_000)
      expect(ids).toContain(await client.transaction((tx) => tx.transactionalId))
      await sim.sleep(100_000)
      expect(ids).not.toContain(await client.transaction(idAfterSend))
    }),
  )

  it(
    'one explicit id -> transactions run in order, however long the queue; a nested one fails',
    withTransactions({}, async ({ client }, sim) => {
      const options = { ...LEDGER, maxWaitMs: 1_000 }
      await Promise.all(
        'abcd'
          .split('')
          .map((value) =>
            client.transaction(
              async (tx) => [tx.send(refund(value)), await sim.sleep(600), tx.send(refund(value))],
              options,
            ),
          ),
      )
      const nested = await errorOf(
        client.transaction(() => client.transaction(sending('x'), options), options),
      )
      expect(nested).toMatchObject({
        code: 'CONCURRENT_TRANSACTIONS',
        message: expect.stringContaining('nested'),
      })
      await client.transaction(() => client.transaction(sending('e')))
      expect((await valuesOf(client)).join('')).toBe('aabbccdde')
    }),
  )

  it.each(['send', 'commit'])('another client takes the id before a %s -> fenced for good', (next) =>
    withTransactions({}, async ({ client }, sim) => {
      const successor = sim.client()
      const zombie = client.transaction(async (tx) => {
        await tx.send(refund('zombie'))
        await successor.transaction(sending('a'), LEDGER)
        if (next === 'send') await tx.send(refund('zombie'))
      }, LEDGER)
      expect(await errorOf(zombie)).toMatchObject({
        code: 'PRODUCER_FENCED',
        definite: true,
        retriable: false,
      })
      expect((await errorOf(client.transaction(sending('zombie'), LEDGER)))?.code).toBe('PRODUCER_FENCED')
      await successor.transaction(sending('b'), LEDGER)
      expect(await valuesOf(client)).toEqual(['a', 'b'])
    })(),
  )

  it(
    'another client takes an id that then lies idle -> its first owner does not take it back',
    withTransactions({}, async ({ client }, sim) => {
      await client.transaction(sending('a'), LEDGER)
      await sim.client().transaction(sending('b'), LEDGER)
      await sim.sleep(310_000)
      expect((await errorOf(client.transaction(sending('zombie'), LEDGER)))?.code).toBe('PRODUCER_FENCED')
    }),
  )

  const settings = {
    'transactional.id.expiration.ms': 5_000,
    'transaction.remove.expired.transaction.cleanup.interval.ms': 1_000,
  }
  it.each(IDS)(
    '%s times out, is aborted by an operator, and expires -> TRANSACTION_ABORTED, and it recovers',
    (_, id) =>
      withTransactions({ settings }, async ({ client }, sim) => {
        const options = { ...id, timeoutMs: 1_000 }
        const abort = (tx: Transaction) =>
          tx.send(refund('x')).then(() => client.admin.transactions.abort(tx.transactionalId))
        const mishaps: readonly ((tx: Transaction) => Promise<unknown>)[] = [
          (tx) => tx.send(refund('x')).then(never),
          abort,
          (tx) => abort(tx).then(() => tx.send(refund('x'))),
          (tx) => sim.sleep(8_000).then(() => tx.send(refund('x'))),
        ]
        for (const mishap of mishaps) {
          expect(await errorOf(client.transaction(mishap, options))).toMatchObject({
            code: 'TRANSACTION_ABORTED',
            definite: true,
            retriable: true,
          })
          await client.transaction(sending('a'), options)
        }
        expect(await valuesOf(client)).toEqual('aaaa'.split(''))
      })(),
  )
})

describe('the outcome', () => {
  it(
    'TX-13: one response of each request is lost -> committed once',
    withTransactions({}, async ({ client }) => {
      const requests = new Requests()
      for (const name of ['init-transactions', 'produce', 'end-transaction'])
        requests.once(name, loseResponse)
      await client.transaction(sending('a'), LEDGER)
      expect([requests.interceptors.size, await valuesOf(client)]).toEqual([0, ['a']])
    }),
  )

  it.each(IDS)(
    'TX-13: %s, every commit or its response is lost -> unknown, and the next transaction stands alone',
    (_, id) =>
      withTransactions({}, async (_stage, sim) => {
        const client = sim.client({ requestTimeoutMs: 2_000 })
        const { interceptors } = new Requests()
        for (const [value, lose] of [
          ['aborted', loseRequest],
          ['committed', loseResponse],
        ] as const) {
          interceptors.set('end-transaction', lose)
          expect(await errorOf(client.transaction(sending(value), id))).toMatchObject({
            code: 'TRANSACTION_OUTCOME_UNKNOWN',
            definite: false,
          })
          interceptors.clear()
          await client.transaction(sending('next'), id)
        }
        expect(await valuesOf(client)).toEqual(['next', 'committed', 'next'])
      })(),
  )

  it(
    'TX-13: the retry of a successful commit is fenced -> unknown, not aborted',
    withTransactions({}, async ({ client }, sim) => {
      new Requests().once('end-transaction', (send, body) =>
        loseResponse(() => send().then(() => sim.client().transaction(sending('b'), LEDGER)), body),
      )
      expect((await errorOf(client.transaction(sending('a'), LEDGER)))?.code).toBe(
        'TRANSACTION_OUTCOME_UNKNOWN',
      )
      expect(await valuesOf(client)).toEqual(['a', 'b'])
    }),
  )

  it(
    'TX-04: copies of a batch and of a commit arrive during the next transaction -> they do not affect it',
    withTransactions({}, async ({ client }) => {
      const requests = new Requests()
      const copies: (() => Promise<unknown>)[] = []
      for (const name of ['produce', 'end-transaction'])
        requests.once(name, (send, body) => {
          copies.push(send)
          return loseRequest(send, body)
        })
      await client.transaction(sending('a'))
      await client.transaction(async (tx) => {
        await tx.send(refund('b'))
        for (const send of copies) await errorOf(send())
        expect(await valuesOf(client)).toEqual(['a'])
      })
      expect(await valuesOf(client)).toEqual(['a', 'b'])
    }),
  )

  it(
    'the coordinator is killed inside a transaction -> it commits',
    withTransactions({ brokers: 3, partitions: 3 }, async ({ client }, sim) => {
      await client.transaction(async (tx) => {
        await tx.send(refund('a'))
        sim.cluster.kill((await client.admin.describeTopic('__transaction_state')).partitions[0]!.leader!)
        await Promise.all([tx.send(refund('b', 1)), tx.send(refund('c', 2))])
      })
      expect(await valuesOf(client)).toEqual(['a', 'b', 'c'])
    }),
  )

  it(
    'TX-27: a topic is deleted between two sends -> the error names it, and no partition stays blocked',
    withTransactions({}, async ({ client, producer }) => {
      const running = client.transaction(async (tx) => {
        await Promise.all([tx.send(refund('x')), tx.send({ topic: 'orders', value: 'x' })])
        await client.admin.deleteTopic('orders')
        await tx.send({ topic: 'orders', value: 'x' })
      })
      expect(await errorOf(running)).toMatchObject({
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        message: expect.stringContaining('"orders"'),
      })
      await producer.send(refund('a'))
      expect(await valuesOf(client)).toEqual(['a'])
    }),
  )

  it(
    'the signal aborts in the queue or the callback -> ABORTED; during the commit -> unknown',
    withTransactions({}, async ({ client }, sim) => {
      const [early, late] = [new AbortController(), new AbortController()]
      const stuck = [1, 2].map(() =>
        errorOf(
          client.transaction((tx) => tx.send(refund('x')).then(never), { ...LEDGER, signal: early.signal }),
        ),
      )
      await sim.sleep(1_000)
      early.abort()
      expect(await Promise.all(stuck)).toMatchObject(Array(2).fill({ code: 'ABORTED', definite: true }))
      await client.transaction(sending('a'), LEDGER)
      new Requests().once('end-transaction', (send) => send().finally(() => late.abort()))
      expect((await errorOf(client.transaction(sending('b'), { signal: late.signal })))?.code).toBe(
        'TRANSACTION_OUTCOME_UNKNOWN',
      )
      expect(await valuesOf(client)).toEqual(['a', 'b'])
    }),
  )

  it(
    'the client closes -> waits for transactions until its timeout, aborts the rest, and refuses new ones',
    withTransactions({}, async (shop, sim) => {
      const client = sim.client()
      const running = [
        client.transaction((tx) => sim.sleep(1_000).then(() => tx.send(refund('a')))),
        client.transaction((tx) => tx.send(refund('x')).then(never), LEDGER),
        client.transaction(sending('queued'), LEDGER),
        client.close({ timeoutMs: 2_000 }),
        client.transaction(sending('new')),
      ]
      expect((await Promise.all(running.map(errorOf))).map((error) => error?.code)).toEqual([
        undefined,
        'CLOSED',
        'CLOSED',
        undefined,
        'CLOSED',
      ])
      expect(await valuesOf(shop.client)).toEqual(['a'])
    }),
  )
})

it(
  'session: a transaction -> its token covers the records only after the commit, and a follower serves them',
  withTransactions({ brokers: 3 }, async ({ client }) => {
    const session = client.session()
    const empty = session.token()
    await errorOf(
      session.transaction((tx) => tx.send(refund('x')).then(() => Promise.reject(new Error('no')))),
    )
    const receipt = await session.transaction((tx) =>
      textTopic(client, 'refunds')
        .send('a', { tx })
        .finally(() => expect(session.token()).toBe(empty)),
    )
    expect(session.token()).toBe(receipt.token)
    const { records } = await session.read({
      topic: 'refunds',
      partition: 0,
      from: 'beginning',
      readFrom: receipt.replicas[1]!.id,
    })
    expect(records.map(({ value }) => textOf(value))).toEqual(['a'])
  }),
)

it(
  'bad input -> an error with the remedy, and nothing is written',
  withTransactions({}, async ({ client, producer }) => {
    const cases: readonly [(client: Client) => Promise<unknown>, string, RegExp][] = [
      [(c) => c.transaction(undefined as never), 'INVALID_ARGUMENT', /must be a function/],
      [(c) => c.transaction(sending('x'), { transactionalId: '' }), 'INVALID_ARGUMENT', /1 to 512/],
      [
        (c) => c.transaction(sending('x'), { producer: { acks: 1 } as never }),
        'INVALID_ARGUMENT',
        /without acks/,
      ],
      [
        (c) => c.transaction(sending('x'), { timeoutMs: 7_200_000 }),
        'INVALID_TRANSACTION_TIMEOUT',
        /transaction.max.timeout.ms/,
      ],
      [
        (c) => c.transaction((tx) => producer.send(refund('x'), { tx } as never)),
        'INVALID_ARGUMENT',
        /tx.send/,
      ],
      [
        (c) => textTopic(c, 'refunds').send('x', { tx: {} as Transaction }),
        'INVALID_ARGUMENT',
        /client.transaction/,
      ],
    ]
    for (const [call, code, message] of cases)
      expect(await errorOf(call(client))).toMatchObject({ code, message: expect.stringMatching(message) })
    expect(await valuesOf(client, 'refunds', 'read_uncommitted')).toEqual([])
  }),
)
