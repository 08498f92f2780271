// Answers whether any principal has a given combination of permissions. Records and configs do not say who wrote them. So before the broker
// acts on one with its own, higher permissions, it must consider everyone who could have written it.
import { ACL_WILDCARD, type Acl, type AclResource, ANY_PRINCIPAL } from '../../model/acls.ts'
import { AclIndex } from './acl-index.ts'
import type { Operation } from './operations.ts'

export type PrincipalPredicate = (
  may: (operation: Operation, resource: AclResource, name: string) => boolean,
) => boolean

/**
 * A principal may connect from any host, so every allow ACL counts, and a deny ACL only if it applies to all hosts. Two made-up addresses
 * achieve that: each query comes from REQUESTING_HOST, and each deny ACL for particular hosts is moved to OTHER_HOST.
 */
const REQUESTING_HOST = '0.0.0.1'
const OTHER_HOST = '0.0.0.2'

export class AclPrincipals {
  readonly #index: AclIndex
  readonly #principals: readonly string[]

  constructor(
    acls: readonly Acl[],
    options: {
      readonly allowsEveryoneIfNoAcl: boolean
      /** Whether ACLs apply to the principal. The others, such as super users, may do everything anyway, and are not considered. */
      readonly isRestricted: (principal: string) => boolean
    },
  ) {
    const hostOf = ({ permission, host }: Acl): string =>
      permission === 'allow' || host === ACL_WILDCARD ? ACL_WILDCARD : OTHER_HOST
    this.#index = new AclIndex(
      acls.map((acl) => ({ ...acl, host: hostOf(acl) })),
      options,
    )
    // The wildcard stands for the principals that no ACL names.
    this.#principals = [...new Set([ANY_PRINCIPAL, ...acls.map(({ principal }) => principal)])].filter(
      options.isRestricted,
    )
  }

  some(test: PrincipalPredicate): boolean {
    return this.#principals.some((principal) =>
      test((operation, resource, name) =>
        this.#index.allows({ principal, host: REQUESTING_HOST }, operation, resource, name),
      ),
    )
  }
}
