// Issues X.509 certificates for a local cluster (RFC 5280, section 4), which node:crypto cannot encode. This DER encoder never
// parses untrusted input.
import { createHash, createPublicKey, generateKeyPairSync, randomBytes, sign } from 'node:crypto'
import { isIPv4 } from 'node:net'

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

/** With a null `issuer`, the certificate is self-signed. */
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

/** Encodes one DER tag-length-value. The content must be shorter than 64 KiB. */
function encodeDer(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const size = length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...size), content])
}
