// ACLs in Kafka's model, where a principal from a host is allowed or denied an operation on a resource, and the filters that select them.
// The enums are in Kafka's order. The metadata log stores their indexes, so only append to them.
import { oneOf, type Schema, struct, text } from '../base/schema.ts'
import { canonicalIpOrRange } from './ip-address.ts'
import { IP_ADDRESS_MAX_CHARACTERS, PRINCIPAL_MAX_CHARACTERS, TOPIC_NAME_MAX_CHARACTERS } from './limits.ts'
import { nameValidationError } from './login.ts'
import { type PrincipalIndex, principalMatcher } from './principal-matching.ts'

export const ACL_RESOURCES = ['topic', 'group', 'cluster', 'transactional-id'] as const
export const ACL_PATTERNS = ['literal', 'prefixed'] as const
export const ACL_PERMISSIONS = ['deny', 'allow'] as const
export const ACL_OPERATIONS = [
  'all',
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'cluster-action',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
] as const

export type AclResource = (typeof ACL_RESOURCES)[number]
export type AclPattern = (typeof ACL_PATTERNS)[number]
export type AclPermission = (typeof ACL_PERMISSIONS)[number]
export type AclOperation = (typeof ACL_OPERATIONS)[number]

/** Matches every host, or as a literal name every resource of its type. */
export const ACL_WILDCARD = '*'
/** Matches every principal, including the anonymous one. */
export const ANY_PRINCIPAL = 'User:*'
/** The name of the resource `cluster`, as Kafka's tools send it. */
export const CLUSTER_RESOURCE_NAME = 'kafka-cluster'

/** ACLs refer to names, not ids, so they also apply to a topic that is created or recreated later (SEC-38). */
export interface Acl {
  /** `User:alice`, or `User:*` for all. */
  readonly principal: string
  /** An IP address, a CIDR range, or `*` for all. */
  readonly host: string
  readonly operation: AclOperation
  readonly permission: AclPermission
  readonly resource: AclResource
  /** A resource name or prefix; the literal `*` matches all. */
  readonly name: string
  readonly pattern: AclPattern
}

export const aclSchema: Schema<Acl> = struct({
  /** `User:alice`, or `User:*` for all. */
  principal: text(PRINCIPAL_MAX_CHARACTERS),
  /** An IP address, a CIDR range, or `*` for all. */
  host: text(IP_ADDRESS_MAX_CHARACTERS),
  /** The operation to allow or deny, as in Kafka. */
  operation: oneOf(ACL_OPERATIONS),
  /** `deny` overrides `allow`. */
  permission: oneOf(ACL_PERMISSIONS),
  /** The kind of resource. */
  resource: oneOf(ACL_RESOURCES),
  /** A name or a prefix; the literal `*` stands for all. The cluster has the name `kafka-cluster`. */
  name: text(TOPIC_NAME_MAX_CHARACTERS),
  /** Whether the name is literal or a prefix. */
  pattern: oneOf(ACL_PATTERNS),
})

/** A unique key, since no field contains a newline. Sorting by key groups the ACLs by resource. */
export function aclKey({ resource, name, pattern, principal, host, operation, permission }: Acl): string {
  return [resource, name, pattern, principal, host, operation, permission].join('\n')
}

/** Returns a validation error, or null. An ACL that can never match is invalid, because such a DENY would protect nothing. */
export function aclValidationError({ principal, host, resource, name, pattern }: Acl): string | null {
  const problem =
    nameValidationError('A principal', principal, PRINCIPAL_MAX_CHARACTERS) ??
    nameValidationError(`The name of the ${resource}`, name, TOPIC_NAME_MAX_CHARACTERS) ??
    nameValidationError('A host', host, IP_ADDRESS_MAX_CHARACTERS)
  if (problem !== null) return problem
  if (!/^User:\S/.test(principal))
    return `A principal reads User:NAME, or User:* for all, got "${principal}".`
  if (host !== ACL_WILDCARD && canonicalIpOrRange(host) === null)
    return `A host is one IP address, a CIDR range such as 10.0.0.0/8 or fd00::/8, or * for all, got "${host}".`
  if (resource === 'cluster' && name !== CLUSTER_RESOURCE_NAME)
    return `The cluster has the name ${CLUSTER_RESOURCE_NAME} in rules, got "${name}".`
  const isStarMisused =
    name === ACL_WILDCARD ? pattern === 'prefixed' : resource === 'topic' && name.includes(ACL_WILDCARD)
  return isStarMisused
    ? `Only the literal name * stands for all, got the ${pattern} "${name}". Write a prefix without a star, with the pattern prefixed.`
    : null
}

export function affectsClusterAlter({ resource, operation }: Acl): boolean {
  return resource === 'cluster' && (operation === 'alter' || operation === 'all')
}

/**
 * Selects ACLs to list or delete, like Kafka's AclBindingFilter. Values are compared literally: the operation `all` matches only ACLs for
 * `all`, `User:*` only ACLs for `User:*`, and a CIDR range only ACLs for that range. Certificate subjects match in any spelling. A null
 * field matches any value.
 */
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
