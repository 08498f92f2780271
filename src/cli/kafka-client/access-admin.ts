// Reads a Kafka cluster's ACLs, users and quotas, and creates ACLs, for `vltava migrate`. A cluster may lack the APIs for reading, or deny
// them. The result is then `unreadable` with the reason, instead of an exception.
import { createAclsApi, describeAclsApi } from '../../formats/kafka-wire/apis/acls.ts'
import {
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../formats/kafka-wire/apis/users.ts'
import { ACL_OPERATIONS, ACL_PATTERNS, ACL_PERMISSIONS, ACL_RESOURCES, type Acl } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { KAFKA_ACLS_AT_ONCE_MAX } from '../../model/limits.ts'
import { chunksOf, type KafkaCluster } from './kafka-cluster.ts'

/** Like an Acl, but it may name a resource type or an operation that only Kafka has. */
export type KafkaAcl = Readonly<Record<keyof Acl, string>>
export type Listed<T> = readonly T[] | { readonly unreadable: string }

const SECURITY_DISABLED = 54
const ANY = 1
/** The names of each of Kafka's enums, by their code. */
const ENUMS = {
  resource: ['unknown', 'any', ...ACL_RESOURCES, 'delegation-token', 'user'],
  operation: ['unknown', 'any', ...ACL_OPERATIONS, 'create-tokens', 'describe-tokens', 'two-phase-commit'],
  permission: ['unknown', 'any', ...ACL_PERMISSIONS],
  pattern: ['unknown', 'any', 'match', ...ACL_PATTERNS],
} as const

export function describeAcls(cluster: KafkaCluster): Promise<Listed<KafkaAcl>> {
  return readIfAllowed(cluster, async () => {
    const filter = { resourceTypeFilter: ANY, patternTypeFilter: ANY, operation: ANY, permissionType: ANY }
    const response = await cluster.send(null, [describeAclsApi, 1, 3], filter)
    if (response.errorCode === SECURITY_DISABLED) return []
    cluster.check(response, 'describe its ACLs')
    return response.resources.flatMap(({ resourceType, resourceName, patternType, acls }) =>
      acls.map(({ principal, host, operation, permissionType }) => ({
        principal,
        host,
        name: resourceName,
        resource: ENUMS.resource[resourceType] ?? 'unknown',
        pattern: ENUMS.pattern[patternType] ?? 'unknown',
        operation: ENUMS.operation[operation] ?? 'unknown',
        permission: ENUMS.permission[permissionType] ?? 'unknown',
      })),
    )
  })
}

/** Creates the ACLs in the given order. Creating an ACL that exists changes nothing. */
export async function createAcls(cluster: KafkaCluster, acls: readonly Acl[]): Promise<void> {
  for (const chunk of chunksOf(acls, KAFKA_ACLS_AT_ONCE_MAX)) {
    const creations = chunk.map((acl) => ({
      principal: acl.principal,
      host: acl.host,
      resourceName: acl.name,
      resourceType: ENUMS.resource.indexOf(acl.resource),
      resourcePatternType: ENUMS.pattern.indexOf(acl.pattern),
      operation: ENUMS.operation.indexOf(acl.operation),
      permissionType: ENUMS.permission.indexOf(acl.permission),
    }))
    await cluster.retrying(async () => {
      const { results } = await cluster.send(null, [createAclsApi, 1, 3], { creations })
      for (const [i, result] of results.entries())
        cluster.check(result, `create an ACL for ${chunk[i]?.principal}`)
    })
  }
}

export function listScramUsers(cluster: KafkaCluster): Promise<Listed<string>> {
  return readIfAllowed(cluster, async () => {
    const response = await cluster.send(null, [describeUserScramCredentialsApi, 0, 0], { users: null })
    cluster.check(response, 'list its users')
    return response.results.map(({ user }) => user).sort()
  })
}

/** Each quota as text, such as `user=alice: producer_byte_rate=1000`. */
export function listQuotas(cluster: KafkaCluster): Promise<Listed<string>> {
  return readIfAllowed(cluster, async () => {
    const response = await cluster.send(null, [describeClientQuotasApi, 0, 1], {})
    cluster.check(response, 'list its quotas')
    return (response.entries ?? []).map(({ entity, values }) => {
      const names = entity.map(({ entityType, entityName }) => `${entityType}=${entityName ?? '<default>'}`)
      return `${names.join(' ')}: ${values.map(({ key, value }) => `${key}=${value}`).join(' ')}`
    })
  })
}

async function readIfAllowed<T>(
  cluster: KafkaCluster,
  read: () => Promise<readonly T[]>,
): Promise<Listed<T>> {
  try {
    return await cluster.retrying(read)
  } catch (error) {
    if (!(error instanceof VltavaError) || error.retriable) throw error
    return {
      unreadable: error.code === 'UNSUPPORTED_VERSION' ? `${cluster.name} has no API for it.` : error.message,
    }
  }
}
