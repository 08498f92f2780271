// A node's entry point to authorization, for all protocols. It decides whether ACLs apply to a client at all, keeps an index of the ACLs in
// the current metadata, and creates the `Permissions` object that checks one request.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { AuthorizerSettings } from '../../core/metadata/settings/current-settings.ts'
import { AclIndex, AclPrincipals, type PrincipalPredicate } from '../../core/security/acl-index.ts'
import { VltavaError } from '../../model/errors.ts'
import { CACHED_CERT_SUBJECTS_MAX } from '../../model/limits.ts'
import { type Login, OPERATOR_PRINCIPAL } from '../../model/login.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import type { AuditEvent, AuditLog } from '../common/audit-log.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'
import { type RemoteEndpoint, remoteIp } from '../common/remote-ip.ts'
import { type AclSource, Permissions } from './permissions.ts'

type Caller = RemoteEndpoint & { readonly login: Login }

export class Authorizer implements AclSource {
  readonly isOn: boolean
  readonly superUsers: ReadonlySet<string>
  readonly audit: AuditLog
  readonly #allowsEveryoneIfNoAcl: boolean
  readonly #metadata: MetadataCache
  readonly #superUserIndex: PrincipalIndex
  readonly #superUserCache = new Map<string, boolean>()
  readonly #hostByCaller = new WeakMap<Caller, string>()
  #aclCache: { readonly acls: ClusterImage['acls']; readonly index: AclIndex } | null = null
  #principalsCache: { readonly acls: ClusterImage['acls']; readonly principals: AclPrincipals } | null = null

  constructor(options: AuthorizerSettings & { readonly metadata: MetadataCache; readonly audit: AuditLog }) {
    this.isOn = options.isOn
    this.superUsers = options.superUsers
    this.#superUserIndex = new PrincipalIndex(options.superUsers)
    this.#allowsEveryoneIfNoAcl = options.allowsEveryoneIfNoAcl
    this.audit = options.audit
    this.#metadata = options.metadata
  }

  /** Throws the retriable BROKER_FENCED until the metadata is loaded (SEC-38). */
  get image(): ClusterImage {
    const { image } = this.#metadata
    if (image !== null) return image
    throw new VltavaError('BROKER_FENCED', 'This node has not loaded the rules yet; try again.')
  }

  /**
   * Whether this client needs authorization checks. A login token's *scopes* limit what it allows, and apply even while ACLs are disabled.
   */
  needsAuthorization({ principal, scopes }: Login): boolean {
    return scopes !== null || this.#isSubjectToAcls(principal)
  }

  /** null if no ACL restricts the principal: ACLs are off, or it is a super user, or the *operator*, who has the cluster secret. */
  aclsFor(principal: string): AclIndex | null {
    if (!this.#isSubjectToAcls(principal)) return null
    const { acls } = this.image
    if (this.#aclCache?.acls !== acls)
      this.#aclCache = {
        acls,
        index: new AclIndex(acls.values(), { allowsEveryoneIfNoAcl: this.#allowsEveryoneIfNoAcl }),
      }
    return this.#aclCache.index
  }

  /** Whether the permissions of any principal that is subject to ACLs pass the test. */
  somePrincipal(test: PrincipalPredicate): boolean {
    if (!this.isOn) return false
    const { acls } = this.image
    if (this.#principalsCache?.acls !== acls) {
      const principals = new AclPrincipals([...acls.values()], {
        allowsEveryoneIfNoAcl: this.#allowsEveryoneIfNoAcl,
        isRestricted: (principal) => this.#isSubjectToAcls(principal),
      })
      this.#principalsCache = { acls, principals }
    }
    return this.#principalsCache.principals.some(test)
  }

  permissionsFor(caller: Caller, protocol: AuditEvent['protocol'], api: string): Permissions {
    return new Permissions(this, { caller, host: this.#cachedHost(caller), protocol, api })
  }

  #isSubjectToAcls(principal: string): boolean {
    return this.isOn && principal !== OPERATOR_PRINCIPAL && !this.#isSuperUser(principal)
  }

  /** A principal with "=" may be the subject of a certificate, which has several spellings. So its result is cached. */
  #isSuperUser(principal: string): boolean {
    if (!principal.includes('=')) return this.superUsers.has(principal)
    let isSuperUser = this.#superUserCache.get(principal)
    if (isSuperUser === undefined) {
      isSuperUser = this.#superUserIndex.namesOfClient(principal).some((name) => this.superUsers.has(name))
      if (this.#superUserCache.size >= CACHED_CERT_SUBJECTS_MAX) this.#superUserCache.clear()
      this.#superUserCache.set(principal, isSuperUser)
    }
    return isSuperUser
  }

  #cachedHost(caller: Caller): string {
    let host = this.#hostByCaller.get(caller)
    if (host === undefined) {
      host = remoteIp(caller)
      this.#hostByCaller.set(caller, host)
    }
    return host
  }
}
