import { expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import {
  createJsonTopic,
  failOver,
  firstStandby,
  freezePoint,
  logOn,
  startRegions,
  untilCopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

it.each([3, 1])(
  'standby beside %i nodes: they are lost -> it goes back to its point, and a running client writes on',
  async (ordinary) => {
    const stage = await startRegions({ ordinary })
    const [orders, payments] = [
      await createJsonTopic(stage, 'orders'),
      await createJsonTopic(stage, 'payments'),
    ]
    const transfer = (value: string) =>
      stage.client.transaction(async (tx) => {
        await orders.send(value, { tx })
        await payments.send(value, { tx })
      })
    await stage.done(transfer('kept'))
    await freezePoint(stage)
    await stage.done(transfer('after the point'))
    await untilCopied(stage, 'orders')

    const report = await failOver(stage)
    expect(report.standby?.losses).toContainEqual({
      topic: 'orders',
      partition: 0,
      discardedOffsets: 2,
      unusedObjectsEnd: null,
    })
    await stage.done(orders.send('new'))
    expect(await valuesOf(stage, 'orders')).toEqual(['kept', 'new'])
    expect(await valuesOf(stage, 'payments')).toEqual(['kept'])
  },
)

it('a transaction is open at the point of the standby -> the recovery aborts it, and later records are readable', async () => {
  const stage = await startRegions({ ordinary: 1 })
  const orders = await createJsonTopic(stage, 'orders')
  const [hasWritten, mayCommit] = [deferred<void>(), deferred<void>()]
  const transaction = stage.client.transaction(
    async (tx) => {
      await orders.send('open at the point', { tx })
      hasWritten.resolve()
      await mayCommit.promise
    },
    { timeoutMs: 600_000 },
  )
  await stage.done(hasWritten.promise)
  await stage.done(orders.send('plain'))
  await untilPoint(stage)

  await failOver(stage)
  expect(logOn(stage, firstStandby(stage), 'orders')!.transactions.openTransactions()).toEqual([])
  expect(await valuesOf(stage, 'orders')).toEqual(['plain'])
  mayCommit.resolve()
  await expect(stage.done(transaction)).rejects.toMatchObject({
    code: expect.stringMatching(/^TRANSACTION_(ABORTED|OUTCOME_UNKNOWN)$/),
  })
})
