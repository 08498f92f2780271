// Stands in for a payment provider.
import { setTimeout } from 'node:timers/promises'
import type { Order } from './orders.ts'

/** A real provider stores idempotency keys durably. This one keeps the latest in memory. */
const KEYS_MAX = 10_000
const chargedKeys = new Set<string>()
let flakyCalls = 0

export async function charge(order: Order, options: { idempotencyKey: string; signal: AbortSignal }) {
  await setTimeout(20, undefined, { signal: options.signal })
  if (order.customer === 'flaky' && flakyCalls++ % 2 === 0) throw new Error('the provider timed out')
  if (chargedKeys.has(options.idempotencyKey)) return
  chargedKeys.add(options.idempotencyKey)
  if (chargedKeys.size > KEYS_MAX) chargedKeys.delete(chargedKeys.values().next().value!)
  console.log(`charged ${order.customer} ${order.cents} cents for ${order.id}`)
}
