import { join } from 'node:path'
import { expect, it } from 'vitest'
import { TRANSACTIONS_TOPIC } from '../../src/model/topic-name.ts'
import { startVltava } from './support/clusters.ts'
import { startProgram } from './support/java.ts'
import { range, read, write } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

const CUSTOMERS = ['Anna', 'Boris', 'Clara', 'David', 'Eva', 'Filip']

it('Kafka Streams, exactly once: both coordinators and the application are killed mid-run -> each order counts once', async () => {
  const bed = new Testbed()
  const { client, kafkaBootstrap, crashBroker } = await startVltava(bed, {
    settings: { 'transaction.state.log.num.partitions': '1' },
  })
  const { admin } = client
  for (const name of ['orders', 'counts']) await admin.createTopic({ name, partitions: 3 })
  const start = () =>
    startProgram(bed, 'kafka', 'running-counts', [kafkaBootstrap, join(bed.directory, 'state')])

  let ordersEach = 0
  const placeOrders = () => {
    ordersEach++
    return write(
      client,
      'orders',
      CUSTOMERS.map((value) => ({ key: `${value}-${ordersEach}`, value })),
    )
  }
  const untilCounted = (each: number) =>
    bed.until(
      `each customer has ${each} counts`,
      async () => (await read(client, 'counts')).length >= each * CUSTOMERS.length,
    )
  /** Orders keep arriving, so that the fault hits an application with a transaction in progress. */
  const underLoad = async (fault: () => Promise<void>): Promise<void> => {
    const state = { isOver: false }
    const load = async (): Promise<void> => {
      while (!state.isOver) await placeOrders()
    }
    const faulted = untilCounted(ordersEach + 20)
      .then(fault)
      .finally(() => {
        state.isOver = true
      })
    await Promise.all([load(), faulted])
  }

  await placeOrders()
  const first = await start()
  await untilCounted(1)
  await underLoad(async () =>
    crashBroker((await admin.describeTopic(TRANSACTIONS_TOPIC)).partitions[0]!.leader!),
  )
  await underLoad(async () => crashBroker((await admin.groups.describe('running-counts')).coordinator))
  await underLoad(() => first.stop('SIGKILL'))
  await placeOrders()
  await start()

  await untilCounted(ordersEach)
  await bed.until(
    'all input is processed',
    async () => (await admin.groups.describe('running-counts')).lag === 0,
  )
  const counts = await read(client, 'counts')
  for (const customer of CUSTOMERS)
    expect(counts.filter(({ key }) => key === customer).map(({ value }) => Number(value))).toEqual(
      range(1, ordersEach + 1),
    )
})
