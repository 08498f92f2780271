// What a real shop replaces: its authentication, and the API of a carrier.
import type { IncomingMessage } from 'node:http'
import { setTimeout } from 'node:timers/promises'

/** HTTP Basic authentication, where everyone's password is "demo". Use your sessions, and check the signature of webhooks. */
export function authenticate({ headers }: IncomingMessage): string | undefined {
  return ['ada', 'bob', 'provider'].find((name) => headers.authorization === `Basic ${btoa(`${name}:demo`)}`)
}

/** A real carrier books one parcel for each idempotency key, however often it is called. */
export async function bookParcel(item: string, options: { idempotencyKey: string; signal: AbortSignal }) {
  console.log(`booking a parcel with a ${item} for ${options.idempotencyKey}`)
  await setTimeout(300, undefined, { signal: options.signal })
}
