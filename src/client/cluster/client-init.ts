// What an entry point passes to a client or a reader.
import { VERSION } from '../../base/version.ts'
import { toSecureUrl, withForcedTls } from '../../io/net/tls-transport.ts'
import { parseBootstrap } from './bootstrap.ts'
import type { ClientContext } from './client-context.ts'

export const CLIENT_SOFTWARE = `vltava-client/${VERSION}`

export interface ClientInit extends Pick<ClientContext, 'environment' | 'settings'> {
  readonly bootstrap: string | readonly string[]
  /** Whether to force TLS on every connection. Default: true if `auth` is set and every bootstrap address uses TLS. */
  readonly requiresTls?: boolean | undefined
}

/** Parses the bootstrap addresses, and forces TLS on them and on the transport if it is required. */
export function resolveBootstrap(
  init: ClientInit,
): Pick<ClientContext, 'environment'> & { readonly bootstrapUrls: readonly string[] } {
  const { settings } = init
  const givenUrls = parseBootstrap(init.bootstrap)
  // Programs written for release 0.1.0 may bootstrap through a TLS proxy and then connect to brokers in plaintext. By default,
  // forbid that only if credentials are set.
  const requiresTls =
    init.requiresTls ?? (settings.auth !== null && givenUrls.every((url) => url === toSecureUrl(url)))
  const environment = requiresTls
    ? { ...init.environment, transport: withForcedTls(init.environment.transport) }
    : init.environment
  return { environment, bootstrapUrls: requiresTls ? givenUrls.map(toSecureUrl) : givenUrls }
}
