// Protects the users of browsers (HTTP-11). A page of another origin may call the handler only if that origin is listed. And every response
// has headers that keep a browser from running stored content, such as a record that holds HTML.
import { showValue } from '../../client/common/options.ts'
import { HttpError, type Reply, type ReplyHeaders } from './reply.ts'

export interface OriginPolicy {
  readonly allowedOrigins: readonly string[]
  /**
   * Whether pages of the server's own origin may call it. False for a server without pages of its own, because a page can then have that
   * origin only through DNS rebinding.
   */
  readonly trustsOwnOrigin: boolean
}

/** The producer and stream headers belong to the protocol of the HTTP streams. CORS must list them, so that pages can use them. */
const PRODUCER_HEADERS = 'producer-id, producer-epoch, producer-seq'
const STREAM_HEADERS = 'stream-ttl, stream-expires-at, stream-closed'
const REQUEST_HEADERS = `authorization, content-type, idempotency-key, if-match, if-none-match, last-event-id, stream-seq, ${STREAM_HEADERS}, ${PRODUCER_HEADERS}`
const RESPONSE_HEADERS = `etag, location, retry-after, stream-next-offset, stream-cursor, stream-up-to-date, stream-sse-data-encoding, ${STREAM_HEADERS}, ${PRODUCER_HEADERS}, producer-expected-seq, producer-received-seq`

/** Whether the text is an origin as a browser sends it. */
export function isOrigin(text: unknown): boolean {
  return typeof text === 'string' && /^[a-z][a-z\d+.-]*:\/\/[a-z\d.:[\]_-]+$/.test(text)
}

/**
 * Refuses a browser's request from a page whose origin is not allowed. CORS alone would only hide the response: a form needs no preflight,
 * and its POST carries the user's cookies.
 */
export function requireAllowedOrigin({ headers, method }: Request, url: URL, policy: OriginPolicy): void {
  const origin = headers.get('origin')
  const site = headers.get('sec-fetch-site')
  if (origin === null) {
    // Without both headers, the caller is no browser. Following a link to a stream is harmless.
    if (site === null || method === 'GET' || method === 'HEAD') return
  } else if (policy.allowedOrigins.includes(origin)) return
  const host = origin?.split('://')[1]
  // Browsers send Sec-Fetch-Site only to secure origins. Behind a proxy, only the Host header may have the public name.
  const isOwn = site === null ? host === url.host || host === headers.get('host') : site === 'same-origin'
  if (isOwn && policy.trustsOwnOrigin) return
  const message = `Pages of the origin ${showValue(origin)} may not call this server. Add it to the allowed origins.`
  throw new HttpError('ORIGIN_NOT_ALLOWED', message)
}

/** The response to a CORS preflight. It allows nothing by itself, because `addBrowserHeaders` names the origin only if that is listed. */
export function preflightReply(): Reply {
  const headers = {
    'access-control-allow-methods': 'GET, HEAD, POST, PUT, DELETE',
    'access-control-allow-headers': REQUEST_HEADERS,
    'access-control-max-age': '600',
  }
  return { status: 204, headers, body: null }
}

export function addBrowserHeaders(
  headers: ReplyHeaders,
  request: Request,
  { allowedOrigins }: OriginPolicy,
): void {
  headers['cache-control'] ??= 'private, no-store'
  headers['x-content-type-options'] = 'nosniff'
  headers['content-security-policy'] = "sandbox; default-src 'none'"
  headers['cross-origin-resource-policy'] = 'same-origin'
  if (allowedOrigins.length === 0) return
  const isPreflight = request.method === 'OPTIONS'
  headers['vary'] = isPreflight ? 'origin, access-control-request-headers' : 'origin'
  const origin = request.headers.get('origin')
  if (origin === null || !allowedOrigins.includes(origin)) return
  headers['access-control-allow-origin'] = origin
  headers['access-control-allow-credentials'] = 'true'
  headers['access-control-expose-headers'] = RESPONSE_HEADERS
  // A listed origin may send any header. For a request with credentials, browsers do not take "*" as a wildcard.
  const asked = isPreflight ? request.headers.get('access-control-request-headers') : null
  if (asked) headers['access-control-allow-headers'] = `${REQUEST_HEADERS}, ${asked}`
}
