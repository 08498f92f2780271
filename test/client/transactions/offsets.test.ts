import { expect, it } from 'vitest'
import { errorOf } from '../../support/promises.ts'
import { loseRequest, loseResponse, Requests } from '../requests.ts'
import { ORDERS_0, refund, valuesOf, withTransactions, work } from '../shop.ts'

it.each([
  ['commits', ['orders/0@2']],
  ['aborts', ['orders/0@0', 'orders/0@1', 'orders/0@2']],
])(
  'a plain member joins while a transaction has offsets, which then %s -> it waits, and starts by the outcome',
  (outcome, expected) =>
    withTransactions({}, async (shop, sim) => {
      await shop.fill(3)
      let done: readonly string[] = []
      await errorOf(
        shop.client.transaction(async (tx) => {
          await Promise.all([3, 2].map((offset) => tx.commitOffsets('billing', [{ ...ORDERS_0, offset }])))
          done = work(shop.member()).done
          await sim.sleep(5_000)
          if (outcome === 'aborts') throw new Error('no')
        }),
      )
      await sim.until(() => shop.committed['orders/0'] === 3)
      expect(done).toEqual(expected)
    })(),
)

it.each([
  ['commit', loseRequest],
  ['response', loseResponse],
])('a loop over batches, each %s of one transaction is lost -> every output once', (_, lose) =>
  withTransactions({}, async (shop, sim) => {
    const client = sim.client({ requestTimeoutMs: 1_000 })
    const consumer = shop.member({ autoCommit: false })
    const { interceptors } = new Requests()
    const codes: unknown[] = []
    for (let i = 0; i < 2; i++) await shop.fill(2)
    interceptors.set('end-transaction', lose)
    for await (const batch of consumer.batches()) {
      const error = await errorOf(
        client.transaction(
          (tx) => [consumer.commit({ tx }), [...batch].map(({ offset }) => tx.send(refund(String(offset))))],
          { timeoutMs: 3_000 },
        ),
      )
      codes.push(error?.code)
      interceptors.clear()
      if (batch.nextOffset === 4) break
    }
    expect(codes[0]).toBe('TRANSACTION_OUTCOME_UNKNOWN')
    expect([await valuesOf(client), shop.committed]).toEqual(['0123'.split(''), { 'orders/0': 4 }])
  })(),
)

it(
  'a seek backwards, then commit({ tx }) -> the transaction rewinds the group',
  withTransactions({}, async (shop) => {
    await shop.fill(3)
    const consumer = shop.member({ autoCommit: false })
    for await (const { offset } of consumer) {
      if (offset === 2) consumer.seek(ORDERS_0, 1)
      await shop.client.transaction((tx) => consumer.commit({ tx }))
      if (offset === 2) break
    }
    await consumer.close()
    expect(await shop.resumesAt()).toEqual([1])
  }),
)

it(
  'the consumer gives up its partition before the commit -> the output is aborted',
  withTransactions({}, async (shop) => {
    await shop.fill(1)
    const consumer = shop.member({ autoCommit: false })
    await consumer.batches().next()
    const running = shop.client.transaction(async (tx) => {
      await Promise.all([tx.send(refund('x')), consumer.commit({ tx })])
      await consumer.close()
    })
    expect(await errorOf(running)).toMatchObject({ code: 'STALE_MEMBER_EPOCH', definite: true })
    expect([await valuesOf(shop.client), await shop.resumesAt()]).toEqual([[], [0]])
  }),
)

it(
  'a commit that could pass uncommitted output -> refused',
  withTransactions({}, async (shop) => {
    await shop.fill(1)
    const consumer = shop.member({ autoCommit: false })
    const refusal = async (member = consumer) =>
      (await errorOf(shop.client.transaction((tx) => member.commit({ tx }))))?.message
    expect(await refusal(shop.member())).toMatch(/autoCommit: false/)
    expect(await refusal()).toMatch(/body of a loop/)
    expect((await errorOf(consumer.run(() => {}, { exactlyOnce: true } as never)))?.message).toMatch(
      /no option "exactlyOnce"/,
    )
    await consumer.batches().next()
    expect((await Promise.all([consumer.commit(), refusal()]))[1]).toMatch(/still in flight/)
    await shop.client.transaction(async (tx) => {
      await consumer.commit({ tx })
      expect((await errorOf(consumer.commit()))?.message).toMatch(/open transaction/)
      expect(await refusal()).toMatch(/open transaction/)
    })
  }),
)

it(
  'TX-27: the input topic is deleted before its offsets are sent -> the transaction aborts without a retry',
  withTransactions({}, async (shop) => {
    const requests = new Requests()
    requests.once('commit-positions', (send) => shop.client.admin.deleteTopic('orders').then(send))
    const running = shop.client.transaction((tx) => [
      tx.send(refund('x')),
      tx.commitOffsets('billing', [{ ...ORDERS_0, offset: 0 }]),
    ])
    expect(await errorOf(running)).toMatchObject({ code: 'UNKNOWN_TOPIC_ID', definite: true })
    expect(requests.names.filter((name) => name === 'commit-positions')).toHaveLength(1)
    expect(await valuesOf(shop.client)).toEqual([])
  }),
)
