// Decides what the caller of one request may do. An operation must be allowed by the ACLs and, if the caller logged in with a token of the
// cluster, also by that token's scopes. A scope grants a topic or a group; a `topic-key` scope grants only some keys of a topic. The file
// also has the special rules for the timer topic, and for the transactional ids of timers and of dead-letter replays.
import { type ClusterImage, EMPTY_IMAGE } from '../../core/metadata/cluster-image.ts'
import { AclIndex } from '../../core/security/acl-index.ts'
import {
  grantedKeys,
  keyScopesOf,
  OPERATION_BITS,
  OPERATIONS_BY_RESOURCE,
  type Operation,
  operationBitsOfScopes,
} from '../../core/security/operations.ts'
import { type WireError, wireError } from '../../formats/protocol/api.ts'
import { type Acl, type AclResource, CLUSTER_RESOURCE_NAME } from '../../model/acls.ts'
import { isProgressGroup, OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicId } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { ANONYMOUS_PRINCIPAL, type Login, OPERATOR_PRINCIPAL, type Scope } from '../../model/login.ts'
import { topicOfProgressGroup } from '../../model/queues/dead-letter-format.ts'
import { TIMER_TRANSACTIONAL_ID_PREFIX } from '../../model/timers.ts'
import { isCoordinatorTopic, TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { AuditEvent, AuditLog } from '../common/audit-log.ts'

const ERROR_BY_RESOURCE = {
  topic: 'TOPIC_AUTHORIZATION_FAILED',
  group: 'GROUP_AUTHORIZATION_FAILED',
  cluster: 'CLUSTER_AUTHORIZATION_FAILED',
  'transactional-id': 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
} as const

/**
 * The transactional ids of dead-letter replays start with "vltava-", like those that clients generate by default. So a prefixed ACL opens
 * the replay of a topic that the caller may not read only if its prefix is longer than that.
 */
const REPLAY_PREFIX_MIN_LENGTH = 'vltava-'.length + 1
const GENERATED_ID_SUFFIX = /-[\w-]{16}$/

export interface AclSource {
  readonly image: ClusterImage
  readonly audit: Pick<AuditLog, 'operationDenied'>
  /** The ACLs to check; null if none apply to the principal, as for a super user. The scopes of a login token apply even then. */
  aclsFor(principal: string): AclIndex | null
}

/** What a request that names keys may do in one topic. */
export interface KeyAccess {
  /** Set if no key at all is allowed. */
  readonly topicDenial: WireError | null
  check(key: Uint8Array | null): WireError | null
}

interface RequestToAuthorize {
  readonly caller: { readonly login: Pick<Login, 'principal' | 'scopes'> }
  readonly host: string
  readonly protocol: AuditEvent['protocol']
  readonly api: string
}

/**
 * Authorizes one request of either protocol. Each call reads the current ACLs and login, so a request that waited can check again
 * (SEC-28). `may*` methods return a boolean without auditing; `check*` methods return null or an audited error.
 */
export class Permissions {
  readonly #source: AclSource
  readonly #request: RequestToAuthorize

  constructor(source: AclSource, request: RequestToAuthorize) {
    this.#source = source
    this.#request = request
  }

  /**
   * The rules for timers come first. Then the token's scopes must allow the operation, and then the ACLs. For the transactional id of
   * someone else's replay, ACLs with a short prefix do not count. `create` on the cluster also allows creating a topic.
   */
  may(operation: Operation, resource: AclResource, name: string = CLUSTER_RESOURCE_NAME): boolean {
    if (resource === 'topic' && name === TIMERS_TOPIC) {
      // The timer topic has the timers of all topics, so no ACL allows reading it. Its leader checks `write` on each new timer's target.
      if (operation === 'read') return this.#isUnrestricted
      if (operation === 'write' || operation === 'describe')
        return this.mayOnAnyResource(operation, 'topic') && !this.#isDenied(operation, name)
    }
    // Brokers publish timers under these transactional ids. With one of them, a client could commit or abort a broker's transactions.
    if (
      resource === 'transactional-id' &&
      operation === 'write' &&
      name.startsWith(TIMER_TRANSACTIONAL_ID_PREFIX)
    )
      return this.#isUnrestricted
    if (!this.#isAllowedByTokenScopes(operation, resource, name)) return false
    if (resource === 'transactional-id' && this.#isForeignReplay(operation, name)) {
      const requester = { ...this.#client, prefixMinLength: REPLAY_PREFIX_MIN_LENGTH }
      return this.#acls?.allows(requester, operation, resource, name) ?? true
    }
    if (this.#acls?.allows(this.#client, operation, resource, name) ?? true) return true
    return resource === 'topic' && operation === 'create' && this.#isAllowedByClusterAcl('create', name)
  }

  /** Whether a caller that may alter the cluster still could if these ACLs were added. */
  mayAlterClusterWith(added: readonly Acl[]): boolean {
    const onCluster = added.filter(({ resource }) => resource === 'cluster')
    if (onCluster.length === 0 || this.#acls === null) return true
    // With an ACL on the cluster, allow.everyone.if.no.acl.found no longer applies to it.
    const acls = new AclIndex([...this.#source.image.acls.values(), ...onCluster])
    return acls.allows(this.#client, 'alter', 'cluster', CLUSTER_RESOURCE_NAME)
  }

  /** `delete` on the cluster allows deleting a topic, but not deleting its records. */
  mayDeleteTopic(name: string): boolean {
    return this.may('delete', 'topic', name) || this.#isAllowedByClusterAcl('delete', name)
  }

  checkDeleteTopic(name: string): WireError | null {
    return this.mayDeleteTopic(name) ? null : this.check('delete', 'topic', name)
  }

  checkDeleteTopicById(topicId: TopicId): WireError | null {
    const name = this.#source.image.topics.get(topicId)?.name
    return name !== undefined && this.mayDeleteTopic(name) ? null : this.checkById('delete', topicId)
  }

  allowedOperations(resource: AclResource, name?: string): readonly Operation[] {
    return OPERATIONS_BY_RESOURCE[resource].filter((operation) => this.may(operation, resource, name))
  }

  /** The allowed operations as a bit mask, for Kafka's authorized-operations response fields. */
  authorizedOperationBits(resource: AclResource, name?: string): number {
    return this.allowedOperations(resource, name).reduce(
      (bits, operation) => bits | OPERATION_BITS[operation],
      0,
    )
  }

  mayDescribe(topic: string): boolean {
    return this.may('describe', 'topic', topic)
  }

  /** As in Kafka, `describe` on the cluster lists all groups. */
  mayListGroup(groupId: string): boolean {
    return this.may('describe', 'group', groupId) || this.may('describe', 'cluster')
  }

  /**
   * Whether the caller may see the topic's partition leaders. For a coordinator's topic, `describe` on the cluster or on any group,
   * transactional id or topic is enough, because native clients locate coordinators through its leaders.
   */
  maySeeLeaders(topic: string): boolean {
    if (this.mayDescribe(topic) || this.#hasKeyScope(topic)) return true
    if (!isCoordinatorTopic(topic)) return false
    if (topic === TIMERS_TOPIC)
      return this.may('describe', 'cluster') || this.mayOnAnyResource('describe', 'topic')
    const coordinated = topic === OFFSETS_TOPIC ? 'group' : 'transactional-id'
    return this.may('describe', 'cluster') || this.mayOnAnyResource('describe', coordinated)
  }

  /** Returns null if allowed, else an error that does not reveal whether the resource exists (SEC-37). */
  check(operation: Operation, resource: AclResource, name: string = CLUSTER_RESOURCE_NAME): WireError | null {
    if (this.may(operation, resource, name)) return null
    const quoted = JSON.stringify(name.slice(0, TOPIC_NAME_MAX_CHARACTERS))
    return this.#deny(
      operation,
      resource,
      name,
      resource === 'cluster' ? 'the cluster' : `${resource} ${quoted}`,
    )
  }

  /** Authorizes by topic id. An unknown id is rejected, because the topic could appear before the request is served. */
  checkById(operation: Operation, topicId: TopicId): WireError | null {
    if (this === UNRESTRICTED) return null
    const name = this.#source.image.topics.get(topicId)?.name
    if (name === undefined)
      return wireError('UNKNOWN_TOPIC_ID', `This node knows no topic with the id ${topicId}.`)
    if (this.may(operation, 'topic', name)) return null
    // Denied. The error names the topic only if the caller may know its name.
    if (this.mayDescribe(name) || this.#hasKeyScope(name)) return this.check(operation, 'topic', name)
    return this.#deny(operation, 'topic', name, `the topic with the id ${topicId}`)
  }

  /** A `topic-key` scope allows a topic's offsets, but not `describe`, which also shows its jobs, timers and transactions. */
  checkOffsetsById(topicId: TopicId): WireError | null {
    const name = this.#source.image.topics.get(topicId)?.name
    return name !== undefined && this.#hasKeyScope(name) ? null : this.checkById('describe', topicId)
  }

  /** Whether only `topic-key` scopes give access to the topic. */
  isLimitedToKeys(topicId: TopicId): boolean {
    const name = this.#source.image.topics.get(topicId)?.name
    return name !== undefined && this.#hasKeyScope(name) && !this.mayDescribe(name)
  }

  /**
   * Like `checkById`, but `topic-key` scopes count too. Keys are checked one by one only if the token grants the operation through such
   * scopes alone. The ACLs must still allow it on the whole topic.
   */
  keyAccess(operation: 'read' | 'write', topicId: TopicId): KeyAccess {
    const name = this.#source.image.topics.get(topicId)?.name ?? ''
    const scopes = this.#keyScopes(name).filter(({ access }) => access === operation)
    if (scopes.length === 0 || this.#isAllowedByTokenScopes(operation, 'topic', name))
      return sameForAllKeys(this.checkById(operation, topicId))
    if (!this.#isAllowedByTopicAcls(operation, name))
      return sameForAllKeys(this.#deny(operation, 'topic', name, `the topic with the id ${topicId}`, true))
    const isGranted = grantedKeys(scopes)
    let denial: WireError | undefined
    const check = (key: Uint8Array | null): WireError | null => {
      if (isGranted(key)) return null
      denial ??= this.#deny(operation, 'topic', name, `a requested key of topic "${name}"`)
      return denial
    }
    return { topicDenial: null, check }
  }

  /** InitProducerId is allowed with `write` permission on any topic (KIP-679). */
  checkInitProducerId(): WireError | null {
    if (this.mayOnAnyResource('write', 'topic') || this.may('idempotent-write', 'cluster')) return null
    return this.#deny('write', 'topic', '', 'any topic')
  }

  /** Audits and refuses a request for an API that no ACL can allow. */
  denyApi(): WireError {
    this.#audit('cluster-action', 'cluster', CLUSTER_RESOURCE_NAME)
    return wireError(ERROR_BY_RESOURCE.cluster, `No rule can allow ${this.#request.api}.`)
  }

  /** Whether the operation is allowed on some resource of this type. Never use this to authorize a named resource. */
  mayOnAnyResource(operation: Operation, resource: AclResource): boolean {
    const { scopes } = this.#request.caller.login
    if (scopes?.every(({ name }) => !this.#isAllowedByTokenScopes(operation, resource, name))) return false
    return this.#acls?.allowsAnyResource(this.#client, operation, resource) ?? true
  }

  /**
   * Whether this is the transactional id of a dead-letter replay whose topic or progress group the caller may not access. A replay stores
   * its progress in a group, and uses that group's name as its transactional id.
   */
  #isForeignReplay(operation: Operation, id: string): boolean {
    if (!isProgressGroup(id) || this.#isUnrestricted) return false
    const topic = topicOfProgressGroup(id, this.#source.image.topicIds)
    // The exactly-once workers of a group named "replay.x" generate such ids too.
    if (topic === null) return !GENERATED_ID_SUFFIX.test(id)
    const needed = operation === 'describe' ? 'describe' : 'read'
    return !this.may(needed, 'topic', topic) || !this.may(needed, 'group', id)
  }

  mayDescribeEvery(resource: AclResource): boolean {
    const { scopes } = this.#request.caller.login
    return scopes === null && (this.#acls?.allowsEveryResource(this.#client, 'describe', resource) ?? true)
  }

  /** As in Kafka, `create` and `delete` on the cluster cover all topics. Unlike Kafka, a deny ACL on the topic still wins. */
  #isAllowedByClusterAcl(operation: 'create' | 'delete', topic: string): boolean {
    return !this.#isDenied(operation, topic) && this.may(operation, 'cluster')
  }

  #keyScopes(topic: string): readonly Scope[] {
    return keyScopesOf(this.#request.caller.login.scopes ?? [], topic)
  }

  #hasKeyScope(topic: string): boolean {
    return this.#keyScopes(topic).length > 0 && this.#isAllowedByTopicAcls('describe', topic)
  }

  #isAllowedByTopicAcls(operation: Operation, topic: string): boolean {
    return this.#acls?.allows(this.#client, operation, 'topic', topic) ?? true
  }

  #isDenied(operation: Operation, topic: string): boolean {
    return this.#acls?.denies(this.#client, operation, 'topic', topic) ?? false
  }

  /** null if no ACLs apply to the caller. */
  get #acls(): AclIndex | null {
    return this.#source.aclsFor(this.#request.caller.login.principal)
  }

  get #client(): { readonly principal: string; readonly host: string } {
    return { principal: this.#request.caller.login.principal, host: this.#request.host }
  }

  get #isUnrestricted(): boolean {
    const { scopes } = this.#request.caller.login
    return scopes === null && this.#acls === null
  }

  #isAllowedByTokenScopes(operation: Operation, resource: AclResource, name: string): boolean {
    const { scopes } = this.#request.caller.login
    return (
      scopes === null || (operationBitsOfScopes(scopes, resource, name) & OPERATION_BITS[operation]) !== 0
    )
  }

  /** Audits a denial and returns its error. `isInScope` says that the token covers the operation, so that the remedy is an ACL. */
  #deny(
    operation: Operation,
    resource: AclResource,
    name: string,
    description: string,
    isInScope = this.#isAllowedByTokenScopes(operation, resource, name),
  ): WireError {
    this.#audit(operation, resource, name)
    const { principal } = this.#request.caller.login
    const aclRemedy = `${principal === ANONYMOUS_PRINCIPAL ? 'Log in, or ask' : 'Ask'} an administrator for a rule (vltava acl add).`
    const tokenRemedy =
      resource === 'topic' && this.#keyScopes(name).length > 0
        ? 'Its token covers only some keys: with read for get and reads with "keys", with write for append.'
        : 'Its token does not cover that; use one that does.'
    const remedy = isInScope ? aclRemedy : tokenRemedy
    return wireError(
      ERROR_BY_RESOURCE[resource],
      `${principal} lacks the right "${operation}" on ${description}. ${remedy}`,
    )
  }

  #audit(operation: Operation, resource: AclResource, resourceName: string): void {
    const { caller, host: remoteAddress, protocol, api } = this.#request
    const { principal } = caller.login
    const event = { protocol, remoteAddress, principal, api, operation, resource, resourceName }
    this.#source.audit.operationDenied(event)
  }
}

function sameForAllKeys(topicDenial: WireError | null): KeyAccess {
  return { topicDenial, check: () => topicDenial }
}

/** The permissions of a caller to whom neither ACLs nor token scopes apply, such as another broker or a super user. */
export const UNRESTRICTED: Permissions = new Permissions(
  { image: EMPTY_IMAGE, audit: { operationDenied() {} }, aclsFor: () => null },
  {
    caller: { login: { principal: OPERATOR_PRINCIPAL, scopes: null } },
    host: '',
    protocol: 'native',
    api: '',
  },
)
