import { canonicalIp } from '../../model/ip-address.ts'

/** Native connections have `remoteAddress` (with a port), Kafka connections `host`. */
export type RemoteEndpoint = { readonly remoteAddress: string } | { readonly host: string }

/** The client's canonical IP address, as used by ACLs, quotas and the audit log. Strips a native connection's port. */
export function remoteIp(caller: RemoteEndpoint): string {
  const host = 'host' in caller ? caller.host : caller.remoteAddress.replace(/:\d+$/, '')
  return canonicalIp(host) ?? host
}
