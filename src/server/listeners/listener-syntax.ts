// The syntax of the settings that list a node's listeners, as in Kafka: their bind addresses, advertised addresses and security protocols.
// Each is a list of entries such as `INTERNAL://:7101`. `readEntries` validates what the user wrote, and returns it as canonical text.
// `parseEntries` later turns that text into values.
import { splitList } from '../../base/parsing.ts'
import { hostInUrl, isWildcardUrl, parseServerAddress, withoutBrackets } from '../../io/net/server-address.ts'
import { ADDRESS_MAX_CHARACTERS, LISTENER_NAME_MAX_CHARACTERS, LISTENERS_MAX } from '../../model/limits.ts'

const SECURITY_PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const
export type SecurityProtocol = (typeof SECURITY_PROTOCOLS)[number]

interface BindAddress {
  /** Without brackets; empty for `listener.host`. */
  readonly host: string
  readonly port: number
}

interface Problem {
  readonly problem: string
}

/** One kind of list entry: a listener name, a separator and a value. */
interface EntrySyntax<T> {
  readonly separator: RegExp
  /** The allowed form, for error messages. */
  readonly example: string
  /** Returns null if the value does not have the allowed form. */
  parse(value: string, separator: string): { readonly value: T } | Problem | null
  readonly format: (name: string, value: T) => string
}

const NAME_PATTERN = new RegExp(`^[A-Za-z][\\w-]{0,${LISTENER_NAME_MAX_CHARACTERS - 1}}$`)
const NAME_RULE = `a letter, then letters, digits, _ and -, at most ${LISTENER_NAME_MAX_CHARACTERS} in all`

/** A URL in place of an entry would otherwise pass as a listener named WS or HTTP. */
const URL_SCHEMES: ReadonlySet<string> = new Set(['WS', 'WSS', 'HTTP', 'HTTPS'])

/** The node serves these itself, so it could not tell them from a prefix that a proxy has kept. */
const RESERVED_PATH_PATTERN = /^\/(assets|healthz|readyz|metrics)(\/|$)/

export const BIND_ADDRESSES: EntrySyntax<BindAddress> = {
  separator: /:\/\//,
  example:
    'NAME://host:port with a port from 0 to 65535, such as INTERNAL://:7101 (an IPv6 address in brackets)',
  parse(text) {
    const [, host = '', port] = /^(\[[^\]]+\]|[^:/@?#[\]]*):(\d{1,5})$/.exec(text) ?? []
    if (port === undefined || Number(port) > 65_535 || (host !== '' && hostInUrl(host) === null)) return null
    return { value: { host: withoutBrackets(host).toLowerCase(), port: Number(port) } }
  },
  format: (name, { host, port }) => `${name}://${host === '' ? '' : hostInUrl(host)}:${port}`,
}

/** For the listeners of Vltava's own protocol, which runs over WebSocket. The value is a URL. */
export const ADVERTISED_URLS: EntrySyntax<string> = {
  separator: /=|:\/\//,
  example:
    'NAME://host:port with a host and a port from 1 to 65535, such as EXTERNAL://localhost:7101, or NAME=wss://example.com/broker-1',
  parse: (text, separator) => (separator !== '=' && text.includes('/') ? null : parseAdvertised(text)),
  format: (name, url) => (/^ws:\/\/[^/]+$/.test(url) ? name + url.slice('ws'.length) : `${name}=${url}`),
}

/** For the listeners of Kafka's protocol. The value is host:port as a ws:// URL. */
export const ADVERTISED_HOSTS: EntrySyntax<string> = {
  separator: /:\/\//,
  example:
    "NAME://host:port with a host and a port from 1 to 65535, such as EXTERNAL://localhost:9092 (Kafka's protocol has no paths)",
  parse: (text) => (text.includes('/') ? null : parseAdvertised(text)),
  format: ADVERTISED_URLS.format,
}

export const PROTOCOL_MAP: EntrySyntax<SecurityProtocol> = {
  separator: /:/,
  example: `NAME:PROTOCOL with one of ${SECURITY_PROTOCOLS.join(', ')}, such as EXTERNAL:SSL`,
  parse(text) {
    const value = securityProtocolNamed(text.toUpperCase())
    return value === null ? null : { value }
  },
  format: (name, protocol) => `${name}:${protocol}`,
}

export function securityProtocolNamed(name: string | null): SecurityProtocol | null {
  return SECURITY_PROTOCOLS.find((known) => known === name) ?? null
}

function parseAdvertised(text: string): { readonly value: string } | Problem | null {
  const url = parseServerAddress(text)
  if (url === null) return null
  if (isWildcardUrl(url))
    return { problem: 'has a wildcard address, which clients cannot connect to; give a name that they reach' }
  const problem = advertisedUrlProblem(url)
  return problem === null ? { value: url } : { problem }
}

/** The path of a canonical URL without its trailing slash; empty if it has none. */
export function pathPrefixOf(url: string): string {
  return url.replace(/^wss?:\/\/[^/]+/, '').replace(/\/$/, '')
}

/** Why a node cannot be served at this canonical URL; null if it can. */
export function advertisedUrlProblem(url: string): string | null {
  // One character stays free for the s of wss://.
  if (url.length >= ADDRESS_MAX_CHARACTERS) return `must have fewer than ${ADDRESS_MAX_CHARACTERS} characters`
  const path = pathPrefixOf(url)
  // Browsers and proxies rewrite other characters and dot segments, so the node would not recognize its own prefix.
  if (!/^(\/(?!\.\.?(\/|$))[\w.~-]+)*$/.test(path))
    return 'must have a path of letters, digits and - _ . ~ between single slashes, such as /broker-1'
  return RESERVED_PATH_PATTERN.test(path)
    ? 'has a path that the node serves itself; choose another, such as /broker-1'
    : null
}

/** As in Kafka, names are not case-sensitive. */
export function readListenerName(text: string): { readonly text: string } | Problem {
  const name = text.trim()
  return NAME_PATTERN.test(name)
    ? { text: name.toUpperCase() }
    : { problem: `${JSON.stringify(text)} is no listener name: ${NAME_RULE}` }
}

export function readEntries<T>(syntax: EntrySyntax<T>, text: string): { readonly text: string } | Problem {
  const entries = tryParseEntries(syntax, text)
  if ('problem' in entries) return entries
  if (entries.size === 0) return { problem: `has no entry; write ${syntax.example}` }
  return { text: [...entries].map(([name, value]) => syntax.format(name, value)).join(',') }
}

/** The values by listener name, in the given order. The text must already be validated. */
export function parseEntries<T>(syntax: EntrySyntax<T>, text: string | null): ReadonlyMap<string, T> {
  return tryParseEntries(syntax, text ?? '') as ReadonlyMap<string, T>
}

function tryParseEntries<T>(syntax: EntrySyntax<T>, text: string): ReadonlyMap<string, T> | Problem {
  const entries = new Map<string, T>()
  // Vltava's own protocol and Kafka's each have a list of listeners, and the security map may have the names of both.
  const entriesMax = (syntax as unknown) === PROTOCOL_MAP ? 2 * LISTENERS_MAX : LISTENERS_MAX
  for (const entry of splitList(text)) {
    // Do not repeat a password that was written into a URL.
    const shown = JSON.stringify(entry.replace(/\/\/[^/]*@/, '//...@').slice(0, 200))
    const malformed = { problem: `${shown} is not of the form ${syntax.example}` }
    const match = syntax.separator.exec(entry)
    if (match === null) return malformed
    const name = entry.slice(0, match.index).toUpperCase()
    if (URL_SCHEMES.has(name)) return malformed
    if (!NAME_PATTERN.test(name)) return { problem: `${shown} must begin with a listener name: ${NAME_RULE}` }
    const parsed = syntax.parse(entry.slice(match.index + match[0].length), match[0])
    if (parsed === null) return malformed
    if ('problem' in parsed) return { problem: `${shown} ${parsed.problem}` }
    if (entries.has(name)) return { problem: `names ${name} twice; give each listener its own name` }
    if (entries.size === entriesMax) return { problem: `must not have more than ${entriesMax} entries` }
    entries.set(name, parsed.value)
  }
  return entries
}
