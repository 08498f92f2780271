// Checks the HTTP request with which a client opens a WebSocket: its path, its subprotocol, and for a browser the page's origin.
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { TLSSocket } from 'node:tls'
import { isWildcardUrl, parseServerAddress, withoutBrackets } from '../server-address.ts'
import { type ListenOptions, SUBPROTOCOL } from '../transport.ts'

const ORIGIN_IN_ERROR_MAX_CHARACTERS = 300

export interface UpgradeRejection {
  readonly status: 400 | 403 | 404 | 503
  readonly problem: string
  readonly isAboutTls?: true
}

/** Returns null if the WebSocket upgrade is allowed. ws itself checks method, version and key. */
export function checkUpgrade(
  request: IncomingMessage,
  options: Pick<ListenOptions, 'allowedOrigins' | 'consoleOrigins' | 'tls'>,
): UpgradeRejection | null {
  if (requestPath(request) !== '/') {
    return { status: 404, problem: 'WebSockets are served at / and at the path of the advertised URL only' }
  }
  if (!offeredSubprotocols(request).includes(SUBPROTOCOL)) {
    return { status: 400, problem: `the WebSocket subprotocol must be ${SUBPROTOCOL}` }
  }
  const { host, origin } = request.headers
  // Node checks the Host header itself, except in upgrade requests.
  if (host === undefined) return { status: 400, problem: 'the Host header is missing' }
  if (origin === undefined) return null
  // On a TLS-only port, reject http:// console origins: such a page is forged, and could use the user's client certificate.
  const scheme = options.tls?.allowsPlain === false ? 'https:' : 'http'
  const allowedConsoleOrigins = options.consoleOrigins?.().filter((url) => url.startsWith(scheme)) ?? []
  const allowedOrigins = [...(options.allowedOrigins ?? []), ...allowedConsoleOrigins]
  if (!isAllowedOrigin({ origin, host, allowedOrigins })) {
    return {
      status: 403,
      problem: `pages of ${origin.slice(0, ORIGIN_IN_ERROR_MAX_CHARACTERS)} may not connect; add this origin to the setting allowed.origins`,
    }
  }
  return null
}

export function requestPath(request: IncomingMessage): string {
  const url = request.url ?? '/'
  const query = url.indexOf('?')
  return query === -1 ? url : url.slice(0, query)
}

/** Removes a proxy's prefix from the request's URL. Returns the prefix if it was the whole path, without a trailing slash. */
export function stripPathPrefix(request: IncomingMessage, prefixes: readonly string[] = []): string | null {
  if (prefixes.length === 0) return null
  const path = requestPath(request)
  const prefix = prefixes.find((known) => path === known || path.startsWith(`${known}/`)) ?? ''
  // A proxy that replaces /broker-1 with / turns /broker-1/ into //.
  request.url = (request.url ?? '/').slice(prefix.length).replace(/^\/*/, '/')
  return path === prefix ? prefix : null
}

/**
 * The URL that a client connected to, from its Host header and, behind a TLS proxy, X-Forwarded-Proto. With port mapping, the
 * port differs from the listener's. The URL affects only the responses to this client.
 * @returns null if the header is invalid or a wildcard address
 */
export function dialedUrlFromHeaders({ headers, socket }: IncomingMessage): string | null {
  const { host = '' } = headers
  const isSecure =
    socket instanceof TLSSocket || /^(https|wss)$/i.test(String(headers['x-forwarded-proto'] ?? ''))
  const url = host.includes('/') ? null : parseServerAddress(`${isSecure ? 'wss' : 'ws'}://${host}`)
  return url === null || isWildcardUrl(url) ? null : url
}

export function offeredSubprotocols(request: IncomingMessage): readonly string[] {
  const offered = request.headers['sec-websocket-protocol'] ?? ''
  return offered.split(',').map((name) => name.trim())
}

/**
 * Browsers let any page open a WebSocket to any server and only report the page's origin (SEC-05). Same-origin pages are allowed
 * if the host is an IP address or localhost. Other host names must be listed, because of DNS rebinding.
 */
function isAllowedOrigin(check: {
  readonly origin: string
  readonly host: string
  readonly allowedOrigins: readonly string[]
}): boolean {
  const { origin, host, allowedOrigins } = check
  if (allowedOrigins.includes(origin)) return true
  if (!URL.canParse(origin)) return false
  const page = new URL(origin)
  const hostname = withoutBrackets(page.hostname)
  return page.host === host && (hostname === 'localhost' || isIP(hostname) !== 0)
}
