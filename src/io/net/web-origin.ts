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
