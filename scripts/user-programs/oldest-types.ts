// Uses each entry of the package. `scripts/try-package.mjs` checks it with the oldest supported compilers; nothing runs.
// A type that a compiler does not know becomes `any` under skipLibCheck, so the wrong calls matter as much as the right ones.
import { createClient } from 'vltava'
import { json, type Receipt } from 'vltava/client'
import { createReader } from 'vltava/client/reader'
import { openTable } from 'vltava/client/table'
import { createHandler } from 'vltava/http'
import { startBroker } from 'vltava/server'
import { startCluster } from 'vltava/testing'

const [bootstrap, value, order] = ['127.0.0.1:7101', json<{ cents: number }>(), { cents: 1 }]
const client = createClient({ bootstrap })
const orders = client.topic('orders', { value })
const optional: { key: string; delay?: string } = { key: 'ada' }

export const receipts: Receipt[] = [
  await orders.send(order, { key: 'ada' }),
  await client.transaction((tx) => orders.send(order, { tx })),
  await client.producer().send({ topic: 'orders', value: '' }, { signal: null }),
  ...(await orders.sendAll([{ value: order }], { signal: null })),
]
export const timerId: string = await orders.send(order, { delay: '10m' })
export const either: Receipt | string = await orders.send(order, optional)
// @ts-expect-error it may be a timer id
export const receipt: Receipt = await orders.send(order, optional)
// @ts-expect-error there is no such option
await orders.send(order, { kee: 'ada' })

await orders.update('ada', (last) => ({ cents: (last?.cents ?? 0) + 1 }))
orders.consume('billing', (record) => record.value.cents.toFixed())
orders.work('mail', (record) => record.value.cents.toFixed())
orders.work('copy', (record) => record.value, { results: orders })

const table = await openTable(createReader({ bootstrap }).topic('orders', { value }))
// @ts-expect-error it is a number
export const cents: string | undefined = table.get('ada')?.cents
const handler = createHandler({ client, topics: [orders], authorize: ({ key }) => key === 'ada' })
export const status: number = (await handler(new Request('http://localhost'))).status
await (await startBroker({ dataDir: 'data' })).stop()
await (await startCluster({ brokers: 1 })).stop()
