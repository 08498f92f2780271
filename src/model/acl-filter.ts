// Selects ACLs to list or delete, like Kafka's AclBindingFilter. Values are compared literally: the operation `all` matches only
// ACLs for `all`, `User:*` only ACLs for `User:*`, and a CIDR range only ACLs for that range.
// Certificate subjects match in any spelling.
import { ACL_WILDCARD, type Acl, type AclPattern } from './acls.ts'
import { canonicalIpOrRange } from './ip-address.ts'
import { type PrincipalIndex, principalMatcher } from './principal-matching.ts'

/** A null field matches any value. */
export type AclQuery = { readonly [Field in Exclude<keyof Acl, 'pattern'>]: Acl[Field] | null } & {
  /** `match` selects every ACL that applies to the named resource: literal, prefixed or wildcard. */
  readonly pattern: AclPattern | 'match' | null
}

/** An `index` of the principals in all ACLs speeds up matching many filters. */
export function aclMatcher(query: AclQuery, index?: PrincipalIndex): (acl: Acl) => boolean {
  const { resource, principal, host, operation, permission } = withCanonicalHost(query)
  const isPrincipal = principal === null ? null : principalMatcher(principal, index)
  return (acl) =>
    (resource === null || resource === acl.resource) &&
    (host === null || host === acl.host) &&
    (operation === null || operation === acl.operation) &&
    (permission === null || permission === acl.permission) &&
    matchesName(query, acl) &&
    (isPrincipal === null || isPrincipal(acl.principal))
}

function matchesName({ name, pattern }: AclQuery, acl: Acl): boolean {
  if (pattern !== 'match')
    return (pattern === null || pattern === acl.pattern) && (name === null || name === acl.name)
  if (name === null) return true
  return acl.pattern === 'prefixed'
    ? name.startsWith(acl.name)
    : acl.name === name || acl.name === ACL_WILDCARD
}

/** Whether the filter identifies a single ACL, so that it can be looked up by key instead of scanning. */
export function isExact(query: AclQuery): query is Acl {
  return query.pattern !== 'match' && !Object.values(query).includes(null)
}

export function withCanonicalHost<Query extends AclQuery>(query: Query): Query {
  const host = query.host === null ? null : canonicalIpOrRange(query.host)
  return host === null ? query : { ...query, host }
}
