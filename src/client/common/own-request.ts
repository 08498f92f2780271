import type { ClientEnvironment } from './client-options.ts'

/**
 * Every call starts with this check, before it queues anything or waits for what an earlier call has started.
 * @throws VltavaError CROSS_REQUEST_IO
 */
export function requireOwnRequest({ environment }: { readonly environment: ClientEnvironment }): void {
  const error = environment.crossRequestError?.()
  if (error) throw error
}
