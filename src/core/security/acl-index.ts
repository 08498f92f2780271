// Evaluates ACLs. An operation is denied unless an ACL allows it, and a DENY ACL overrides any ALLOW. The exception is
// allow.everyone.if.no.acl.found, which opens the resources that no ACL of any principal applies to.
//
// Operations are bits in a mask. A principal with `=` in it is the subject of a certificate, which ACLs can spell in several ways.
import { countWhile } from '../../base/collections.ts'
import { ACL_WILDCARD, type Acl, type AclResource, ANY_PRINCIPAL } from '../../model/acls.ts'
import { isIpRange, networkBits } from '../../model/ip-address.ts'
import { CACHED_CERT_SUBJECTS_MAX, CACHED_CLIENT_HOSTS_MAX } from '../../model/limits.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import {
  impliedOperationBits,
  OPERATION_BITS,
  type Operation,
  patternGrantableOperationBits,
} from './operations.ts'

interface Requester {
  readonly principal: string
  /** The client's IP address, normalized by `canonicalIp`. */
  readonly host: string
}

interface OperationMasks {
  allowed: number
  denied: number
}

/** The client's address, and the operations of the ACLs that have matched it so far. */
interface Evaluation extends OperationMasks {
  readonly host: string
  /** The CIDR ranges in ACLs that contain `host`. */
  readonly ranges: readonly string[]
  /** Shorter prefixes grant nothing. */
  readonly prefixMinLength: number
}

type OperationsByHost = Map<string, OperationMasks>

interface PrefixAcls {
  readonly prefix: string
  readonly operationsByHost: OperationsByHost
  /** The longest other ACL prefix that this prefix starts with, or null. */
  readonly parent: PrefixAcls | null
}

/** Appended to an ACL prefix to get a resource name that no more specific ACL matches, as ACL names contain no newline. */
const UNMATCHED_SUFFIX = '\n'

/** An immutable snapshot of the ACLs. Each principal's ACLs are indexed on its first request, so an ACL change is cheap. */
export class AclIndex {
  readonly #aclsByPrincipal = new Map<string, Acl[]>()
  readonly #resourceAclsByPrincipal = new Map<string, Partial<Record<AclResource, ResourceAcls>>>()
  /** Matches certificate subjects to ACL principals. Built on first use. */
  #principalIndex: PrincipalIndex | null = null
  /** Caches the ACL principals that match each certificate subject. */
  readonly #principalsBySubject = new Map<string, readonly string[]>()
  readonly #hostRanges = new HostRangeIndex()
  readonly #allowsEveryoneIfNoAcl: boolean
  /** The ACLs of all principals together. Built on first use. */
  readonly #allAclsByResource: Partial<Record<AclResource, ResourceAcls>> = {}

  constructor(acls: Iterable<Acl>, { allowsEveryoneIfNoAcl = false } = {}) {
    this.#allowsEveryoneIfNoAcl = allowsEveryoneIfNoAcl
    for (const acl of acls) {
      this.#hostRanges.add(acl.host)
      const own = this.#aclsByPrincipal.get(acl.principal)
      if (own === undefined) this.#aclsByPrincipal.set(acl.principal, [acl])
      else own.push(acl)
    }
  }

  /**
   * With `prefixMinLength`, ACLs with a shorter prefix can only deny. It keeps an ACL for the prefix `vltava-`, which is meant for
   * generated transactional ids, from also allowing the ids with which other people's dead letters are replayed.
   */
  allows(
    { principal, host, prefixMinLength }: Requester & { readonly prefixMinLength?: number },
    operation: Operation,
    resource: AclResource,
    name: string,
  ): boolean {
    if (this.#isOpenToEveryone(resource, name))
      return (patternGrantableOperationBits(resource, name) & OPERATION_BITS[operation]) !== 0
    const masks = this.#startEvaluation(host, prefixMinLength)
    if (!principal.includes('=')) this.#aclsFor(principal, resource)?.evaluate(name, masks)
    else
      for (const one of this.#matchingPrincipals(principal))
        this.#aclsFor(one, resource)?.evaluate(name, masks)
    this.#aclsFor(ANY_PRINCIPAL, resource)?.evaluate(name, masks)
    return (masks.allowed & ~masks.denied & OPERATION_BITS[operation]) !== 0
  }

  /** Whether the ACLs allow the operation on some resource name, even one that does not exist. It tries one name for each allow ACL. */
  allowsAnyResource(requester: Requester, operation: Operation, resource: AclResource): boolean {
    if (this.#isOpenToEveryone(resource, UNMATCHED_SUFFIX)) return true
    const grants = (acl: Acl): boolean =>
      acl.resource === resource &&
      acl.permission === 'allow' &&
      (impliedOperationBits(acl.operation) & OPERATION_BITS[operation]) !== 0 &&
      this.allows(
        requester,
        operation,
        resource,
        acl.pattern === 'prefixed' ? acl.name + UNMATCHED_SUFFIX : acl.name,
      )
    const principals = [...this.#matchingPrincipals(requester.principal), ANY_PRINCIPAL]
    return principals.some((principal) => this.#aclsByPrincipal.get(principal)?.some(grants))
  }

  /** Whether the ACLs allow the operation on every name, existing or not. It tries one name for each ACL, and one that no ACL names. */
  allowsEveryResource(requester: Requester, operation: Operation, resource: AclResource): boolean {
    const allows = (name: string): boolean => this.allows(requester, operation, resource, name)
    const isAllowedAt = (acl: Acl): boolean =>
      acl.resource !== resource || allows(acl.pattern === 'prefixed' ? acl.name + UNMATCHED_SUFFIX : acl.name)
    // With allow.everyone.if.no.acl.found, the ACL of another principal closes a resource too.
    const principals = this.#allowsEveryoneIfNoAcl
      ? [...this.#aclsByPrincipal.keys()]
      : [...this.#matchingPrincipals(requester.principal), ANY_PRINCIPAL]
    return (
      allows(UNMATCHED_SUFFIX) &&
      principals.every((one) => this.#aclsByPrincipal.get(one)?.every(isAllowedAt) ?? true)
    )
  }

  /** Whether an ACL denies the operation, as opposed to none allowing it. */
  denies({ principal, host }: Requester, operation: Operation, resource: AclResource, name: string): boolean {
    const masks = this.#startEvaluation(host)
    for (const one of [...this.#matchingPrincipals(principal), ANY_PRINCIPAL])
      this.#aclsFor(one, resource)?.evaluate(name, masks)
    return (masks.denied & OPERATION_BITS[operation]) !== 0
  }

  #startEvaluation(host: string, prefixMinLength = 0): Evaluation {
    return { allowed: 0, denied: 0, host, ranges: this.#hostRanges.rangesContaining(host), prefixMinLength }
  }

  #isOpenToEveryone(resource: AclResource, name: string): boolean {
    if (!this.#allowsEveryoneIfNoAcl) return false
    this.#allAclsByResource[resource] ??= new ResourceAcls(
      resource,
      [...this.#aclsByPrincipal.values()].flat(),
    )
    return !this.#allAclsByResource[resource].appliesTo(name)
  }

  #matchingPrincipals(principal: string): readonly string[] {
    if (!principal.includes('=')) return [principal]
    let spellings = this.#principalsBySubject.get(principal)
    if (spellings === undefined) {
      this.#principalIndex ??= new PrincipalIndex(this.#aclsByPrincipal.keys())
      spellings = this.#principalIndex.namesOfClient(principal)
      if (this.#principalsBySubject.size >= CACHED_CERT_SUBJECTS_MAX) this.#principalsBySubject.clear()
      this.#principalsBySubject.set(principal, spellings)
    }
    return spellings
  }

  #aclsFor(principal: string, resource: AclResource): ResourceAcls | null {
    const byResource = this.#resourceAclsByPrincipal.get(principal)
    const known = byResource?.[resource]
    if (known !== undefined) return known
    const own = this.#aclsByPrincipal.get(principal)
    if (own === undefined) return null
    const created = new ResourceAcls(resource, own)
    this.#resourceAclsByPrincipal.set(principal, { ...byResource, [resource]: created })
    return created
  }
}

/** The ACLs of one principal, or of all, for one resource type. */
class ResourceAcls {
  readonly #resource: AclResource
  readonly #aclsByLiteralName = new Map<string, OperationsByHost>()
  /** The prefixed ACLs, sorted by prefix for binary search. */
  readonly #prefixes: PrefixAcls[] = []

  constructor(resource: AclResource, acls: readonly Acl[]) {
    this.#resource = resource
    const prefixes = new Map<string, OperationsByHost>()
    for (const acl of acls) {
      if (acl.resource !== resource) continue
      const names = acl.pattern === 'literal' ? this.#aclsByLiteralName : prefixes
      const hosts: OperationsByHost = names.get(acl.name) ?? new Map()
      const masks = hosts.get(acl.host) ?? { allowed: 0, denied: 0 }
      if (acl.permission === 'allow') masks.allowed |= impliedOperationBits(acl.operation)
      else masks.denied |= OPERATION_BITS[acl.operation]
      names.set(acl.name, hosts.set(acl.host, masks))
    }
    for (const prefix of [...prefixes.keys()].sort())
      this.#prefixes.push({
        prefix,
        operationsByHost: prefixes.get(prefix)!,
        parent: this.#longestPrefixOf(prefix),
      })
  }

  /** Whether any ACL applies to the resource, whatever its host, operation and permission. */
  appliesTo(name: string): boolean {
    const literals = this.#aclsByLiteralName
    return literals.has(name) || literals.has(ACL_WILDCARD) || this.#longestPrefixOf(name) !== null
  }

  /**
   * Adds the operations that these ACLs allow or deny on the resource to `masks`. A wildcard or a prefix can allow only `grantableBits`,
   * which never include reading a coordinator's topic.
   */
  evaluate(name: string, masks: Evaluation): void {
    const grantableBits = patternGrantableOperationBits(this.#resource, name)
    addAclOperations(masks, this.#aclsByLiteralName.get(name), OPERATION_BITS.all)
    addAclOperations(masks, this.#aclsByLiteralName.get(ACL_WILDCARD), grantableBits)
    for (let prefix = this.#longestPrefixOf(name); prefix !== null; prefix = prefix.parent)
      addAclOperations(
        masks,
        prefix.operationsByHost,
        prefix.prefix.length < masks.prefixMinLength ? 0 : grantableBits,
      )
  }

  /** Finds the longest ACL prefix of `name`: binary search for the last prefix at or before it, then follow `parent`. */
  #longestPrefixOf(name: string): PrefixAcls | null {
    const count = countWhile(this.#prefixes.length, (i) => this.#prefixes[i]!.prefix <= name)
    let prefix = count === 0 ? null : this.#prefixes[count - 1]!
    while (prefix !== null && !name.startsWith(prefix.prefix)) prefix = prefix.parent
    return prefix
  }
}

function addAclOperations(
  masks: Evaluation,
  hosts: OperationsByHost | undefined,
  grantableBits: number,
): void {
  if (hosts === undefined) return
  addMasks(masks, hosts.get(masks.host), grantableBits)
  addMasks(masks, hosts.get(ACL_WILDCARD), grantableBits)
  for (const range of masks.ranges) addMasks(masks, hosts.get(range), grantableBits)
}

function addMasks(masks: OperationMasks, added: OperationMasks | undefined, grantableBits: number): void {
  if (added === undefined) return
  masks.allowed |= added.allowed & grantableBits
  masks.denied |= added.denied
}

const NO_RANGES: readonly string[] = []

/** Finds the CIDR ranges among the hosts of ACLs that contain a client's address, in a time independent of their number. */
class HostRangeIndex {
  // The ranges by their network prefix, as a string of bits. A lookup tries each prefix of the address's bits.
  readonly #rangesByBits = new Map<string, Set<string>>()
  readonly #rangesByAddress = new Map<string, readonly string[]>()

  /** Add all hosts before the first lookup. */
  add(host: string): void {
    if (!isIpRange(host)) return
    const bits = networkBits(host)
    this.#rangesByBits.set(bits, (this.#rangesByBits.get(bits) ?? new Set<string>()).add(host))
  }

  rangesContaining(address: string): readonly string[] {
    if (this.#rangesByBits.size === 0) return NO_RANGES
    let ranges = this.#rangesByAddress.get(address)
    if (ranges === undefined) {
      const bits = networkBits(address)
      const prefixes = Array.from(bits, (_, i) => bits.slice(0, i + 1))
      ranges = prefixes.flatMap((prefix) => [...(this.#rangesByBits.get(prefix) ?? [])])
      if (this.#rangesByAddress.size >= CACHED_CLIENT_HOSTS_MAX) this.#rangesByAddress.clear()
      this.#rangesByAddress.set(address, ranges)
    }
    return ranges
  }
}

export type PrincipalPredicate = (
  may: (operation: Operation, resource: AclResource, name: string) => boolean,
) => boolean

/**
 * A principal may connect from any host, so every allow ACL counts, and a deny ACL only if it applies to all hosts. Two made-up addresses
 * achieve that: each query comes from REQUESTING_HOST, and each deny ACL for particular hosts is moved to OTHER_HOST.
 */
const REQUESTING_HOST = '0.0.0.1'
const OTHER_HOST = '0.0.0.2'

/**
 * Answers whether any principal has a given combination of permissions. Records and configs do not say who wrote them. So before the broker
 * acts on one with its own, higher permissions, it must consider everyone who could have written it.
 */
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
