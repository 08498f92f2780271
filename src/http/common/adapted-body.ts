// Detects a request body that has reached the handler incomplete. In a Node framework, an adapter turns Node's request into a web
// `Request`. It can end the body without an error although a middleware has already consumed some of its bytes, or an HTTP/2 sender has
// reset the stream. The handler would then store a part as the whole. Without a Content-Length, only the indirect signs in this file reveal
// that.

interface NodeRequest {
  readonly aborted: boolean
  readonly readableDidRead: boolean
  listenerCount(event: string): number
}

type AdaptedRequest = Request & Record<symbol, unknown> & { runtime?: { node?: { req: unknown } } }

/**
 * The abort signal of a POST or PUT that has neither a length nor a transfer coding, as HTTP/2 allows; otherwise null. Deno aborts the
 * signal only if it was accessed before the body was read.
 */
export function resetSignalOf(request: Request): AbortSignal | null {
  const { method, headers } = request
  const isFramed = headers.has('content-length') || headers.has('transfer-encoding')
  return isFramed || (method !== 'POST' && method !== 'PUT') ? null : request.signal
}

/** Call this before the body is read. Then call the returned function with the body, to learn what has cut it short, if anything. */
export function watchBody(request: Request): (body: Uint8Array) => 'consumed' | 'reset' | null {
  const { headers } = request
  const node = nodeRequestOf(request as AdaptedRequest)
  const hadData = node?.readableDidRead
  return (body) => {
    const signal = resetSignalOf(request)
    if (signal !== null && (signal.aborted || node?.aborted)) return 'reset'
    // One listener is the adapter's, which may have begun to read for request.clone().
    if (hadData && node!.listenerCount('data') > 1) return 'consumed'
    // A parser reads only a body that has a type.
    const mayBeParsed = hadData ?? (headers.has('transfer-encoding') && headers.has('content-type'))
    return body.length === 0 && mayBeParsed ? 'consumed' : null
  }
}

/** srvx keeps Node's own request in `runtime`, Hono's adapter under a symbol, and whatwg-node in the body. */
function nodeRequestOf(request: AdaptedRequest): NodeRequest | undefined {
  const isNodeRequest = (value: unknown): value is NodeRequest =>
    typeof value === 'object' && value !== null && 'readableDidRead' in value && 'aborted' in value
  const symbols = Object.getOwnPropertySymbols(request)
  const own = [request.runtime?.node?.req, ...symbols.map((symbol) => request[symbol])].find(isNodeRequest)
  return own ?? [(request.body as { readable?: unknown } | null)?.readable].find(isNodeRequest)
}
