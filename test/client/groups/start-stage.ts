import type { Stage } from './stage.ts'

export async function recreateOrders({ client }: Stage, partitions: number): Promise<void> {
  await client.admin.deleteTopic('orders')
  await client.admin.createTopic({ name: 'orders', partitions })
  const producer = client.producer()
  await client.admin.describeTopic('orders')
  for (let i = 0; i < 2 * partitions; i++)
    await producer.send({ topic: 'orders', partition: i % partitions, value: 'v' })
}
