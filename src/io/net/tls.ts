import { VltavaError } from '../../model/errors.ts'

export interface TlsInfo {
  /**
   * The subject of the verified client certificate in the form of RFC 2253, `CN=billing,O=Shop`, or its alternative name if the
   * subject is empty. null without a certificate, and for one that has neither.
   */
  readonly subject: string | null
  /** When the client certificate expires; null without one. */
  readonly expiresAtMs: number | null
}

export type PemPart = 'ca' | 'cert' | 'key'

/** PEM strings. Parsed contexts are cached by object identity, so pass a new object to change them. */
export interface TlsCredentials {
  /** The CAs to trust instead of the platform's. */
  readonly ca?: string | undefined
  /** The certificate of this end, followed by its intermediates. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
  /** The name to verify the server's certificate against, instead of the host connected to. */
  readonly servername?: string | undefined
  /** Accepts any server. Only for a connection that sends nothing secret, and whose response grants nothing. */
  readonly skipsVerification?: true
}

export interface ListenerTls {
  /** Returns the current certificates and key; called for each new connection. */
  readonly credentials: () => TlsCredentials
  readonly clientAuth: 'none' | 'requested' | 'required'
  readonly allowsPlain: boolean
}

/** In this response header a node explains a TLS misconfiguration to the client. */
export const TLS_PROBLEM_HEADER = 'vltava-tls-problem'

/** The TLS_FAILED cause of a connection error, which retrying cannot fix; null for all other errors. */
export function tlsFailureCause(error: VltavaError | null): VltavaError | null {
  return error?.cause instanceof VltavaError && error.cause.code === 'TLS_FAILED' ? error.cause : null
}
