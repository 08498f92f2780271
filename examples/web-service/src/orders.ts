// The server and the worker share this definition, so they agree on the type of an order.
import { type Client, json } from 'vltava/client'
import { z } from 'zod'

export const Order = z.object({ id: z.string().min(1), customer: z.string().min(1), cents: z.int() })
export type Order = z.infer<typeof Order>

export async function openOrders(client: Client) {
  const orders = client.topic('orders', { value: json(Order) })
  await orders.create({ partitions: 6, retention: '7d', ifNotExists: true })
  return orders
}
