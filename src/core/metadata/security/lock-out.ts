// Rejects changes that would leave no principal able to administer users and ACLs. Principals without a SCRAM user count, since
// they may authenticate with a certificate or JWT.
import { type Acl, ANY_PRINCIPAL, aclKey } from '../../../model/acls.ts'
import { VltavaError } from '../../../model/errors.ts'
import { ALL_IPV4_BITS, networkBits } from '../../../model/ip-address.ts'
import { PrincipalIndex } from '../../../model/principal-matching.ts'
import type { AccessContext, AuthorizerConfig } from './access-decision.ts'

const LOCK_OUT_HINT = 'First allow another principal to alter the cluster, or name one in super.users.'

export function checkAdministratorRemains(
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

export function checkNotLastAdministrator({ image, authorizer }: AccessContext, name: string): void {
  const isOther = (principal: string): boolean => principal !== `User:${name}`
  if (!authorizer.isOn || [...authorizer.superUsers].some(isOther)) return
  const all = [...authorizer.superUsers, ...administrators([...image.acls.values()], authorizer)]
  if (all.length === 0 || all.some(isOther)) return
  throw new VltavaError(
    'POLICY_VIOLATION',
    `Only user ${JSON.stringify(name)} may change users and rules, so it cannot be deleted. ${LOCK_OUT_HINT}`,
  )
}

export function affectsClusterAlter({ resource, operation }: Acl): boolean {
  return resource === 'cluster' && (operation === 'alter' || operation === 'all')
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
