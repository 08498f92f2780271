import { expect, it } from 'vitest'
import { holdTransaction, withLostMarkers } from '../client/admin/held-transaction.ts'
import { consoleUrl } from './chromium.ts'
import { describeInChromium, expectSoon } from './harness.ts'
import { button, column, follow, overflowOf, PHONE, rows, shows, start, submit } from './steps.ts'

describeInChromium('console: transactions', (open) => {
  it('an open transaction with an odd id, and a hanging one -> both fit a phone, and can be aborted', async () => {
    const { cluster, client, admin } = await start({
      settings: { 'transaction.state.log.num.partitions': 1 },
    })
    await admin.createTopic({ name: 'orders' })
    const records = [{ topic: 'orders', value: 'v' }]
    const id = `<b>a/b?%#\u202e${'x'.repeat(400)}`
    const shown = id.replace('\u202e', '\\u202e')
    await withLostMarkers(cluster.server(1).broker!, await holdTransaction(client, 'lost', records))
    const commit = await holdTransaction(client, id, records)
    const page = await open(consoleUrl(cluster), PHONE)
    await follow(page, 'Transactions')
    await expectSoon(() => column(page, 'Open transactions', 0)).toEqual([shown])
    await expectSoon(() => column(page, 'Hanging transactions', 0)).toEqual(['orders/0'])
    expect(await overflowOf(page)).toBe(0)
    await button(page, 'Abort orders/0@0').click()
    await submit(page, 'Type orders to confirm', 'orders')
    await expectSoon(() => rows(page, 'Hanging transactions')).toEqual([])

    await follow(page, shown)
    await expectSoon(() => rows(page, 'Partitions')).toEqual([['orders', '0']])
    expect(await overflowOf(page)).toBe(0)
    await button(page, 'Abort…').click()
    await button(page, 'Abort').click()
    await shows(page, 'complete-abort')
    expect([await commit(), await button(page, 'Abort…').count()]).toEqual(['TRANSACTION_ABORTED', 0])
    await follow(page, 'Topics')
    await expectSoon(() => column(page, 'Topics', 0)).toEqual(['orders'])
  })
})
