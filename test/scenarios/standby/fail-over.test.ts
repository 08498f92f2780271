import { expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { Regions } from './regions.ts'

it.each([3, 1])(
  'standby beside %i nodes: they are lost -> it goes back to its point, and a running client writes on',
  async (ordinary) => {
    const regions = await Regions.start({ ordinary })
    const [orders, payments] = [await regions.topic('orders'), await regions.topic('payments')]
    const transfer = (value: string) =>
      regions.client.transaction(async (tx) => {
        await orders.send(value, { tx })
        await payments.send(value, { tx })
      })
    await regions.done(transfer('kept'))
    await regions.freezePoint()
    await regions.done(transfer('after the point'))
    await regions.untilCopied('orders')

    const report = await regions.failOver()
    expect(report.standby?.losses).toContainEqual({
      topic: 'orders',
      partition: 0,
      discardedOffsets: 2,
      unusedObjectsEnd: null,
    })
    await regions.done(orders.send('new'))
    expect(await regions.values('orders')).toEqual(['kept', 'new'])
    expect(await regions.values('payments')).toEqual(['kept'])
  },
)

it('a transaction is open at the point of the standby -> the recovery aborts it, and later records are readable', async () => {
  const regions = await Regions.start({ ordinary: 1 })
  const orders = await regions.topic('orders')
  const [hasWritten, mayCommit] = [deferred<void>(), deferred<void>()]
  const transaction = regions.client.transaction(
    async (tx) => {
      await orders.send('open at the point', { tx })
      hasWritten.resolve()
      await mayCommit.promise
    },
    { timeoutMs: 600_000 },
  )
  await regions.done(hasWritten.promise)
  await regions.done(orders.send('plain'))
  await regions.untilPoint()

  await regions.failOver()
  expect(regions.logOn(regions.standbyId, 'orders')!.transactions.openTransactions()).toEqual([])
  expect(await regions.values('orders')).toEqual(['plain'])
  mayCommit.resolve()
  await expect(regions.done(transaction)).rejects.toMatchObject({
    code: expect.stringMatching(/^TRANSACTION_(ABORTED|OUTCOME_UNKNOWN)$/),
  })
})
