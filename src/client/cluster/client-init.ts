// What an entry point passes to a client or a reader.
import { VERSION } from '../../base/version.ts'
import { toSecureUrl } from '../../io/net/tls-transport.ts'
import type { Transport } from '../../io/net/transport.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { parseBootstrap } from './bootstrap.ts'
import type { ClientContext } from './client-context.ts'

export const CLIENT_SOFTWARE = `vltava-client/${VERSION}`

export interface ClientInit extends Pick<ClientContext, 'environment' | 'settings'> {
  readonly bootstrap: string | readonly string[]
  /** Whether to force TLS on every connection. Default: true if a bootstrap address uses TLS. */
  readonly requiresTls?: boolean | undefined
}

/** Parses the bootstrap addresses, and forces TLS on them and on the transport if it is required. */
export function resolveBootstrap(
  init: ClientInit,
): Pick<ClientContext, 'environment'> & { readonly bootstrapUrls: readonly string[] } {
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
