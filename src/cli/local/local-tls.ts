// The tls/ directory of a local cluster, and the certificates that it issues for itself. If the directory exists, the cluster accepts only
// TLS connections.
import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIPv4 } from 'node:net'
import { dirname, join } from 'node:path'
import type { ClientTls } from '../../client/node.ts'
import { mayExist } from '../../server/security/input-files.ts'
import { localCaFileOf, readClientTls } from '../terminal/security-options.ts'

const DAY_MS = 86_400_000
/** Apple platforms reject server certificates that are valid for more than 825 days. */
const VALIDITY_MS = 800 * DAY_MS
const RENEW_BEFORE_MS = 90 * DAY_MS

export function hasLocalTls(dataDir: string): boolean {
  // Check the directory rather than a file in it: losing one file must not turn TLS off.
  return mayExist(tlsFilePath(dataDir, '.'))
}

/** Issues new certificates if they are missing or expire soon. All nodes must be stopped. */
export function ensureLocalTls(dataDir: string, nowMs: number): void {
  const caFile = localCaFileOf(dataDir)
  if (expiryMs(caFile) - nowMs > RENEW_BEFORE_MS) return
  const validity = { fromMs: nowMs - DAY_MS, untilMs: nowMs + VALIDITY_MS }
  // The CA's private key is never stored, so it can sign nothing but the server and client certificates issued here.
  const ca = issueCertificate(
    { ...validity, commonName: `Vltava local ${randomBytes(4).toString('hex')}`, use: 'authority' },
    null,
  )
  mkdirSync(dirname(caFile), { recursive: true })
  for (const request of [
    { commonName: 'node', hosts: ['localhost', '127.0.0.1'], use: ['serverAuth', 'clientAuth'] },
    { commonName: 'client', use: ['clientAuth'] },
  ] as const) {
    const { cert, key } = issueCertificate({ ...validity, ...request }, ca)
    const keyFile = tlsFilePath(dataDir, `${request.commonName}.key`)
    // Delete any old key first, because `mode` applies only to newly created files.
    rmSync(keyFile, { force: true })
    writeFileSync(keyFile, key, { mode: 0o600 })
    writeFileSync(tlsFilePath(dataDir, `${request.commonName}.pem`), cert)
  }
  // Write the CA certificate last: if this function is interrupted earlier, the next call issues everything again.
  writeFileSync(caFile, ca.cert)
}

export function localTlsSettings(dataDir: string): Readonly<Record<string, string>> {
  if (!hasLocalTls(dataDir)) return {}
  return {
    'ssl.certificate.location': tlsFilePath(dataDir, 'node.pem'),
    'ssl.key.location': tlsFilePath(dataDir, 'node.key'),
    'ssl.ca.location': localCaFileOf(dataDir),
  }
}

/** The client's `tls` option. It includes a client certificate, so it works with any ssl.client.auth. */
export async function localClientTls(dataDir: string): Promise<ClientTls | undefined> {
  if (!hasLocalTls(dataDir)) return undefined
  return await readClientTls({
    ca: localCaFileOf(dataDir),
    cert: tlsFilePath(dataDir, 'client.pem'),
    key: tlsFilePath(dataDir, 'client.key'),
  })
}

export function howToTrustCaMessage(dataDir: string): string {
  const ca = localCaFileOf(dataDir)
  return [
    'The brokers speak TLS. Clients trust them this way:',
    `  vltava       --ca ${ca}, or VLTAVA_CA; not needed for ./.vltava`,
    `  Node         createClient({ bootstrap, tls: { ca: readFileSync(${JSON.stringify(ca)}) } })`,
    `  librdkafka   security.protocol=SSL ssl.ca.location=${ca}`,
    `  Java         security.protocol=SSL ssl.truststore.type=PEM ssl.truststore.location=${ca}`,
    '  browsers     import that file as an authority',
  ].join('\n')
}

function tlsFilePath(dataDir: string, name: string): string {
  return join(dirname(localCaFileOf(dataDir)), name)
}

/** The certificate's expiry time; 0 if the file is missing or corrupt. An unreadable one throws, because clients may still trust it. */
function expiryMs(file: string): number {
  if (!mayExist(file)) return 0
  const pem = readFileSync(file)
  try {
    return Date.parse(new X509Certificate(pem).validTo)
  } catch {
    return 0
  }
}

export interface CertificateRequest {
  readonly commonName: string
  readonly organization?: string
  /** The subject alternative names: DNS names and IPv4 addresses. */
  readonly hosts?: readonly string[]
  readonly use: 'authority' | readonly ('serverAuth' | 'clientAuth')[]
  readonly fromMs: number
  readonly untilMs: number
}

export interface IssuedCertificate {
  /** `cert` and `key` are PEM-encoded. */
  readonly cert: string
  readonly key: string
  readonly subject: Buffer
}

const DER_TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  bytes: 0x04,
  oid: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  longTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  keyId: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const

/** DER-encoded object identifiers, in hex. */
const OID = {
  commonName: '550403',
  organization: '55040a',
  subjectKeyId: '551d0e',
  keyUsage: '551d0f',
  altNames: '551d11',
  basicConstraints: '551d13',
  authorityKeyId: '551d23',
  extendedUsage: '551d25',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
  ecdsaWithSha256: '2a8648ce3d040302',
} as const

const X509_V3_VERSION_FIELD = 2
/** Values of the X.509 keyUsage extension, as DER bit strings: the number of unused bits, then the bits. */
const KEY_USAGE_CERT_SIGN = [2, 0x04] as const
const KEY_USAGE_DIGITAL_SIGNATURE = [7, 0x80] as const

/** Issues an X.509 certificate (RFC 5280, section 4), which node:crypto cannot encode. With a null `issuer`, it is self-signed. */
export function issueCertificate(
  request: CertificateRequest,
  issuer: IssuedCertificate | null,
): IssuedCertificate {
  const { publicKey, privateKey: key } = generateKeyPairSync('ec', {
    namedCurve: 'P-256',
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  })
  const subject = distinguishedName(request)
  const signer = issuer ?? { subject, key }
  const algorithm = derSequence(encodeOid('ecdsaWithSha256'))
  const extensions = derSequence(
    // Strict verifiers, such as Python 3.13 and later, require both the subject and the authority key identifier.
    encodeExtension('subjectKeyId', encodeDer(DER_TAG.bytes, keyIdentifier(key))),
    encodeExtension('authorityKeyId', derSequence(encodeDer(DER_TAG.keyId, keyIdentifier(signer.key)))),
    ...usageExtensions(request),
  )
  const body = derSequence(
    encodeDer(DER_TAG.version, encodeDer(DER_TAG.integer, Buffer.of(X509_V3_VERSION_FIELD))),
    // The leading byte 1 keeps the random serial number positive and minimally encoded, as DER requires.
    encodeDer(DER_TAG.integer, Buffer.of(1), randomBytes(15)),
    algorithm,
    signer.subject,
    derSequence(encodeValidityTime(request.fromMs), encodeValidityTime(request.untilMs)),
    subject,
    publicKey,
    encodeDer(DER_TAG.extensions, extensions),
  )
  const whole = derSequence(
    body,
    algorithm,
    encodeDer(DER_TAG.bits, Buffer.of(0), sign('sha256', body, signer.key)),
  )
  const lines = whole.toString('base64').replace(/.{1,64}/g, '$&\n')
  return { cert: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`, key, subject }
}

function distinguishedName({ commonName, organization }: CertificateRequest): Buffer {
  const part = (kind: keyof typeof OID, text: string): Buffer =>
    encodeDer(DER_TAG.set, derSequence(encodeOid(kind), encodeDer(DER_TAG.utf8, Buffer.from(text))))
  return derSequence(
    ...(organization === undefined ? [] : [part('organization', organization)]),
    part('commonName', commonName),
  )
}

function usageExtensions({ use, hosts = [] }: CertificateRequest): readonly Buffer[] {
  const yes = encodeDer(DER_TAG.boolean, Buffer.of(0xff))
  const critical = (kind: keyof typeof OID, value: Buffer): Buffer =>
    derSequence(encodeOid(kind), yes, encodeDer(DER_TAG.bytes, value))
  if (use === 'authority')
    return [
      critical('basicConstraints', derSequence(yes)),
      critical('keyUsage', encodeDer(DER_TAG.bits, Buffer.from(KEY_USAGE_CERT_SIGN))),
    ]
  const names = hosts.map((host) =>
    isIPv4(host)
      ? encodeDer(DER_TAG.ipAddress, Buffer.from(host.split('.').map(Number)))
      : encodeDer(DER_TAG.dnsName, Buffer.from(host)),
  )
  return [
    critical('basicConstraints', derSequence()),
    critical('keyUsage', encodeDer(DER_TAG.bits, Buffer.from(KEY_USAGE_DIGITAL_SIGNATURE))),
    encodeExtension('extendedUsage', derSequence(...use.map(encodeOid))),
    ...(names.length === 0 ? [] : [encodeExtension('altNames', derSequence(...names))]),
  ]
}

function keyIdentifier(key: string): Buffer {
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' })
  return createHash('sha256').update(publicKey).digest().subarray(0, 20)
}

/** Encodes a validity date. RFC 5280 requires UTCTime (two-digit year) before 2050, and GeneralizedTime after. */
function encodeValidityTime(ms: number): Buffer {
  const text = new Date(ms).toISOString().replace(/[-:T]|\.\d+/g, '')
  return text < '2050'
    ? encodeDer(DER_TAG.utcTime, Buffer.from(text.slice(2)))
    : encodeDer(DER_TAG.longTime, Buffer.from(text))
}

function encodeExtension(kind: keyof typeof OID, value: Buffer): Buffer {
  return derSequence(encodeOid(kind), encodeDer(DER_TAG.bytes, value))
}

function encodeOid(kind: keyof typeof OID): Buffer {
  return encodeDer(DER_TAG.oid, Buffer.from(OID[kind], 'hex'))
}

function derSequence(...parts: readonly Buffer[]): Buffer {
  return encodeDer(DER_TAG.sequence, ...parts)
}

/** Encodes one DER tag-length-value. The content must be shorter than 64 KiB. No DER is parsed here, so there is no untrusted input. */
function encodeDer(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...size), content])
}
