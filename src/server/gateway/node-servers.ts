// Creates Node's servers, with the timeouts and limits that a public listener needs: HTTP/1.1 without TLS, and also HTTP/2 with it.
import { createServer, type Server } from 'node:http'
import { createSecureServer, type Http2SecureServer } from 'node:http2'
import { secureContextOptions } from '../../io/net/node/tls-credentials.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'

export const TIMEOUTS = {
  handshakeTimeout: 10_000,
  headersTimeout: 10_000,
  requestTimeout: 60_000,
  connectionsCheckingInterval: 2_000,
  /** Longer than that of load balancers, which would otherwise send a request into a connection that is closing. */
  keepAliveTimeout: 65_000,
} as const

/** A browser has one connection for all its tabs, and Chromium opens no more streams than this on it. */
const STREAMS_PER_CONNECTION_MAX = 256

const HTTP2_LIMITS = {
  /** Beyond this size, Node resets the stream. It is above the limit for headers, so that most senders get a 431 instead. */
  settings: { maxConcurrentStreams: STREAMS_PER_CONNECTION_MAX, maxHeaderListSize: 64 * 1024 },
  /** Browsers send each cookie as a header of its own. */
  maxHeaderListPairs: 1_000,
  /**
   * In megabytes. Node refuses new streams while a connection has more unsent data. A stalled stream holds less than 200 kB, so even
   * if all others stall, the last stream is served.
   */
  maxSessionMemory: STREAMS_PER_CONNECTION_MAX / 4,
} as const

export type NodeServer = Server | Http2SecureServer

/** `credentials` is called for each connection, so that changed files apply. */
export function createNodeServer(credentials: (() => TlsCredentials) | undefined): NodeServer {
  if (credentials === undefined) return createServer(TIMEOUTS)
  let applied = credentials()
  const { handshakeTimeout, ...http1Timeouts } = TIMEOUTS
  const server = createSecureServer({
    ...HTTP2_LIMITS,
    ...secureContextOptions(applied),
    allowHTTP1: true,
    noDelay: true,
    handshakeTimeout,
  })
  // Node 20 ignores the options of HTTP/1.1 here, and lacks some of their defaults. All versions read these properties.
  Object.assign(server, http1Timeouts, { requireHostHeader: true })
  return server.prependListener('connection', () => {
    if (applied === credentials()) return
    applied = credentials()
    server.setSecureContext(secureContextOptions(applied))
  })
}
