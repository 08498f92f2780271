// The controller's decisions on requests that add or remove ACLs. Each validates the request against the image, and returns the metadata
// records to commit. While the authorizer is on, a change is refused if it would lock out the last user who can change ACLs.
import { type AclQuery, aclMatcher, isExact, withCanonicalHost } from '../../../model/acl-filter.ts'
import { type Acl, aclKey, aclValidationError } from '../../../model/acls.ts'
import { VltavaError } from '../../../model/errors.ts'
import { ACL_COMPARISONS_MAX, ACLS_MAX, ACLS_PER_CHANGE_MAX } from '../../../model/limits.ts'
import { PrincipalIndex } from '../../../model/principal-matching.ts'
import { type Decision, decisionOf, type MetadataChangeResponse } from '../decisions/decision.ts'
import { type AccessContext, checkLimit } from './access-decision.ts'
import { checkAdministratorRemains } from './lock-out.ts'

export interface AclsRemoved extends MetadataChangeResponse {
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
    if (problem !== null) throw new VltavaError('INVALID_REQUEST', problem)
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
    throw new VltavaError(
      'INVALID_REQUEST',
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
    throw new VltavaError(
      'INVALID_REQUEST',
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
