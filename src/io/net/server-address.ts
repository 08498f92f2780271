// Parses and formats the addresses of nodes, and the web origins of the pages that connect to them.
import { VltavaError } from '../../model/errors.ts'

/** `host:port` or `scheme://host[:port][/path]`, where host is a name, an IPv4 address or an IPv6 address in brackets. */
const ADDRESS_PATTERN = /^(?:(wss?):\/\/)?(\[[0-9a-f:.]+\]|[^\s,/?#@:[\]]+)(?::(\d{1,5}))?(\/[^\s?#]*)?$/i

const DEFAULT_PORTS: ReadonlyMap<string, number> = new Map([
  ['ws', 80],
  ['wss', 443],
])

/**
 * Accepts `host:port` (implies `ws`), `ws://host[:port][/path]` and `wss://host[:port][/path]`; the default ports are 80 and 443.
 * @returns the URL with lower-case scheme and host, an explicit port and no bare `/` path; null if the address is invalid
 */
export function parseServerAddress(text: string): string | null {
  const match = ADDRESS_PATTERN.exec(text)
  if (match === null) return null
  const [, rawScheme, host, rawPort, path = ''] = match
  // Reject an address without a scheme if it lacks a port or has a path; either is probably a mistake.
  if (rawScheme === undefined && (rawPort === undefined || path !== '')) return null
  const scheme = rawScheme?.toLowerCase() ?? 'ws'
  const port = Number(rawPort ?? DEFAULT_PORTS.get(scheme))
  if (port < 1 || port > 65_535) return null
  const url = `${scheme}://${host!.toLowerCase()}:${port}${path === '/' ? '' : path}`
  // Reject hosts that match the pattern but are invalid, such as [1:2] or 300.1.1.1.
  return parseHostname(url) === null ? null : url
}

/** Puts brackets around an IPv6 address. Returns null if a URL cannot contain the host, as with a zone id (`fe80::1%eth0`). */
export function hostInUrl(host: string): string | null {
  const bare = withoutBrackets(host)
  const formatted = bare.includes(':') ? `[${bare}]` : bare
  return parseHostname(`ws://${formatted}:1`) === null ? null : formatted.toLowerCase()
}

/** Sockets take IPv6 addresses without brackets. */
export function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}

/** Whether the host is a wildcard such as 0.0.0.0, which is valid for listening but not for connecting from elsewhere. */
export function isWildcardUrl(url: string): boolean {
  // The URL parser normalizes addresses: 0 and 0x0 become 0.0.0.0.
  return WILDCARD_HOSTS.has(parseHostname(url) ?? '')
}

export function isWildcardHost(host: string): boolean {
  return isWildcardUrl(`ws://${hostInUrl(host)}`)
}

/** @param host without brackets, as in a `ServerUrl`. */
export function isLoopbackHost(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d+){1,3}$/.test(host)
}

const WILDCARD_HOSTS: ReadonlySet<string> = new Set(['0.0.0.0', '[::]', '[::ffff:0:0]'])

/** null for an invalid URL. Avoids URL.canParse, which older browsers lack. */
function parseHostname(url: string): string | null {
  try {
    return new URL(url).hostname
  } catch {
    return null
  }
}

export interface HostPort {
  /** A name or an address; an IPv6 address without its brackets. */
  readonly host: string
  readonly port: number
}

export interface ServerUrl extends HostPort {
  readonly isSecure: boolean
}

export function formatHostPort({ host, port }: HostPort): string {
  return `${host}:${port}`
}

/** @throws VltavaError INVALID_ARGUMENT unless the URL is ws:// or wss:// without a user or password, which would be logged */
export function parseServerUrl(url: string): ServerUrl {
  let parsed: URL
  try {
    parsed = new URL(url)
  } catch (error) {
    throw invalidAddressError(url, 'is not a URL', error)
  }
  const defaultPort = DEFAULT_PORTS.get(parsed.protocol.slice(0, -1))
  if (defaultPort === undefined) throw invalidAddressError(url, `begins with ${parsed.protocol}//`)
  if (parsed.username !== '' || parsed.password !== '')
    throw invalidAddressError(parsed.host, 'has a user or password')
  return {
    host: withoutBrackets(parsed.hostname),
    port: parsed.port === '' ? defaultPort : Number(parsed.port),
    isSecure: parsed.protocol === 'wss:',
  }
}

function invalidAddressError(url: string, problem: string, cause?: unknown): VltavaError {
  const detail = `The server address ${JSON.stringify(url)} ${problem}; use ws://host:port or wss://host:port.`
  return new VltavaError('INVALID_ARGUMENT', detail, { cause })
}

/** Browsers send this origin for pages from a file or a sandbox. */
const OPAQUE_ORIGIN = 'null'

/**
 * Normalizes a web origin to the form that browsers send: lower case, without default port or trailing `/`. The string `null`
 * stands for pages without an origin.
 * @returns null for a string that no browser sends, such as a bare host, a path, a wildcard or a WebSocket URL
 */
export function parseOrigin(text: string): string | null {
  if (text === OPAQUE_ORIGIN) return text
  if (!/^(?!wss?:)[a-z][a-z0-9+.-]*:\/\/[^\s,/?#@*]+\/?$/i.test(text)) return null
  let url: URL
  try {
    url = new URL(text)
  } catch {
    return null
  }
  // The URL standard gives apps and browser extensions an opaque origin, but browsers send scheme and host.
  return url.origin === OPAQUE_ORIGIN ? `${url.protocol}//${url.host}` : url.origin
}

/** The web origins under which a browser may load the console from a broker with this URL. */
export function consoleOriginsOf(brokerUrl: string): readonly string[] {
  if (!URL.canParse(brokerUrl)) return []
  const { protocol, hostname, port } = new URL(brokerUrl)
  // A port advertised as ws:// may serve TLS too. Never allow http for wss://: a man in the middle could forge that page.
  const [schemes, defaultPort] = protocol === 'wss:' ? [['https'], 443] : [['http', 'https'], 80]
  // Loopback names are interchangeable, and safe because they do not depend on DNS.
  const loopback = ['localhost', '127.0.0.1', '[::1]']
  const hosts = loopback.includes(hostname) ? loopback : [hostname]
  return schemes.flatMap((scheme) =>
    hosts.map((host) => new URL(`${scheme}://${host}:${port || defaultPort}`).origin),
  )
}
