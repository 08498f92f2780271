// In Cloudflare Workers, a connection belongs to the HTTP request that opened it, and no other request may use it. So a client cannot be
// shared between requests, for example in a global variable. This check turns that mistake into a clear error. On every other platform it
// does nothing.
import type { ClientEnvironment } from './client-options.ts'

/**
 * Checks that the caller runs in the Workers request that first used the client. Call it at the start of a method, before the method queues
 * anything or waits for work that an earlier call has started.
 * @throws VltavaError CROSS_REQUEST_IO
 */
export function requireOwnRequest({ environment }: { readonly environment: ClientEnvironment }): void {
  const error = environment.crossRequestError?.()
  if (error) throw error
}
