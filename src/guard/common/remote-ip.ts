import { canonicalIp } from '../../model/ip-address.ts'

/** The client's canonical IP address, as used by ACLs, quotas and the audit log. Strips a native connection's port. */
export function remoteIp(caller: { readonly remoteAddress: string } | { readonly host: string }): string {
  const host = 'host' in caller ? caller.host : caller.remoteAddress.replace(/:\d+$/, '')
  return canonicalIp(host) ?? host
}
