// Normalizes IP addresses and CIDR ranges. ACLs and quotas compare them as strings, so an alternative notation would bypass them.

const OCTET_PATTERN = /^(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/
const IPV6_GROUP_PATTERN = /^[\da-f]{1,4}$/i

/** Returns the RFC 5952 form without a zone id, or IPv4 for an IPv4-mapped address; null if the input is not an IP address. */
export function canonicalIp(address: string): string | null {
  if (!address.includes(':')) return parseIpv4(address) === null ? null : address
  const groups = parseIpv6(address.split('%', 1)[0]!)
  if (groups === null) return null
  const whole = groups.map((group) => group.toString(16)).join(':')
  if (whole.startsWith('0:0:0:0:0:ffff:'))
    return groups
      .slice(6)
      .flatMap((group) => [group >> 8, group & 255])
      .join('.')
  const [longest] = [...whole.matchAll(/(?:^|:)0(?::0)+(?::|$)/g)].toSorted(
    (a, b) => b[0].split('0').length - a[0].split('0').length,
  )
  if (longest === undefined) return whole
  return `${whole.slice(0, longest.index)}::${whole.slice(longest.index + longest[0].length)}`
}

/** The `networkBits` of `0.0.0.0/0`. */
export const ALL_IPV4_BITS = '4'

export function isIpRange(host: string): boolean {
  return host.includes('/')
}

/**
 * The canonical spelling of an IP address or a CIDR range; null if the input is neither. As in Kafka, a range keeps the bits after
 * its prefix, which have no effect, and must not be written with an IPv4-mapped address.
 */
export function canonicalIpOrRange(host: string): string | null {
  if (!isIpRange(host)) return canonicalIp(host)
  const [, written = '', length] = /^([^/]+)\/(\d{1,3})$/.exec(host) ?? []
  const address = canonicalIp(written)
  const isIpv6 = written.includes(':')
  if (address === null || address.includes(':') !== isIpv6 || Number(length) > (isIpv6 ? 128 : 32))
    return null
  return `${address}/${Number(length)}`
}

/**
 * The IP version followed by the significant bits of a canonical address or range, so that a range contains whatever starts with
 * its result. Anything else, such as `*`, gives the empty string. As in Kafka, `::/0` contains no IPv4 address.
 */
export function networkBits(host: string): string {
  const [address = '', length = 128] = host.split('/')
  const [version, width, parts] = address.includes(':')
    ? [6, 16, parseIpv6(address)]
    : [4, 8, parseIpv4(address)]
  const bits = parts?.map((part) => part.toString(2).padStart(width, '0')).join('')
  return bits === undefined ? '' : version + bits.slice(0, Number(length))
}

function parseIpv4(address: string): readonly number[] | null {
  const octets = address.split('.')
  return octets.length === 4 && octets.every((octet) => OCTET_PATTERN.test(octet)) ? octets.map(Number) : null
}

function parseIpv6(address: string): readonly number[] | null {
  const lastAt = address.lastIndexOf(':') + 1
  const octets = parseIpv4(address.slice(lastAt))
  const pair = (at: number): string => (octets![at]! * 256 + octets![at + 1]!).toString(16)
  const hex = octets === null ? address : `${address.slice(0, lastAt)}${pair(0)}:${pair(2)}`
  const halves = hex.split('::').map((half) => (half === '' ? [] : half.split(':')))
  const [head = [], tail = []] = halves
  const missing = 8 - head.length - tail.length
  if (halves.length > 2 || (halves.length === 2 ? missing < 1 : missing !== 0)) return null
  const groups = [...head, ...Array.from({ length: missing }, () => '0'), ...tail]
  return groups.every((group) => IPV6_GROUP_PATTERN.test(group))
    ? groups.map((group) => Number.parseInt(group, 16))
    : null
}
