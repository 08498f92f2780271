// `records({ follow: false })` beside open transactions: it is complete, or it fails.

import { expect, it } from 'vitest'
import type { Client, RecordsOptions } from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { holdTransaction } from '../admin/held-transaction.ts'
import { refund, type Shop, textTopic, valuesOf, withTransactions } from '../shop.ts'

/** Partition 1 gets `old`, `open` in a transaction, and `new`. */
async function openTransaction({ sim, client, producer }: Shop) {
  await producer.send(refund('old', 1))
  const commit = await holdTransaction(client, 'held', [refund('open', 1)])
  await producer.send(refund('new', 1))
  const topic = textTopic(sim.client(), 'refunds')
  const read = async (options: RecordsOptions = {}): Promise<string> =>
    (await toArray(topic.records({ follow: false, ...options }))).map(({ value }) => value).join(' ')
  return { commit, topic, read }
}

const NAMED = expect.stringMatching(/refunds\/1 is blocked by transaction "held", open for \d+ s at offset 1/)

it.each<[string, RecordsOptions, unknown]>([
  ['commits', {}, 'old open new'],
  ['commits', { from: { last: 1 } }, 'new'],
  ['commits', { from: { 1: 2 } }, 'new'],
  ['commits', { transactionWaitMs: 0 }, NAMED],
  ['aborts', {}, 'old new'],
  ['stays open', {}, NAMED],
  ['stays open', { failIfIncomplete: true }, NAMED],
  ['stays open', { from: { 1: 2 } }, NAMED],
  ['stays open', { partitions: [0] }, ''],
  ['stays open', { consumer: { isolation: 'read_uncommitted' } }, 'old open new'],
])('a snapshot: a transaction %s, with %j -> %j', (outcome, options, expected) =>
  withTransactions({ partitions: 2 }, async (shop) => {
    const { commit, read } = await openTransaction(shop)
    const reading = read(options).catch(({ message }) => message)
    await shop.sim.sleep(2_000)
    if (outcome === 'commits') await commit()
    if (outcome === 'aborts') await shop.client.admin.transactions.abort('held')
    expect(await reading).toEqual(expected)
    await commit()
  })(),
)

it(
  'a snapshot: a transaction that begins during the wait -> is not waited for',
  withTransactions({ partitions: 2 }, async (shop) => {
    const { commit, read } = await openTransaction(shop)
    const reading = read()
    await shop.sim.sleep(1_000)
    const commitLater = await holdTransaction(shop.sim.client(), 'later', [refund('a', 0), refund('b', 1)])
    await commit()
    expect(await reading).toBe('old open new')
    await commitLater()
  }),
)

it(
  'a snapshot: a timeout, an abort or a close during the wait -> no record',
  withTransactions({ partitions: 2 }, async (shop) => {
    const { commit, topic, read } = await openTransaction(shop)
    const abort = new AbortController()
    const stream = topic.records({ follow: false })
    const outcomes = Promise.all([errorOf(read()), errorOf(read({ signal: abort.signal })), toArray(stream)])
    await shop.sim.sleep(1_000)
    abort.abort()
    await stream.close()
    expect(await outcomes).toMatchObject([
      { code: 'TRANSACTION_STILL_OPEN', retriable: true, message: NAMED },
      { code: 'ABORTED' },
      [],
    ])
    await commit()
  }),
)

it.each<[string, (client: Client) => Promise<string[]>]>([
  ['records', (client) => valuesOf(client)],
  ['records in a nested transaction', (client) => client.transaction(() => valuesOf(client))],
  [
    'table',
    async (client) => {
      await using table = await textTopic(client, 'refunds').table()
      return [...table.values()]
    },
  ],
])('%s: inside transactions that block each other -> they commit', (_name, read) =>
  withTransactions({ partitions: 2 }, async ({ sim, client, producer }) => {
    await producer.send({ ...refund('old'), key: 'a' })
    const reads: string[][] = []
    let sentCount = 0
    const transact = (partition: number): Promise<void> =>
      client.transaction(
        async (tx) => {
          await tx.send(refund('open', partition))
          sentCount++
          await sim.until(() => sentCount === 2)
          reads.push(await read(client))
          await sim.until(() => reads.length === 2)
        },
        { timeoutMs: 4_000 },
      )
    await Promise.all([0, 1].map(transact))
    expect(reads).toEqual([['old'], ['old']])
  })(),
)

it(
  'a snapshot: another task of the same client has a transaction -> is waited for, also inside a transaction',
  withTransactions({ partitions: 2 }, async (shop) => {
    const { client, sim } = shop
    const { commit } = await openTransaction(shop)
    const inside = client.transaction(async (tx) => {
      await tx.send({ topic: 'orders', value: 'elsewhere' })
      return await valuesOf(client)
    })
    const reads = Promise.all([valuesOf(client), inside])
    await sim.sleep(2_000)
    await commit()
    expect(await reads).toEqual(Array(2).fill(['old', 'open', 'new']))
  }),
)

it(
  'a snapshot: an exactlyOnce handler reads its output topic -> the worker does not block it',
  withTransactions({ partitions: 1 }, async ({ sim, client }) => {
    const [orders, refunds] = [textTopic(client, 'orders'), textTopic(client, 'refunds')]
    await orders.sendAll(['a', 'b', 'c'].map((value) => ({ value })))
    const worker = orders.consume(
      'billing',
      async ({ value, tx }) => {
        await refunds.send(value, { tx })
        await toArray(refunds.records({ follow: false }))
      },
      { from: 'beginning', exactlyOnce: true },
    )
    await Promise.race([worker.done, sim.sleep(10_000)])
    expect(await valuesOf(client)).toEqual(['a', 'b', 'c'])
  }),
)
