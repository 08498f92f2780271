// TLS as the ports of the network see it. net/node/ does the work.
import { VltavaError } from '../model/errors.ts'

/** The facts of an accepted connection with TLS. */
export interface TlsInfo {
  /**
   * The subject of the verified client certificate in the form of RFC 2253, `CN=billing,O=Shop`, or its alternative name if the
   * subject is empty. null without a certificate, and for one that has neither.
   */
  readonly subject: string | null
  /** The end of that certificate, in milliseconds since 1970. null without a certificate. */
  readonly expiresAtMs: number | null
}

export type PemPart = 'ca' | 'cert' | 'key'

/** Texts in PEM. Users parse them again only when they get another object. */
export interface TlsCredentials {
  /** The authorities to trust, instead of those of the platform. */
  readonly ca?: string | undefined
  /** The certificate of this end, followed by its intermediates. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
  /** For dialing: the name that the server's certificate must have, in place of the dialed host. */
  readonly servername?: string | undefined
}

export interface ListenerTls {
  /** Asked for each new connection. */
  readonly credentials: () => TlsCredentials
  readonly clientAuth: 'none' | 'requested' | 'required'
  /** Whether the same port also serves connections without TLS. */
  readonly allowsPlain: boolean
}

/** The HTTP header in which a node tells a caller what is wrong with its use of TLS. */
export const TLS_PROBLEM_HEADER = 'vltava-tls-problem'

/** The cause of a failed dial that only another certificate or setting mends; null for all other errors. */
export function tlsFailureOf(error: VltavaError | null): VltavaError | null {
  return error?.cause instanceof VltavaError && error.cause.code === 'TLS_FAILED' ? error.cause : null
}
