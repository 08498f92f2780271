// Plans the ACL changes of `vltava apply`. They come in an order in which nobody ever has a permission that neither the old nor the new
// ACLs give:
// 1. Add deny ACLs, then allow ACLs.
// 2. Remove allow ACLs, then deny ACLs.
// A caller that prunes its own permission to change ACLs can send no further request. So that ACL is the last of the allow ACLs, and goes
// in one request with the deny ACLs.
import type { Permissions } from '../../client/admin/permissions.ts'
import { ACL_WILDCARD, type Acl, ANY_PRINCIPAL, aclKey, affectsClusterAlter } from '../../model/acls.ts'
import { ACLS_MAX } from '../../model/limits.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import { formatCount } from '../terminal/output.ts'
import type { Plan } from './changes.ts'
import type { Located } from './desired-state.ts'

export function planAcls(
  plan: Plan,
  desired: readonly Located<Acl>[],
  { acls, permissions }: { readonly acls: readonly Acl[]; readonly permissions: Permissions },
  prunes: boolean,
): void {
  const wanted = desired.map(({ value }) => value)
  const existingKeys = new Set(acls.map(aclKey))
  const wantedKeys = new Set(wanted.map(aclKey))
  const principals = new PrincipalIndex([...acls, ...wanted].map(({ principal }) => principal))
  const callerNames = permissions.isEnforced
    ? [ANY_PRINCIPAL, ...principals.namesOfClient(permissions.principal)]
    : []
  const isCallers = (acl: Acl): boolean => callerNames.includes(acl.principal)
  const added = desired.filter(({ value }) => !existingKeys.has(aclKey(value)))
  for (const { value: acl, line } of added.toSorted(
    (a, b) => Number(isAllow(a.value)) - Number(isAllow(b.value)),
  )) {
    const deniesCaller = !isAllow(acl) && isCallers(acl)
    if (deniesCaller && affectsClusterAlter(acl) && acl.host === ACL_WILDCARD)
      plan.problems.push({
        line,
        message: `This ACL would stop ${permissions.principal} from changing ACLs before the run is complete. Remove it, or apply the file as a super user or another administrator.`,
      })
    plan.changes.push({
      action: 'add-acl',
      acl,
      warnings: deniesCaller ? [`This also denies you, ${permissions.principal}.`] : [],
    })
  }
  if (acls.length + added.length > ACLS_MAX)
    plan.problems.push({
      line: null,
      message: `The cluster would have more than ${formatCount(ACLS_MAX)} ACLs, which is its limit. Remove ACLs first, or use prefixes.`,
    })
  if (added.length > 0 && !permissions.isAuthorizerOn)
    plan.warnings.push('The ACLs have no effect yet, because the brokers run without authorizer=on.')

  // Removing an ACL removes it in every spelling of its certificate subject, including one that the file wants.
  const isWantedInAnySpelling = (acl: Acl): boolean =>
    principals.spellingsOf(acl.principal).some((principal) => wantedKeys.has(aclKey({ ...acl, principal })))
  const unlisted = acls.filter((acl) => !isWantedInAnySpelling(acl))
  if (!prunes) {
    for (const acl of unlisted) plan.extras.push({ kind: 'acls', acl })
    return
  }
  const removalStep = (acl: Acl): number =>
    isAllow(acl) ? Number(isCallers(acl) && affectsClusterAlter(acl)) : 2
  for (const acl of unlisted.toSorted((a, b) => removalStep(a) - removalStep(b))) {
    const warnings = isAllow(acl)
      ? isCallers(acl)
        ? [`This takes a permission from you, ${permissions.principal}.`]
        : []
      : ['Without it, allow ACLs may grant this.']
    plan.changes.push({
      action: 'remove-acl',
      acl,
      warnings,
      ...(removalStep(acl) === 1 && { mayLockOut: true }),
    })
  }
}

function isAllow({ permission }: Acl): boolean {
  return permission === 'allow'
}
