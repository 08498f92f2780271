import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startVltava } from './support/clusters.ts'
import { startProgram } from './support/java.ts'
import { latestValues, range, write } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

const HOUR_MS = 3_600_000
const NAMES = { c0: 'Anna', c1: 'Boris', c2: 'Clara', c3: 'David' }

it('Kafka Streams: a broker crashes, then the state directory is lost -> joins and windows are complete', async () => {
  const bed = new Testbed()
  const { client, kafkaBootstrap, crashBroker } = await startVltava(bed)
  for (const name of ['customers', 'orders', 'counts', 'hourly-counts'])
    await client.admin.createTopic({ name, partitions: 3 })
  await write(
    client,
    'customers',
    Object.entries(NAMES).map(([key, value]) => ({ key, value })),
  )

  // Each customer places half of the orders in each of two past hours.
  const hours = [3, 2].map((ago) => (Math.floor(Date.now() / HOUR_MS) - ago) * HOUR_MS)
  const placeOrders = (from: number, to: number) =>
    write(
      client,
      'orders',
      range(from, to).map((n) => ({ key: `${n}`, value: `c${n % 4}`, timestampMs: hours[(n >> 2) % 2]! })),
    )
  const expectCounts = (each: number) =>
    bed.until(`each customer has ${each} orders`, async () => {
      const counts = Object.entries(NAMES).map(([id, name]) => [id, `${name} ${each}`])
      expect(await latestValues(client, 'counts')).toEqual(Object.fromEntries(counts))
      const hourly = Object.keys(NAMES).flatMap((id) => hours.map((hour) => [`${id}@${hour}`, `${each / 2}`]))
      expect(await latestValues(client, 'hourly-counts')).toEqual(Object.fromEntries(hourly))
    })
  const start = (state: string) =>
    startProgram(bed, 'kafka', 'order-counts', [kafkaBootstrap, join(bed.directory, state)])

  await placeOrders(0, 2_000)
  const first = await start('first-state')
  await expectCounts(500)
  await Promise.all([crashBroker(1), placeOrders(2_000, 4_000)])
  await expectCounts(1_000)

  // With the input deleted, only the changelogs know the earlier orders.
  await first.stop()
  for (const partition of range(0, 3))
    await client.admin.deleteRecords({ topic: 'orders', partition, before: 'end' })
  await start('second-state')
  await placeOrders(4_000, 6_000)
  await expectCounts(1_500)
})
