// CIDR ranges, as in the hosts of Kafka's ACLs. IPv4 and IPv6 are separate: `::/0` contains no IPv4 address.
import { canonicalIp, parseIpv4, parseIpv6 } from './ip-address.ts'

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
 * its result. Anything else, such as `*`, gives the empty string.
 */
export function networkBits(host: string): string {
  const [address = '', length = 128] = host.split('/')
  const [version, width, parts] = address.includes(':')
    ? [6, 16, parseIpv6(address)]
    : [4, 8, parseIpv4(address)]
  const bits = parts?.map((part) => part.toString(2).padStart(width, '0')).join('')
  return bits === undefined ? '' : version + bits.slice(0, Number(length))
}
