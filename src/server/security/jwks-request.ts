// Loads an identity provider's public keys (its JWKS) from a file or a URL. Redirects are not followed, so that the keys come only from the
// configured address (SEC-27).
import { decodeText } from '../../base/unicode.ts'
import { httpGet } from '../../io/net/node/http-get.ts'
import { isUntrustedCertificate } from '../../io/net/node/tls-problems.ts'
import { JWKS_MAX_BYTES } from '../../model/limits.ts'
import { readBoundedFile } from './input-files.ts'
import { loadCaFile } from './tls-files.ts'

interface JwksRequest {
  readonly url: URL
  readonly caFile: string | null
  readonly headers: Headers
  readonly signal: AbortSignal
  readonly nowMs: number
}

/** A thrown error may name paths and hosts: log it, but do not send it to clients. */
export async function requestJwks(request: JwksRequest): Promise<unknown> {
  const { url } = request
  const bytes =
    url.protocol === 'file:' ? await readBoundedFile(url, JWKS_MAX_BYTES) : await download(request)
  try {
    return JSON.parse(decodeText(bytes))
  } catch {
    // Drop the SyntaxError: it quotes the text, which may be a private key.
    throw new Error('The key set is not JSON.')
  }
}

/**
 * Tries Node's default CAs, then ssl.ca.location. They cannot be combined: a CA list replaces the defaults, and Node 20 cannot
 * list the CAs from NODE_EXTRA_CA_CERTS or the system.
 */
async function download({ caFile, nowMs, ...rest }: JwksRequest): Promise<Uint8Array> {
  const request = { ...rest, maxBytes: JWKS_MAX_BYTES }
  try {
    return await httpGet({ ...request, trustedCas: null })
  } catch (cause) {
    const { code = '' } = (cause as { readonly cause?: NodeJS.ErrnoException }).cause ?? {}
    if (!isUntrustedCertificate(code)) throw cause
    if (caFile === null)
      throw new Error('The certificate of the provider is not trusted; put its CA into ssl.ca.location.', {
        cause,
      })
  }
  // Re-read the file for each request, so that a new CA takes effect without a restart.
  const trustedCas = await loadCaFile(caFile, nowMs)
  return await httpGet({ ...request, trustedCas }).catch((cause: unknown) => {
    throw new Error('The request failed with the CAs of Node and with those of ssl.ca.location.', { cause })
  })
}
