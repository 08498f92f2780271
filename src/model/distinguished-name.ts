// Parses a certificate subject as tools print it (RFC 4514, RFC 1779, OpenSSL, Java), and formats it canonically. As in Kafka,
// the order of RDNs and the case and inner spaces of values are significant. An RDN (relative distinguished name) is one of the
// comma-separated parts of a subject, such as `CN=billing`.

interface Attribute {
  /** OpenSSL's short name, which Node reports. For a type that ATTRIBUTE_TYPES lacks: the OID or the name as written. */
  readonly type: string
  readonly value: string
}

/** The RDNs, most specific first. Each has one attribute or several. */
type DistinguishedName = readonly (readonly Attribute[])[]

/** The OID, OpenSSL's short name, and the names that other tools use. */
const ATTRIBUTE_TYPES: readonly (readonly [oid: string, name: string, ...aliases: string[]])[] = [
  ['2.5.4.3', 'CN', 'commonName'],
  ['2.5.4.4', 'SN', 'surname'],
  ['2.5.4.5', 'serialNumber'],
  ['2.5.4.6', 'C', 'countryName'],
  ['2.5.4.7', 'L', 'localityName'],
  ['2.5.4.8', 'ST', 'S', 'stateOrProvinceName'],
  ['2.5.4.9', 'street', 'streetAddress'],
  ['2.5.4.10', 'O', 'organizationName'],
  ['2.5.4.11', 'OU', 'organizationalUnitName'],
  ['2.5.4.12', 'title', 'T'],
  ['2.5.4.13', 'description'],
  ['2.5.4.15', 'businessCategory'],
  ['2.5.4.16', 'postalAddress'],
  ['2.5.4.17', 'postalCode'],
  ['2.5.4.18', 'postOfficeBox', 'POBox'],
  ['2.5.4.19', 'physicalDeliveryOfficeName'],
  ['2.5.4.20', 'telephoneNumber', 'Phone'],
  ['2.5.4.41', 'name'],
  ['2.5.4.42', 'GN', 'G', 'givenName'],
  ['2.5.4.43', 'initials', 'I'],
  ['2.5.4.44', 'generationQualifier', 'generation'],
  ['2.5.4.45', 'x500UniqueIdentifier'],
  ['2.5.4.46', 'dnQualifier', 'DNQ'],
  ['2.5.4.51', 'houseIdentifier'],
  ['2.5.4.54', 'dmdName'],
  ['2.5.4.65', 'pseudonym'],
  ['2.5.4.72', 'role'],
  ['2.5.4.97', 'organizationIdentifier'],
  ['2.5.4.98', 'c3', 'countryCode3c'],
  ['2.5.4.99', 'n3', 'countryCode3n'],
  ['2.5.4.100', 'dnsName'],
  ['1.2.840.113549.1.9.1', 'emailAddress', 'E', 'email'],
  ['1.2.840.113549.1.9.2', 'unstructuredName'],
  ['1.2.840.113549.1.9.8', 'unstructuredAddress'],
  ['0.9.2342.19200300.100.1.1', 'UID', 'userId'],
  ['0.9.2342.19200300.100.1.3', 'mail', 'rfc822Mailbox'],
  ['0.9.2342.19200300.100.1.25', 'DC', 'domainComponent'],
  ['0.9.2342.19200300.100.1.44', 'uid', 'uniqueIdentifier'],
  ['1.3.6.1.4.1.311.60.2.1.1', 'jurisdictionL', 'jurisdictionLocalityName'],
  ['1.3.6.1.4.1.311.60.2.1.2', 'jurisdictionST', 'jurisdictionStateOrProvinceName'],
  ['1.3.6.1.4.1.311.60.2.1.3', 'jurisdictionC', 'jurisdictionCountryName'],
]

/** Keyed by lower-case name. The first row wins, so `uid` means the user id, as in LDAP and Java. */
const TYPES_BY_SPELLING: ReadonlyMap<string, string> = new Map(
  ATTRIBUTE_TYPES.toReversed().flatMap((row) => row.map((text) => [text.toLowerCase(), row[1]] as const)),
)

const ATTRIBUTE_TYPE_PATTERN = String.raw`(?:[a-z][\w-]*|(?:oid\.)?\d+(?:\.\d+)+)`
/**
 * Matches one attribute and its separator. The groups are the type, the quoted value, the bare value and the separator. A comma without an
 * attribute after it is part of the value: `O=Shop, Inc.`.
 */
const ATTRIBUTE_PATTERN = String.raw`(${ATTRIBUTE_TYPE_PATTERN}) *= *(?:"((?:\\.|[^\\"])*)" *|((?:\\.|[^\\])*?))(?:$|([,;+]) *(?=${ATTRIBUTE_TYPE_PATTERN} *=))`

/** Bytes per character of each ASN.1 string type, by tag. UTF8String (0x0c) has no fixed width. */
const CHARACTER_BYTES_BY_TAG: Readonly<Record<number, number>> = {
  18: 1,
  19: 1,
  20: 1,
  22: 1,
  26: 1,
  28: 4,
  30: 2,
}
const UTF8_STRING_TAG = 0x0c

/** Returns null for a malformed subject. The attribute `uid` means uniqueIdentifier to OpenSSL, and the user id to LDAP. */
export function parseDistinguishedName(text: string, uid: 'openssl' | 'ldap'): DistinguishedName | null {
  const source = text.startsWith('/') ? fromSlashForm(text) : text
  const attribute = new RegExp(ATTRIBUTE_PATTERN, 'isy')
  const rdns: Attribute[][] = [[]]
  do {
    const [, name, quoted, bare, separator] = attribute.exec(source) ?? []
    if (name === undefined) return null
    const value = quoted === undefined ? parseUnquotedValue(bare!) : unescapeAttributeValue(quoted)
    if (value === null) return null
    rdns
      .at(-1)!
      .push({ type: name === 'uid' && uid === 'openssl' ? name : canonicalAttributeType(name), value })
    if (separator === ',' || separator === ';') rdns.push([])
  } while (attribute.lastIndex < source.length)
  return rdns
}

/** Formats as Node does, which is the form of certificate principals: `CN=billing,O=Shop\, Inc.`. */
export function formatDistinguishedName(name: DistinguishedName): string {
  return name.map((rdn) => rdn.map(formatAttribute).join('+')).join(',')
}

/** A key for comparing names. Sorts the attributes within an RDN, because tools print them in different orders. */
export function distinguishedNameKey(name: DistinguishedName): string {
  return name.map((rdn) => rdn.map(formatAttribute).sort().join('+')).join(',')
}

function formatAttribute({ type, value }: Attribute): string {
  const escaped = value
    .replace(/[,+"\\<>;]|^ |^#(?!$)| $/g, '\\$&')
    .replace(/[^ -~\u0080-\uffff]/g, hexEscape)
  return `${type}=${escaped}`
}

function hexEscape(control: string): string {
  return `\\${control.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
}

/** Converts OpenSSL's `/O=Shop/CN=billing` form, which has the reverse order and unescaped commas, to RFC 4514. */
function fromSlashForm(text: string): string {
  const rdns = text.slice(1).split(new RegExp(String.raw`(?<!\\)/(?=${ATTRIBUTE_TYPE_PATTERN}=)`, 'i'))
  const escapeSeparator = (found: string): string => (found.length === 1 ? `\\${found}` : found)
  return rdns
    .map((rdn) => rdn.replace(/\\x([\da-f]{2})/gi, '\\$1').replace(/\\.|[,;"]/g, escapeSeparator))
    .reverse()
    .join(',')
}

function canonicalAttributeType(name: string): string {
  const bare = name.replace(/^oid\./i, '')
  return TYPES_BY_SPELLING.get(bare.toLowerCase()) ?? bare
}

function parseUnquotedValue(text: string): string | null {
  let end = text.length
  while (text[end - 1] === ' ') end--
  let backslashes = 0
  while (text[end - 1 - backslashes] === '\\') backslashes++
  // If an odd number of backslashes precedes the trailing spaces, the first of those spaces is escaped and must be kept.
  const trimmed = text.slice(0, end + (backslashes % 2))
  return /^#(?:[\da-f]{2})+$/i.test(trimmed)
    ? decodeHexDerString(trimmed.slice(1))
    : unescapeAttributeValue(trimmed)
}

/** Decodes escapes: `\,` is a comma, and `\C5\99` is a UTF-8 byte sequence. */
function unescapeAttributeValue(text: string): string | null {
  try {
    return text.replace(/(?:\\[\da-f]{2})+|\\(.)/gis, (bytes, character?: string) =>
      character === undefined ? decodeURIComponent(bytes.replaceAll('\\', '%')) : character,
    )
  } catch {
    return null
  }
}

/** Decodes a hex-encoded DER string, which is how Java (and so Kafka) prints most attribute types. */
function decodeHexDerString(hex: string): string | null {
  const [tag, size = 0, ...rest] = hex.match(/../g)!.map((pair) => Number.parseInt(pair, 16))
  // In DER, a byte below 0x80 is the length of the content. From 0x80 on, it says how many of the next bytes hold that length.
  const sizeBytes = size < 0x80 ? 0 : size - 0x80
  const content = rest.slice(sizeBytes)
  if (
    hex.length < 4 ||
    content.length !== (sizeBytes === 0 ? size : readBigEndianUint(rest.slice(0, sizeBytes)))
  )
    return null
  if (tag === UTF8_STRING_TAG)
    return unescapeAttributeValue(hex.slice(4 + 2 * sizeBytes).replace(/../g, '\\$&'))
  const width = CHARACTER_BYTES_BY_TAG[tag!]
  if (width === undefined || content.length % width !== 0) return null
  const codePoints = Array.from({ length: content.length / width }, (_, i) =>
    readBigEndianUint(content.slice(i * width, (i + 1) * width)),
  )
  return codePoints.some((code) => code > 0x10ffff) ? null : String.fromCodePoint(...codePoints)
}

function readBigEndianUint(bytes: readonly number[]): number {
  return bytes.reduce((sum, byte) => sum * 256 + byte, 0)
}
