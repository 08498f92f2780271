// The topics, and the changes of an account. Each change is one record with an id, so it is atomic and safe to repeat.
import { type Client, json } from 'vltava/client'
import type { z } from 'zod'
import { Entry, Order, type Payment, PRICES } from './entry.ts'

export async function openShop(client: Client) {
  // The key of both topics is the user.
  const accounts = client.topic('accounts', { value: json(Entry) })
  const shipments = client.topic('shipments', { value: json(Order) })
  await accounts.create({ partitions: 3, keyIndex: true, retention: 'forever', ifNotExists: true })
  await shipments.create({ partitions: 3, keyIndex: true, queue: true, retention: '30d', ifNotExists: true })

  /** `update` appends only if the account has not changed since it was read. Otherwise it calls `next` again. */
  const change = (user: string, id: string, next: (balance: number) => Entry) =>
    accounts.update(user, (latest) => next(latest?.balance ?? 0), { id, timeout: '10s' })

  return {
    accounts,
    shipments,

    credit: ({ id, user, cents }: z.infer<typeof Payment>) =>
      change(user, `payment:${id}`, (balance) => ({ type: 'paid', id, cents, balance: balance + cents })),

    // A refusal is stored too, so a repeated order gets the same response whatever the balance is by then.
    buy: (user: string, order: Order) =>
      change(user, `order:${order.id}`, (balance) =>
        balance < PRICES[order.item]
          ? { type: 'declined', ...order, balance }
          : { type: 'ordered', ...order, balance: balance - PRICES[order.item] },
      ),

    markShipped: (user: string, order: Order) =>
      change(user, `shipment:${order.id}`, (balance) => ({ type: 'shipped', ...order, balance })),
  }
}
