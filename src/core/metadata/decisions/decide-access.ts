// Changes the cluster's ACLs, users and quotas. While the authorizer is on, a change is refused if it would leave no principal able to
// administer users and ACLs. Principals without a SCRAM user count for that, since they may authenticate with a certificate or JWT.

import { equalBytes } from '../../../base/bytes.ts'
import {
  type Acl,
  type AclQuery,
  ANY_PRINCIPAL,
  aclKey,
  aclMatcher,
  aclValidationError,
  affectsClusterAlter,
  isExact,
  withCanonicalHost,
} from '../../../model/acls.ts'
import { VltavaError } from '../../../model/errors.ts'
import { ALL_IPV4_BITS, networkBits } from '../../../model/ip-address.ts'
import {
  ACL_COMPARISONS_MAX,
  ACLS_MAX,
  ACLS_PER_CHANGE_MAX,
  QUOTAS_MAX,
  USERS_MAX,
} from '../../../model/limits.ts'
import { PrincipalIndex } from '../../../model/principal-matching.ts'
import {
  QUOTA_NAMES,
  type QuotaChange,
  type QuotaEntity,
  quotaChangeValidationError,
  quotaKey,
  quotaMatcher,
  toQuotaValueList,
  toQuotaValues,
  withCanonicalIp,
} from '../../../model/quotas.ts'
import {
  credentialValidationError,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  userNameValidationError,
} from '../../../model/users.ts'
import type { ClusterImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

/** The active controller's `authorizer`, `super.users` and `allow.everyone.if.no.acl.found` settings. */
export interface AuthorizerConfig {
  readonly isOn: boolean
  readonly superUsers: Iterable<string>
  readonly allowsEveryoneIfNoAcl?: boolean
}

export interface AccessContext extends DecisionContext {
  readonly authorizer: AuthorizerConfig
}

interface AclsRemoved extends MetadataChangeResponse {
  /** The removed ACLs per filter. Each ACL is listed under the first filter that matches it. */
  readonly removed: readonly (readonly Acl[])[]
}

export function decideCreateAcls(
  context: AccessContext,
  wanted: readonly Acl[],
): Decision<MetadataChangeResponse> {
  const { acls } = context.image
  const newAcls = new Map<string, Acl>()
  for (const acl of wanted.map(withCanonicalHost)) {
    const problem = aclValidationError(acl)
    if (problem !== null) throw invalidRequest(problem)
    const key = aclKey(acl)
    if (!acls.has(key)) newAcls.set(key, acl)
  }
  const added = [...newAcls.values()]
  checkLimit('rules', acls.size + added.length, ACLS_MAX)
  checkAdministratorRemains(context, { added })
  return decisionOf(
    context,
    added.map((acl) => ({ type: 'acl-added', acl })),
  )
}

export function decideDeleteAcls(
  context: AccessContext,
  filters: readonly AclQuery[],
): Decision<AclsRemoved> {
  const found = matchAcls(context.image.acls, filters)
  if (found.size > ACLS_PER_CHANGE_MAX) {
    throw invalidRequest(
      `A request removes at most ${ACLS_PER_CHANGE_MAX} rules, and this one finds ${found.size}. Narrow the filters.`,
    )
  }
  const removed = [...found.keys()]
  const byFilter = filters.map((): Acl[] => [])
  for (const [acl, at] of found) byFilter[at]!.push(acl)
  checkAdministratorRemains(context, { removed })
  const { records, response } = decisionOf(
    context,
    removed.map((acl) => ({ type: 'acl-removed', acl })),
  )
  return { records, response: { ...response, removed: byFilter } }
}

/** Maps each matching ACL to the index of the first filter that matches it. */
function matchAcls(acls: ReadonlyMap<string, Acl>, filters: readonly AclQuery[]): ReadonlyMap<Acl, number> {
  // Parse each stored certificate subject once, not once per filter.
  const hasSubjectFilter = filters.some(({ principal }) => principal?.includes('='))
  const principals = new PrincipalIndex(
    hasSubjectFilter ? [...acls.values()].map(({ principal }) => principal) : [],
  )
  const searches = filters.flatMap((filter, at) =>
    isExact(filter) ? [] : [{ at, matches: aclMatcher(filter, principals) }],
  )
  const searchesMax = Math.floor(ACL_COMPARISONS_MAX / acls.size)
  if (searches.length > searchesMax) {
    throw invalidRequest(
      `With ${acls.size} rules, a request takes ${searchesMax} filters that leave a field open, got ${searches.length}. Send fewer at once.`,
    )
  }
  const found = new Map<Acl, number>()
  // Evaluate all filters in one pass over the ACLs, for cache locality.
  for (const acl of searches.length === 0 ? [] : acls.values()) {
    const search = searches.find(({ matches }) => matches(acl))
    if (search !== undefined) found.set(acl, search.at)
  }
  for (const [at, filter] of filters.entries()) {
    if (!isExact(filter)) continue
    for (const principal of principals.spellingsOf(filter.principal)) {
      const acl = acls.get(aclKey(withCanonicalHost({ ...filter, principal })))
      if (acl !== undefined) found.set(acl, Math.min(at, found.get(acl) ?? at))
    }
  }
  return found
}

/** A user is a name with at most one SCRAM credential for each mechanism. A change that leaves no credential deletes the user. */
export interface UserChange {
  readonly name: string
  /** `create` needs a new name, and `replace` an existing user. `merge` is Kafka's request, which takes either. */
  readonly mode: 'create' | 'replace' | 'merge'
  readonly credentials: readonly ScramCredential[]
  readonly removed: readonly ScramMechanism[]
}

/**
 * As in Kafka, deleting a user keeps its ACLs and quotas, since a certificate or JWT may map to the same principal.
 * @param recent the stored key of the credential that a `merge` has set for this user a moment ago, if any
 */
export function decideAlterUser(
  context: AccessContext,
  change: UserChange,
  recent: Uint8Array | null = null,
): Decision<MetadataChangeResponse> {
  checkChange(change)
  const { name, mode, removed } = change
  const { users } = context.image
  const before = users.get(name)?.credentials ?? []
  const shown = JSON.stringify(name)
  const kept = mode === 'merge' ? keptByMerge(before, change, recent) : []
  const credentials = SCRAM_MECHANISMS.flatMap(
    (wanted) => [...change.credentials, ...kept].find(({ mechanism }) => mechanism === wanted) ?? [],
  )
  if (before.length === 0 && (mode === 'replace' || credentials.length === 0)) {
    throw new VltavaError('RESOURCE_NOT_FOUND', `There is no user ${shown}.`)
  }
  const absent = removed.find((wanted) => !before.some(({ mechanism }) => mechanism === wanted))
  if (absent !== undefined)
    throw new VltavaError('RESOURCE_NOT_FOUND', `User ${shown} has no credential for ${absent}.`)
  // Salts are random, so credentials identical to the stored ones mean that this request is a retry.
  if (
    before.length === credentials.length &&
    before.every((old, i) => isSameCredential(old, credentials[i]!))
  )
    return decisionOf(context, [])
  if (mode === 'create' && before.length > 0) {
    throw new VltavaError(
      'DUPLICATE_RESOURCE',
      `User ${shown} exists already. Set a new password, or choose another name.`,
    )
  }
  if (before.length === 0) checkLimit('users', users.size + 1, USERS_MAX)
  if (credentials.length === 0) checkNotLastAdministrator(context, name)
  return decisionOf(context, [{ type: 'user-changed', name, credentials }])
}

/**
 * Credentials of two mechanisms do not show whether they have the same password. So a new credential ends the other one, which may have
 * the old password. The exception is the second of two requests that set the mechanisms in turn, which finds only the first's credential.
 */
function keptByMerge(
  before: readonly ScramCredential[],
  { credentials, removed }: UserChange,
  recent: Uint8Array | null,
): readonly ScramCredential[] {
  const isStored = (credential: ScramCredential): boolean =>
    before.some((old) => isSameCredential(old, credential))
  const isSecondTurn = before.length === 1 && recent !== null && equalBytes(before[0]!.storedKey, recent)
  // A removal or a retry sets no new password.
  const keeps = isSecondTurn || credentials.every(isStored)
  return keeps ? before.filter(({ mechanism }) => !removed.includes(mechanism)) : []
}

function checkChange({ name, credentials, removed }: UserChange): void {
  for (const problem of [userNameValidationError(name), ...credentials.map(credentialValidationError)]) {
    if (problem !== null) throw new VltavaError('UNACCEPTABLE_CREDENTIAL', problem)
  }
  const named = [...credentials.map(({ mechanism }) => mechanism), ...removed]
  if (new Set(named).size < named.length)
    throw new VltavaError('DUPLICATE_RESOURCE', 'The change names a mechanism twice; name it once.')
}

function isSameCredential(a: ScramCredential, b: ScramCredential): boolean {
  return (
    a.iterations === b.iterations &&
    (['salt', 'storedKey', 'serverKey'] as const).every((part) => equalBytes(a[part], b[part]))
  )
}

/** Long enough to type a second command. */
export const SECOND_MECHANISM_WAIT_MS = 600_000

/**
 * Kafka's tools set a password with one request for each SCRAM mechanism. The active controller remembers the first request for a while, so
 * that the second does not end its credential. It forgets in a failover, which can remove a valid credential but never keeps an old one.
 */
export class RecentCredentials {
  /** By user name, the oldest first. */
  readonly #entries = new Map<string, { readonly storedKey: Uint8Array; readonly atMs: number }>()

  /** The stored key of the credential that the user's last change has set by itself, if that change is recent. */
  find(name: string, nowMs: number): Uint8Array | null {
    const entry = this.#entries.get(name)
    return entry !== undefined && nowMs - entry.atMs < SECOND_MECHANISM_WAIT_MS ? entry.storedKey : null
  }

  /** Call it for each change that alters a user. */
  onChanged({ name, mode, credentials }: UserChange, nowMs: number): void {
    this.#entries.delete(name)
    // Decoded bytes are views, so a copy keeps the request's buffer from being pinned or reused.
    if (mode === 'merge' && credentials.length === 1)
      this.#entries.set(name, { storedKey: new Uint8Array(credentials[0]!.storedKey), atMs: nowMs })
    if (this.#entries.size > USERS_MAX) this.#entries.delete(this.#entries.keys().next().value!)
  }
}

export function decideAlterQuotas(
  context: DecisionContext,
  change: QuotaChange & { readonly validateOnly: boolean },
): Decision<MetadataChangeResponse> {
  const problem = quotaChangeValidationError(change)
  if (problem !== null) throw invalidRequest(problem)
  const { quotas } = context.image
  const entity = storedEntity(context.image, withCanonicalIp(change.entity))
  const before = quotas.get(quotaKey(entity))?.values
  const values = toQuotaValueList({ ...before, ...toQuotaValues(change.values) }).filter(
    ({ name }) => !change.removed.includes(name),
  )
  const after = toQuotaValues(values)
  if (QUOTA_NAMES.every((name) => before?.[name] === after[name])) return decisionOf(context, [])
  if (before === undefined) checkLimit('entities with quotas', quotas.size + 1, QUOTAS_MAX)
  return decisionOf(context, change.validateOnly ? [] : [{ type: 'quota-changed', entity, values }])
}

/** Resolves a certificate subject to the stored entity with an equivalent spelling. SCRAM users are matched exactly. */
function storedEntity({ quotas, users }: ClusterImage, wanted: QuotaEntity): QuotaEntity {
  if (!wanted.user?.includes('=') || users.has(wanted.user) || quotas.has(quotaKey(wanted))) return wanted
  const matches = quotaMatcher(wanted)
  const stored = [...quotas.values()].find(
    (quota) => quota.entity.clientId === wanted.clientId && matches(quota) && !users.has(quota.entity.user!),
  )
  return stored?.entity ?? wanted
}

function checkLimit(noun: string, count: number, countMax: number): void {
  if (count <= countMax) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `A cluster holds at most ${countMax} ${noun}, and this change would make ${count}. Remove some first.`,
  )
}

const LOCK_OUT_HINT = 'First allow another principal to alter the cluster, or name one in super.users.'

function checkAdministratorRemains(
  { image, authorizer }: AccessContext,
  { added = [], removed = [] }: { readonly added?: readonly Acl[]; readonly removed?: readonly Acl[] },
): void {
  if (!authorizer.isOn || [...authorizer.superUsers].length > 0 || ![...added, ...removed].some(isOnCluster))
    return
  const before = [...image.acls.values()].filter(isOnCluster)
  const gone = new Set(removed.map(aclKey))
  const after = [...before.filter((acl) => !gone.has(aclKey(acl))), ...added]
  // If there was no administrator before, the caller must be using the cluster secret, and may repair the ACLs in any order.
  if (administrators(before, authorizer).length === 0 || administrators(after, authorizer).length > 0) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `After this change no user could change the rules again. ${LOCK_OUT_HINT}`,
  )
}

function checkNotLastAdministrator({ image, authorizer }: AccessContext, name: string): void {
  const isOther = (principal: string): boolean => principal !== `User:${name}`
  if (!authorizer.isOn || [...authorizer.superUsers].some(isOther)) return
  const all = [...authorizer.superUsers, ...administrators([...image.acls.values()], authorizer)]
  if (all.length === 0 || all.some(isOther)) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `Only user ${JSON.stringify(name)} may change users and rules, so it cannot be deleted. ${LOCK_OUT_HINT}`,
  )
}

function isOnCluster({ resource }: Acl): boolean {
  return resource === 'cluster'
}

/** The principals that may alter the cluster from at least one host. */
function administrators(acls: readonly Acl[], authorizer: AuthorizerConfig): readonly string[] {
  if (authorizer.allowsEveryoneIfNoAcl === true && !acls.some(isOnCluster)) return [ANY_PRINCIPAL]
  const relevant = acls.filter(affectsClusterAlter)
  const denied = new DeniedNetworks(relevant.filter(({ permission }) => permission === 'deny'))
  const principals = new PrincipalIndex(relevant.map(({ principal }) => principal))
  // An ALLOW for any host counts for IPv4 only: on most networks, a DENY of 0.0.0.0/0 leaves no way in.
  const isDenied = ({ principal, host }: Acl): boolean =>
    denied.covers([...principals.spellingsOf(principal), ANY_PRINCIPAL], networkBits(host) || ALL_IPV4_BITS)
  return relevant
    .filter((acl) => acl.permission === 'allow' && !isDenied(acl))
    .map(({ principal }) => principal)
}

/**
 * The hosts of DENY ACLs, as a binary tree. `networkBits` writes an address or a range as a string of bits, which is its path in the tree.
 */
class DeniedNetworks {
  /** Has an entry for every node of the tree, with the principals that are denied all addresses below it. */
  readonly #principalsByBits = new Map<string, Set<string>>()

  constructor(acls: readonly Acl[]) {
    const nodes = this.#principalsByBits
    for (const { principal, host } of acls) {
      const bits = networkBits(host)
      for (let length = bits.length; length >= 0 && !nodes.has(bits.slice(0, length)); length--)
        nodes.set(bits.slice(0, length), new Set())
      nodes.get(bits)!.add(principal)
    }
  }

  /** Whether the ACLs of these principals deny every address of a network, perhaps only together. */
  covers(principals: readonly string[], network: string, node = ''): boolean {
    const denied = this.#principalsByBits.get(node)
    if (denied === undefined) return false
    if (principals.some((principal) => denied.has(principal))) return true
    const nextBits = node.length < network.length ? [network[node.length]!] : ['0', '1']
    return nextBits.every((bit) => this.covers(principals, network, node + bit))
  }
}
