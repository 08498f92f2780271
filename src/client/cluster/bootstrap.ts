// What an entry point passes to a client or a reader, and how its bootstrap addresses decide about TLS.
import { splitList } from '../../base/parsing.ts'
import { VERSION } from '../../base/version.ts'
import { parseServerAddress } from '../../io/net/server-address.ts'
import { type Transport, toSecureUrl } from '../../io/net/transport.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { showValue } from '../common/options.ts'

export const CLIENT_SOFTWARE = `vltava-client/${VERSION}`

export interface ClientInit {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  readonly bootstrap: string | readonly string[]
  /** Whether to force TLS on every connection. Default: true if a bootstrap address uses TLS. */
  readonly requiresTls?: boolean | undefined
}

/** Parses the bootstrap addresses, and forces TLS on them and on the transport if it is required. */
export function resolveBootstrap(init: ClientInit): {
  readonly environment: ClientEnvironment
  readonly bootstrapUrls: readonly string[]
} {
  const givenUrls = parseBootstrap(init.bootstrap)
  // One address with TLS is enough, so that a scheme that is forgotten in a list cannot cause a connection in plaintext.
  const requiresTls = init.requiresTls ?? givenUrls.some((url) => url === toSecureUrl(url))
  const environment = requiresTls
    ? { ...init.environment, transport: withRequiredTls(init.environment.transport) }
    : init.environment
  return { environment, bootstrapUrls: requiresTls ? givenUrls.map(toSecureUrl) : givenUrls }
}

/**
 * Dials every address with TLS. A broker gives `wss://` addresses to a client that has reached it with TLS, so a `ws://` address means that
 * a proxy has terminated TLS. The port may still serve both. Until one such port has, a failure counts as a TLS failure whatever its reason,
 * which a browser does not tell.
 */
function withRequiredTls(transport: Transport): Transport {
  let servesBoth = false
  return {
    connect: async (url, options) => {
      const secureUrl = toSecureUrl(url)
      try {
        const channel = await transport.connect(secureUrl, options)
        servesBoth ||= secureUrl !== url
        return channel
      } catch (thrown) {
        if (secureUrl === url || servesBoth || options.signal?.aborted) throw thrown
        const detail = `A broker advertises ${url}, but this client requires TLS. Advertise a wss:// address, or pass tls: false to allow plaintext. ${toVltavaError(thrown).message}`
        const cause = new VltavaError('TLS_FAILED', detail, { cause: thrown })
        throw new VltavaError('CONNECTION_FAILED', detail, { cause })
      }
    },
  }
}

const BOOTSTRAP_ADDRESSES_MAX = 100

/**
 * Parses bootstrap addresses (see `parseServerAddress`), given as an array or separated by commas or spaces.
 * @returns normalized URLs without duplicates, in the given order
 * @throws VltavaError INVALID_ARGUMENT that lists every invalid entry
 */
export function parseBootstrap(bootstrap: string | readonly string[]): readonly string[] {
  const input: unknown = bootstrap
  const parts: readonly unknown[] = Array.isArray(input) ? input : [input]
  const urls = new Set<string>()
  const invalid: string[] = []
  for (const part of parts) {
    if (typeof part !== 'string') {
      invalid.push(showValue(part))
      continue
    }
    if (part.trim() === '') invalid.push('""')
    for (const entry of splitList(part)) {
      const url = parseServerAddress(entry)
      if (url === null) invalid.push(JSON.stringify(entry))
      else urls.add(url)
    }
  }
  if (invalid.length > 0 || urls.size === 0) {
    const which = invalid.length > 0 ? invalid.join(', ') : 'an empty list'
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `bootstrap: ${which} is not allowed; give addresses such as "localhost:7101", "[::1]:7101", "ws://host:7101" or ` +
        '"wss://host:7101", as a list or separated by commas.',
    )
  }
  if (urls.size > BOOTSTRAP_ADDRESSES_MAX) {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `bootstrap: ${urls.size} addresses were given, ${BOOTSTRAP_ADDRESSES_MAX} are allowed.`,
    )
  }
  return [...urls]
}
