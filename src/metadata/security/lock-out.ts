// Rejects changes that would leave no principal able to administer users and ACLs. Principals without a SCRAM user count, since
// they may authenticate with a certificate or JWT.
import { ACL_WILDCARD, type Acl, ANY_PRINCIPAL, aclKey } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import type { AccessContext } from './access-decision.ts'

const LOCK_OUT_HINT = 'First allow another principal to alter the cluster, or name one in super.users.'

export function checkAdministratorRemains(
  { image, authorizer }: AccessContext,
  { added = [], removed = [] }: { readonly added?: readonly Acl[]; readonly removed?: readonly Acl[] },
): void {
  if (
    !authorizer.isOn ||
    [...authorizer.superUsers].length > 0 ||
    ![...added, ...removed].some(affectsClusterAlter)
  )
    return
  const before = [...image.acls.values()].filter(affectsClusterAlter)
  const gone = new Set(removed.map(aclKey))
  const after = [...before.filter((acl) => !gone.has(aclKey(acl))), ...added]
  // If there was no administrator before, the caller must be using the cluster secret, and may repair the ACLs in any order.
  if (administrators(before).length === 0 || administrators(after).length > 0) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `After this change no user could change the rules again. ${LOCK_OUT_HINT}`,
  )
}

export function checkNotLastAdministrator({ image, authorizer }: AccessContext, name: string): void {
  const isOther = (principal: string): boolean => principal !== `User:${name}`
  if (!authorizer.isOn || [...authorizer.superUsers].some(isOther)) return
  const all = [...authorizer.superUsers, ...administrators([...image.acls.values()])]
  if (all.length === 0 || all.some(isOther)) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `Only user ${JSON.stringify(name)} may change users and rules, so it cannot be deleted. ${LOCK_OUT_HINT}`,
  )
}

export function affectsClusterAlter({ resource, operation }: Acl): boolean {
  return resource === 'cluster' && (operation === 'alter' || operation === 'all')
}

/** The principals that may alter the cluster from at least one host. */
function administrators(acls: readonly Acl[]): readonly string[] {
  const relevant = acls.filter(affectsClusterAlter)
  const denied = new Set(
    relevant
      .filter(({ permission }) => permission === 'deny')
      .map(({ principal, host }) => `${host} ${principal}`),
  )
  const principals = new PrincipalIndex(relevant.map(({ principal }) => principal))
  const isDenied = ({ principal, host }: Acl): boolean =>
    [...principals.spellingsOf(principal), ANY_PRINCIPAL].some(
      (name) => denied.has(`${host} ${name}`) || denied.has(`${ACL_WILDCARD} ${name}`),
    )
  return relevant
    .filter((acl) => acl.permission === 'allow' && !isDenied(acl))
    .map(({ principal }) => principal)
}
