// Turns OpenSSL's error codes into messages that say what is wrong with a certificate or a TLS handshake, and how to fix it.

const UNKNOWN_CA = /^(UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF)|SELF_SIGNED_CERT_IN|CERT_SIGNATURE_FAILURE)/

export const NO_CLIENT_CERTIFICATE =
  'the node requires a client certificate; give one with its key (tls.cert, --tls-cert, or the key store of a Kafka client).'

export function isUntrustedCertificate(code: string): boolean {
  return UNKNOWN_CA.test(code) || code === 'DEPTH_ZERO_SELF_SIGNED_CERT'
}

/** `trust` is the name of the config or option that lists the verifying side's CAs. */
function describeCertificateError(code: string, trust: string): string | null {
  if (UNKNOWN_CA.test(code))
    return `comes from an unknown authority; name that in ${trust}, or add the missing intermediates to the certificate.`
  switch (code) {
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
      return `is self-signed; to trust it, name it in ${trust}.`
    case 'CERT_HAS_EXPIRED':
      return 'or its authority has expired; renew it, or check the clocks.'
    case 'CERT_NOT_YET_VALID':
      return 'is not valid yet; check the clocks.'
    case 'INVALID_PURPOSE':
      return 'is not meant for this use; issue it with the extended key usage serverAuth or clientAuth, for a node with both.'
    default:
      return null
  }
}

/** @param code the `authorizationError` of the accepted socket */
export function describeClientCertError(code: string): string {
  const problem = describeCertificateError(code, 'ssl.ca.location of the node')
  return `the client certificate ${problem ?? `is refused (${code}); issue a new one.`}`
}

/** Returns null if the client merely disconnected. */
export function describeServerHandshakeError(code: string): string | null {
  if (!code.startsWith('ERR_SSL_')) return null
  if (code.includes('DID_NOT_RETURN_A_CERTIFICATE')) return NO_CLIENT_CERTIFICATE
  if (/ALERT_.*(CA|CERTIFICATE)/.test(code))
    return `the caller refuses the certificate of this node (${code}); give it the authority, and dial a host that the certificate names.`
  return `the handshake failed (${code}); the caller must speak TLS 1.2 or 1.3.`
}

export interface DialError extends NodeJS.ErrnoException {
  readonly host?: string
  readonly cert?: { readonly subjectaltname?: string }
}

const ALT_NAMES_MAX_CHARACTERS = 300

/** Returns null for errors that may be transient. */
export function describeClientHandshakeError(error: DialError, isPeer: boolean): string | null {
  const { code = '', message } = error
  const problem = describeCertificateError(code, isPeer ? 'ssl.ca.location' : 'tls.ca (--ca, VLTAVA_CA)')
  if (problem !== null) return `its certificate ${problem}`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const names = error.cert?.subjectaltname?.slice(0, ALT_NAMES_MAX_CHARACTERS) ?? 'no alternative name'
    const option = isPeer ? '' : ' name one in tls.servername (--tls-servername),'
    return `its certificate is for ${names}, not for ${error.host}; dial a host that it names,${option} or issue it for this one.`
  }
  // Detect a port without TLS by the error message: the code is a generic EPROTO if a write was pending.
  if (/wrong version number|packet length too long/.test(message)) {
    return isPeer
      ? 'this port has no TLS; set security.inter.broker.protocol=PLAINTEXT until all nodes have a certificate.'
      : 'this port has no TLS; use ws:// without options for TLS, or give the node ssl.certificate.location.'
  }
  if (/alert protocol version|unsupported protocol/.test(message))
    return 'it speaks no TLS from version 1.2 on; update the server or proxy there.'
  return /certificate required/.test(message) ? NO_CLIENT_CERTIFICATE : null
}
