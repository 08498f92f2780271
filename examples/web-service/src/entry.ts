// The server, the worker and the page share these types.
import { z } from 'zod'

export const PRICES = { tea: 20, mug: 80 }

const Id = z.string().regex(/^[\w-]{1,64}$/)

export const Order = z.object({ id: Id, item: z.enum(['tea', 'mug']) })
export type Order = z.infer<typeof Order>

export const Payment = z.object({ id: Id, user: Id, cents: z.int().min(1).max(1_000_000) })

/** One record of a user's account. It holds the balance after it, so the latest record is all that a purchase must read. */
export const Entry = z.union([
  z.object({ type: z.literal('paid'), id: Id, cents: z.int(), balance: z.int().min(0) }),
  Order.extend({ type: z.enum(['ordered', 'declined', 'shipped']), balance: z.int().min(0) }),
])
export type Entry = z.infer<typeof Entry>
