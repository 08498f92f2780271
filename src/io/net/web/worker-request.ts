// In Cloudflare Workers, sockets and timers belong to the incoming request that created them. If an application keeps a client in a global
// variable, a later request cannot use the client's sockets, and would wait forever for its timers. The check in this file detects a call
// from such a later request, so that the client can refuse it with CROSS_REQUEST_IO before it changes any state.
import { VltavaError } from '../../../model/errors.ts'

// Only Cloudflare Workers have this global.
declare const WebSocketPair: (new () => readonly [{ readonly readyState: number }]) | undefined

/**
 * Creates the check for one client; undefined outside Workers. The first call of the check creates a WebSocket as a probe, which belongs to
 * the calling request. The runtime throws if another request touches the probe, and the check then returns an error. The runtime treats all
 * requests of a Durable Object as one, so they all pass.
 */
export function createRequestCheck(): (() => VltavaError | null) | undefined {
  if (typeof WebSocketPair === 'undefined') return undefined
  let probe: { readonly readyState: number } | undefined
  return () => {
    try {
      probe ??= new WebSocketPair()[0]
      void probe.readyState
    } catch {
      // If even the probe could not be created, the caller is the top level of a module, which belongs to no request.
      if (probe !== undefined) return new VltavaError('CROSS_REQUEST_IO')
    }
    return null
  }
}
