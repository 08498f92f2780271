// Operations as bit masks, and what an ACL or a token's scope allows. A login token can also limit its client to certain record keys of a
// topic, with `topic-key` scopes that name a key or a key prefix.
import { equalBytes } from '../../base/bytes.ts'
import { ACL_OPERATIONS, type AclOperation, type AclResource } from '../../model/acls.ts'
import type { Scope } from '../../model/login.ts'
import { isCoordinatorTopic, isInternalTopicName } from '../../model/topic-name.ts'

export type Operation = Exclude<AclOperation, 'all'>

/** The operations that apply to each resource type, in Vltava or in Kafka. */
export const OPERATIONS_BY_RESOURCE: Readonly<Record<AclResource, readonly Operation[]>> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs'],
  group: ['read', 'delete', 'describe', 'describe-configs', 'alter-configs'],
  cluster: [
    'create',
    'alter',
    'describe',
    'cluster-action',
    'describe-configs',
    'alter-configs',
    'idempotent-write',
  ],
  'transactional-id': ['write', 'describe'],
}

/** Kafka's numeric code of the ACL operation `all`; the other operations follow consecutively. */
const FIRST_OPERATION_CODE = 2

/** Bit n is Kafka's operation code n, as in its `authorizedOperations` fields. */
export const OPERATION_BITS = Object.fromEntries(
  ACL_OPERATIONS.map((operation, i) => [
    operation,
    operation === 'all' ? -1 : 1 << (FIRST_OPERATION_CODE + i),
  ]),
) as Readonly<Record<AclOperation, number>>

/** The bit mask of an operation and those it implies (Read implies Describe). As in Kafka, only ALLOW ACLs imply. */
export function impliedOperationBits(operation: AclOperation): number {
  const bits = OPERATION_BITS[operation]
  if (operation === 'alter-configs') return bits | OPERATION_BITS['describe-configs']
  return bits & (OPERATION_BITS.read | OPERATION_BITS.write | OPERATION_BITS.delete | OPERATION_BITS.alter)
    ? bits | OPERATION_BITS.describe
    : bits
}

/** Operations that a prefix or wildcard may grant: never Read on a coordinator's topic (SEC-22). */
export function patternGrantableOperationBits(resource: AclResource, name: string): number {
  return resource === 'topic' && isCoordinatorTopic(name) ? ~OPERATION_BITS.read : OPERATION_BITS.all
}

/** The operations that an auth token's scopes allow, as a bit mask. `*` is literal, as scopes may contain user input. */
export function operationBitsOfScopes(scopes: readonly Scope[], resource: AclResource, name: string): number {
  let bits = 0
  for (const scope of scopes) {
    if (scope.resource !== resource) continue
    // Groups have no `write` operation: committing offsets needs `read`.
    const granted = impliedOperationBits(resource === 'group' ? 'read' : scope.access)
    if (name === scope.name) bits |= granted
    else if (scope.isPrefix && name.startsWith(scope.name))
      bits |= granted & patternGrantableOperationBits(resource, name)
  }
  return bits
}

type KeyPredicate = (key: Uint8Array | null) => boolean

/** The keys of internal topics belong to the brokers, so no `topic-key` scope applies to them. */
export function keyScopesOf(scopes: readonly Scope[], topic: string): readonly Scope[] {
  if (isInternalTopicName(topic)) return []
  return scopes.filter(
    ({ resource, name, isPrefix }) =>
      resource === 'topic-key' && (isPrefix ? topic.startsWith(name) : topic === name),
  )
}

/**
 * Returns a test for whether the scopes grant a key. It compares bytes, because decoding would turn different invalid keys into the same
 * text.
 */
export function grantedKeys(keyScopes: readonly Scope[]): KeyPredicate {
  const encoder = new TextEncoder()
  const exact = keyScopes.flatMap(({ key }) => (key ? [encoder.encode(key)] : []))
  const prefixes = keyScopes.flatMap(({ keyPrefix }) => (keyPrefix ? [encoder.encode(keyPrefix)] : []))
  return (key) =>
    key !== null &&
    (exact.some((granted) => equalBytes(granted, key)) ||
      prefixes.some((prefix) => equalBytes(prefix, key.subarray(0, prefix.length))))
}
