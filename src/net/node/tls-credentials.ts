// Checks certificates and keys before their first use, and rewrites them as clean PEM. Node ignores the CAs that it cannot read, and
// OpenSSL names no file.
import { constants, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { VltavaError } from '../../model/errors.ts'
import type { PemPart, TlsCredentials } from '../tls.ts'
import { formatPem, type PemBlock, parsePem } from './pem-blocks.ts'

const CLIENT_AUTH_USAGE = '1.3.6.1.5.5.7.3.2'
const CERTIFICATE_LABEL = /^(?:TRUSTED |X509 )?CERTIFICATE$/
/** Blocks that tools put beside certificates, and that say nothing about trust. */
const UNRELATED_LABEL = /(?:KEY|PARAMETERS|REQUEST)$/

export interface CertificateFacts {
  readonly serialNumber: string
  readonly validFrom: string
  readonly validTo: string
  readonly suitsClients: boolean
}

export interface CredentialsCheck {
  /** The setting or option of each part, for messages. */
  readonly names: Readonly<Record<PemPart, string>>
  readonly code: 'INVALID_CONFIG' | 'INVALID_ARGUMENT'
  readonly nowMs: number
}

type Refuse = (part: PemPart, problem: string) => VltavaError

/** The options of OpenSSL for both ends (SEC-06). */
export function contextOptionsOf({ ca, cert, key }: TlsCredentials): SecureContextOptions {
  // A renegotiation could change the certificate of a connection, and a resumed session would skip its check.
  const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_NO_TICKET
  const allowPartialTrustChain = ca !== undefined && hasCertificateWithoutIssuer(ca)
  return { ca, cert, key, minVersion: 'TLSv1.2', secureOptions, allowPartialTrustChain }
}

/**
 * OpenSSL trusts only chains that end in a self-signed root, unless it is told otherwise. It is not told so for a bundle that has
 * all its roots, because it would then stop at an intermediate CA, and skip the expiry and the name constraints of the root.
 */
function hasCertificateWithoutIssuer(ca: string): boolean {
  const all = parsePem(ca).flatMap(({ label, der }) => certificateOf(label, der) ?? [])
  return all.some((one) => one.subject !== one.issuer && !all.some((issuer) => one.checkIssued(issuer)))
}

/**
 * @returns the credentials as OpenSSL needs them: one clean block after another, and the certificate of the key before its chain
 * @throws VltavaError that names the part, the problem and the remedy; never the key.
 */
export function parseCredentials(
  given: TlsCredentials,
  { names, code, nowMs }: CredentialsCheck,
): TlsCredentials {
  const refuse: Refuse = (part, problem) => new VltavaError(code, `${names[part]}: ${problem}.`)
  const { ca, cert, key } = given
  const trusted =
    ca === undefined
      ? given
      : {
          ...given,
          ca: certificatesIn(ca, 'ca', refuse)
            .map(({ pem }) => pem)
            .join(''),
        }
  if (cert === undefined && key === undefined) return trusted
  if (cert === undefined) throw refuse('key', `needs its certificate; give ${names.cert} too`)
  if (key === undefined) throw refuse('cert', `needs its private key; give ${names.key} too`)
  const all = certificatesIn(cert, 'cert', refuse).map(({ certificate }) => certificate)
  const pairs = keysIn(key, refuse).flatMap((one) =>
    all.filter((own) => own.checkPrivateKey(one.key)).map((own) => ({ own, pem: one.pem })),
  )
  // A renewed certificate may have been appended to the old one, and a CA may have come with its own key.
  const rank = (own: X509Certificate): number =>
    (own.ca ? 2 : 0) + (validityProblem(own, nowMs) === null ? 0 : 1)
  const [pair] = pairs.toSorted((a, b) => rank(a.own) - rank(b.own))
  if (pair === undefined)
    throw refuse(
      'key',
      `does not match any certificate of ${names.cert}; give the key that it was issued for`,
    )
  const problem = validityProblem(pair.own, nowMs)
  if (problem !== null) throw refuse('cert', problem)
  const chain = chainFrom(pair.own, all).map(({ raw }) => formatPem('CERTIFICATE', raw))
  const credentials = { ...trusted, cert: chain.join(''), key: pair.pem }
  try {
    createSecureContext(contextOptionsOf({ cert: credentials.cert, key: credentials.key }))
  } catch (error) {
    throw refuse('cert', `cannot be used (${(error as Error).message}); take RSA from 2048 bits on, or P-256`)
  }
  return credentials
}

/** @param cert comes from `parseCredentials` */
export function factsOf(cert: string): CertificateFacts {
  const { serialNumber, validFrom, validTo, keyUsage } = new X509Certificate(cert)
  // `keyUsage` holds the extended usages. A certificate without them serves every purpose.
  const suitsClients = (keyUsage as string[] | undefined)?.includes(CLIENT_AUTH_USAGE) ?? true
  return { serialNumber, validFrom, validTo, suitsClients }
}

function validityProblem({ validFrom, validTo }: X509Certificate, nowMs: number): string | null {
  if (nowMs > Date.parse(validTo)) return `expired on ${validTo}; renew it`
  return nowMs < Date.parse(validFrom)
    ? `is not valid before ${validFrom}; check the clock of this machine`
    : null
}

/** Each certificate is followed by its issuer, as Java demands. The others come last, and none comes twice. */
function chainFrom(own: X509Certificate, all: readonly X509Certificate[]): readonly X509Certificate[] {
  const rest = new Map(all.map((one) => [one.fingerprint256, one]))
  const chain: X509Certificate[] = []
  for (let next: X509Certificate | undefined = own; next !== undefined; ) {
    const last: X509Certificate = next
    chain.push(last)
    rest.delete(last.fingerprint256)
    next = [...rest.values()].find((issuer) => last.checkIssued(issuer))
  }
  return [...chain, ...rest.values()]
}

function certificatesIn(
  text: string,
  part: 'ca' | 'cert',
  refuse: Refuse,
): readonly { readonly certificate: X509Certificate; readonly pem: string }[] {
  const blocks = parsePem(text).filter(({ label }) => !UNRELATED_LABEL.test(label))
  if (blocks.length === 0)
    throw refuse(part, 'holds no certificate in PEM; it needs text with "-----BEGIN CERTIFICATE-----"')
  return blocks.map(({ label, der }, i) => {
    if (!CERTIFICATE_LABEL.test(label)) throw refuse(part, unusableBlockProblem(label))
    const certificate = certificateOf(label, der)
    if (certificate === null) throw refuse(part, `certificate ${i + 1} is damaged or cut off; copy it again`)
    // A TRUSTED CERTIFICATE keeps its label, as it may limit the purposes for which the CA is trusted.
    return { certificate, pem: formatPem(label, der!) }
  })
}

function certificateOf(label: string, der: PemBlock['der']): X509Certificate | null {
  if (der === null) return null
  try {
    const certificate = new X509Certificate(formatPem(label, der))
    // Other bytes after the certificate are a second one that has lost its markers.
    return label.startsWith('TRUSTED') || certificate.raw.length === der.length ? certificate : null
  } catch {
    return null
  }
}

function unusableBlockProblem(label: string): string {
  if (label === 'X509 CRL')
    return 'holds a certificate revocation list, which Vltava does not check; remove it, and deny the principals of revoked certificates'
  if (/^(?:PKCS7|CMS)$/.test(label))
    return 'holds a PKCS #7 bundle; convert it with "openssl pkcs7 -print_certs -in OLD -out NEW"'
  return `holds a block "${label.slice(0, 30)}" that is no certificate; remove or correct it`
}

function keysIn(text: string, refuse: Refuse): readonly { readonly key: KeyObject; readonly pem: string }[] {
  const blocks = parsePem(text).filter(({ label }) => label.endsWith('PRIVATE KEY'))
  const keys = blocks.flatMap(({ label, der, isEncrypted }) => {
    if (der === null || isEncrypted) return []
    const pem = formatPem(label, der)
    try {
      return [{ key: createPrivateKey(pem), pem }]
    } catch {
      return []
    }
  })
  if (keys.length > 0) return keys
  if (blocks.some(({ isEncrypted }) => isEncrypted))
    throw refuse('key', 'has a passphrase; remove it with "openssl pkey -in OLD -out NEW"')
  throw refuse('key', 'holds no whole private key in PEM; it needs text with "BEGIN PRIVATE KEY"')
}
