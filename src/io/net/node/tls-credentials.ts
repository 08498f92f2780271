// Validates certificates and keys up front and normalizes their PEM, because Node silently ignores unreadable CAs and OpenSSL's
// errors do not name the file. Start at `parseCredentials`. The file also has the TLS options, and reads the validity of certificates.
import type { KeyObject, X509Certificate } from 'node:crypto'
import type { SecureContextOptions } from 'node:tls'
import { VltavaError } from '../../../model/errors.ts'
import { nodeCrypto, nodeTls } from '../../platform/node/node-modules.ts'
import type { PemPart, TlsCredentials } from '../tls.ts'

const CLIENT_AUTH_USAGE_OID = '1.3.6.1.5.5.7.3.2'
const CERTIFICATE_PEM_LABEL = /^(?:TRUSTED |X509 )?CERTIFICATE$/
/** PEM blocks that tools often store next to certificates, and that can safely be ignored. */
const IGNORED_PEM_LABEL = /(?:KEY|PARAMETERS|REQUEST)$/

export interface CertificateInfo {
  readonly serialNumber: string
  readonly validFrom: string
  readonly validTo: string
  readonly allowsClientAuth: boolean
}

export interface ParseCredentialsOptions {
  /** The config or option name of each part, for error messages. */
  readonly names: Readonly<Record<PemPart, string>>
  readonly code: 'INVALID_CONFIG' | 'INVALID_ARGUMENT'
  readonly nowMs: number
}

type ErrorFactory = (part: PemPart, problem: string) => VltavaError

/** The TLS options of both clients and servers (SEC-06). */
export function secureContextOptions({ ca, cert, key }: TlsCredentials): SecureContextOptions {
  const { constants } = nodeCrypto()
  // A renegotiation could change the certificate of a connection, and a resumed session would skip its check.
  const secureOptions = constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_NO_TICKET
  const allowPartialTrustChain = ca !== undefined && hasCertificateWithoutIssuer(ca)
  return { ca, cert, key, minVersion: 'TLSv1.2', secureOptions, allowPartialTrustChain }
}

/**
 * By default OpenSSL trusts only chains that end in a self-signed root. Partial chains are allowed only if the bundle lacks a
 * root, because OpenSSL then stops at an intermediate CA and skips the root's expiry and name constraints.
 */
function hasCertificateWithoutIssuer(ca: string): boolean {
  const all = parsePem(ca).flatMap(({ label, der }) => parseCertificate(label, der) ?? [])
  return all.some((cert) => cert.subject !== cert.issuer && !all.some((issuer) => cert.checkIssued(issuer)))
}

/**
 * @returns the credentials as normalized PEM, with the key's own certificate before its chain
 * @throws VltavaError that names the part, the problem and the remedy, and never contains the key
 */
export function parseCredentials(
  input: TlsCredentials,
  { names, code, nowMs }: ParseCredentialsOptions,
): TlsCredentials {
  const invalid: ErrorFactory = (part, problem) => new VltavaError(code, `${names[part]}: ${problem}.`)
  const { ca, cert, key } = input
  const trusted =
    ca === undefined
      ? input
      : {
          ...input,
          ca: parseCertificates(ca, 'ca', invalid)
            .map(({ pem }) => pem)
            .join(''),
        }
  if (cert === undefined && key === undefined) return trusted
  if (cert === undefined) throw invalid('key', `needs its certificate; give ${names.cert} too`)
  if (key === undefined) throw invalid('cert', `needs its private key; give ${names.key} too`)
  const all = parseCertificates(cert, 'cert', invalid).map(({ certificate }) => certificate)
  const pairs = parseKeys(key, invalid).flatMap((parsed) =>
    all.filter((leaf) => leaf.checkPrivateKey(parsed.key)).map((leaf) => ({ leaf, pem: parsed.pem })),
  )
  // If several certificates match a key, prefer a non-CA one, then a currently valid one: the files may include a CA with its
  // own key, or both an old and a renewed certificate.
  const rank = (leaf: X509Certificate): number =>
    (leaf.ca ? 2 : 0) + (validityPeriodError(leaf, nowMs) === null ? 0 : 1)
  const [pair] = pairs.toSorted((a, b) => rank(a.leaf) - rank(b.leaf))
  if (pair === undefined)
    throw invalid(
      'key',
      `does not match any certificate of ${names.cert}; give the key that it was issued for`,
    )
  const problem = validityPeriodError(pair.leaf, nowMs)
  if (problem !== null) throw invalid('cert', problem)
  const chain = orderChain(pair.leaf, all).map(({ raw }) => formatPem('CERTIFICATE', raw))
  const credentials = { ...trusted, cert: chain.join(''), key: pair.pem }
  try {
    nodeTls().createSecureContext(secureContextOptions({ cert: credentials.cert, key: credentials.key }))
  } catch (error) {
    throw invalid(
      'cert',
      `cannot be used (${(error as Error).message}); take RSA from 2048 bits on, or P-256`,
    )
  }
  return credentials
}

export function certificateInfo(cert: string): CertificateInfo {
  const { serialNumber, validFrom, validTo, keyUsage } = new (nodeCrypto().X509Certificate)(cert)
  // Node's `keyUsage` lists the extended key usages. A certificate without any is valid for every purpose.
  const allowsClientAuth = (keyUsage as string[] | undefined)?.includes(CLIENT_AUTH_USAGE_OID) ?? true
  return { serialNumber, validFrom, validTo, allowsClientAuth }
}

/**
 * The validity periods of the CAs above the first certificate of `cert`. A bundle may hold a renewed CA beside the old one; the CA that
 * expires last counts.
 */
export function issuerValidities({
  cert = '',
  ca = '',
}: TlsCredentials): readonly Pick<X509Certificate, 'subject' | 'validFrom' | 'validTo'>[] {
  const [leaf, ...rest] = parsePem(cert + ca).flatMap(({ label, der }) => parseCertificate(label, der) ?? [])
  if (leaf === undefined) return []
  const candidates = rest.toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo))
  const chain = [leaf]
  for (let last = leaf; last.subject !== last.issuer; last = chain.at(-1)!) {
    const issuer = candidates.find((one) => !chain.includes(one) && last.checkIssued(one))
    if (issuer === undefined) break
    chain.push(issuer)
  }
  return chain.slice(1).map(({ subject, validFrom, validTo }) => ({ subject, validFrom, validTo }))
}

function validityPeriodError({ validFrom, validTo }: X509Certificate, nowMs: number): string | null {
  if (nowMs > Date.parse(validTo)) return `expired on ${validTo}; renew it`
  return nowMs < Date.parse(validFrom)
    ? `is not valid before ${validFrom}; check the clock of this machine`
    : null
}

/** Puts each certificate before its issuer, as Java requires. Unrelated ones come last; duplicates are dropped. */
function orderChain(leaf: X509Certificate, all: readonly X509Certificate[]): readonly X509Certificate[] {
  const rest = new Map(all.map((cert) => [cert.fingerprint256, cert]))
  const chain: X509Certificate[] = []
  for (let next: X509Certificate | undefined = leaf; next !== undefined; ) {
    const last: X509Certificate = next
    chain.push(last)
    rest.delete(last.fingerprint256)
    next = [...rest.values()].find((issuer) => last.checkIssued(issuer))
  }
  return [...chain, ...rest.values()]
}

function parseCertificates(
  text: string,
  part: 'ca' | 'cert',
  invalid: ErrorFactory,
): readonly { readonly certificate: X509Certificate; readonly pem: string }[] {
  const blocks = parsePem(text).filter(({ label }) => !IGNORED_PEM_LABEL.test(label))
  if (blocks.length === 0)
    throw invalid(part, 'holds no certificate in PEM; it needs text with "-----BEGIN CERTIFICATE-----"')
  return blocks.map(({ label, der }, i) => {
    if (!CERTIFICATE_PEM_LABEL.test(label)) throw invalid(part, describeUnusablePemBlock(label))
    const certificate = parseCertificate(label, der)
    if (certificate === null) throw invalid(part, `certificate ${i + 1} is damaged or cut off; copy it again`)
    // A TRUSTED CERTIFICATE keeps its label, as it may limit the purposes for which the CA is trusted.
    return { certificate, pem: formatPem(label, der!) }
  })
}

function parseCertificate(label: string, der: PemBlock['der']): X509Certificate | null {
  if (der === null) return null
  try {
    const certificate = new (nodeCrypto().X509Certificate)(formatPem(label, der))
    // Trailing bytes indicate a second certificate that has lost its PEM markers.
    return label.startsWith('TRUSTED') || certificate.raw.length === der.length ? certificate : null
  } catch {
    return null
  }
}

function describeUnusablePemBlock(label: string): string {
  if (label === 'X509 CRL')
    return 'holds a certificate revocation list, which Vltava does not check; remove it, and deny the principals of revoked certificates'
  if (/^(?:PKCS7|CMS)$/.test(label))
    return 'holds a PKCS #7 bundle; convert it with "openssl pkcs7 -print_certs -in OLD -out NEW"'
  return `holds a block "${label.slice(0, 30)}" that is no certificate; remove or correct it`
}

function parseKeys(
  text: string,
  invalid: ErrorFactory,
): readonly { readonly key: KeyObject; readonly pem: string }[] {
  const blocks = parsePem(text).filter(({ label }) => label.endsWith('PRIVATE KEY'))
  const keys = blocks.flatMap(({ label, der, isEncrypted }) => {
    if (der === null || isEncrypted) return []
    const pem = formatPem(label, der)
    try {
      return [{ key: nodeCrypto().createPrivateKey(pem), pem }]
    } catch {
      return []
    }
  })
  if (keys.length > 0) return keys
  if (blocks.some(({ isEncrypted }) => isEncrypted))
    throw invalid('key', 'has a passphrase; remove it with "openssl pkey -in OLD -out NEW"')
  throw invalid('key', 'holds no whole private key in PEM; it needs text with "BEGIN PRIVATE KEY"')
}

interface PemBlock {
  /** The type in the PEM BEGIN line, such as `CERTIFICATE`. */
  readonly label: string
  /** null if a marker is missing or the text between the markers is not base64. */
  readonly der: Buffer | null
  readonly isEncrypted: boolean
}

/** Word processors replace hyphens with other dashes, and join several into one. */
const DASH = String.raw`[-\u2010-\u2015\u2212]`
const MARKER = String.raw`${DASH}{1,5}(BEGIN|END)\s+([A-Z\d][A-Z\d\s]*)${DASH}{1,5}`
const BASE64 = /^[A-Za-z\d+/]+={0,2}$/

/**
 * A lenient parser for pasted and concatenated PEM. OpenSSL requires markers at the start of a line and silently stops at the
 * first unreadable block, so it is only given the output of `formatPem`.
 *
 * Text outside the markers, such as bag attributes, is skipped. So are lines that start with `#`, even if they hold a block.
 */
function parsePem(text: string): readonly PemBlock[] {
  const cleaned = text
    // Strip artifacts of UTF-16 decoded as UTF-8, byte order marks, and invisible characters copied from web pages.
    .replace(/[\0\uFFFD\p{Cf}]/gu, '')
    // Turn the escaped line breaks of PEM text from environment variables and JSON into real ones.
    .replace(/\\{1,4}[rn]/g, '\n')
    .replace(/^[ \t]*#.*$/gm, '')
  const markers = [...cleaned.matchAll(new RegExp(MARKER, 'g'))].map(
    ({ 0: whole, 1: kind, 2: label, index }) => ({
      isBegin: kind === 'BEGIN',
      label: label!.trim().replace(/\s+/g, ' '),
      start: index,
      end: index + whole.length,
    }),
  )
  const blocks: PemBlock[] = []
  for (let i = 0; i < markers.length; i++) {
    const { isBegin, label, end } = markers[i]!
    const next = markers[i + 1]
    const isComplete = isBegin && next?.isBegin === false && next.label === label
    const body = isComplete ? cleaned.slice(end, next.start).replace(/\s+/g, '') : ''
    const isEncrypted = label.startsWith('ENCRYPTED') || body.includes('Proc-Type:4,ENCRYPTED')
    blocks.push({ label, der: BASE64.test(body) ? Buffer.from(body, 'base64') : null, isEncrypted })
    if (isComplete) i++
  }
  return blocks
}

export function formatPem(label: string, der: Buffer): string {
  const lines = der.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`
}
