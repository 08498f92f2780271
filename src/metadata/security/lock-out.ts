// Rejects changes that would leave no principal able to administer users and ACLs. Principals without a SCRAM user count, since
// they may authenticate with a certificate or JWT.
import { ACL_WILDCARD, type Acl, ANY_PRINCIPAL, aclKey } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import type { AccessContext } from './access-decision.ts'

const REMEDY = 'First allow another principal to alter the cluster, or name one in super.users.'

/** @throws VltavaError POLICY_VIOLATION */
export function checkRulesLeaveAdministrator(
  { image, rules }: AccessContext,
  { added = [], removed = [] }: { readonly added?: readonly Acl[]; readonly removed?: readonly Acl[] },
): void {
  if (!rules.isOn || [...rules.superUsers].length > 0 || ![...added, ...removed].some(bindsAdministration))
    return
  const before = [...image.acls.values()].filter(bindsAdministration)
  const gone = new Set(removed.map(aclKey))
  const after = [...before.filter((acl) => !gone.has(aclKey(acl))), ...added]
  // If there was no administrator before, the caller has the cluster secret and may repair the ACLs in any order.
  if (administratorsBy(before).length === 0 || administratorsBy(after).length > 0) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `After this change no user could change the rules again. ${REMEDY}`,
  )
}

/** @throws VltavaError POLICY_VIOLATION */
export function checkNotLastAdministrator({ image, rules }: AccessContext, name: string): void {
  const isOther = (principal: string): boolean => principal !== `User:${name}`
  if (!rules.isOn || [...rules.superUsers].some(isOther)) return
  const all = [...rules.superUsers, ...administratorsBy([...image.acls.values()])]
  if (all.length === 0 || all.some(isOther)) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `Only user ${JSON.stringify(name)} may change users and rules, so it cannot be deleted. ${REMEDY}`,
  )
}

function bindsAdministration({ resource, operation }: Acl): boolean {
  return resource === 'cluster' && (operation === 'alter' || operation === 'all')
}

/** The principals that may alter the cluster from at least one host. */
function administratorsBy(acls: readonly Acl[]): readonly string[] {
  const binding = acls.filter(bindsAdministration)
  const denied = new Set(
    binding
      .filter(({ permission }) => permission === 'deny')
      .map(({ principal, host }) => `${host} ${principal}`),
  )
  const principals = new PrincipalIndex(binding.map(({ principal }) => principal))
  const isDenied = ({ principal, host }: Acl): boolean =>
    [...principals.spellingsOf(principal), ANY_PRINCIPAL].some(
      (name) => denied.has(`${host} ${name}`) || denied.has(`${ACL_WILDCARD} ${name}`),
    )
  return binding
    .filter((acl) => acl.permission === 'allow' && !isDenied(acl))
    .map(({ principal }) => principal)
}
