// Cloudflare Workers tie sockets and timers to the request that created them. Another request cannot use the sockets, and would wait
// forever for the timers, so a client refuses its calls before it changes any state.
import { VltavaError } from '../../../model/errors.ts'

// A global of Workers alone.
declare const WebSocketPair: (new () => readonly [{ readonly readyState: number }]) | undefined

/**
 * Returns undefined outside Workers. The check belongs to the first request that calls it, and returns an error to any other.
 * It asks the runtime, which treats all requests of a Durable Object as one.
 */
export function createRequestCheck(): (() => VltavaError | null) | undefined {
  if (typeof WebSocketPair === 'undefined') return undefined
  let probe: { readonly readyState: number } | undefined
  return () => {
    try {
      probe ??= new WebSocketPair()[0]
      void probe.readyState
    } catch {
      // Without a probe, the caller is the top level of a module, which belongs to no request.
      if (probe !== undefined) return new VltavaError('CROSS_REQUEST_IO')
    }
    return null
  }
}
