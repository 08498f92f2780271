// The calls of Kafka's admin client that `vltava migrate` needs: for topics and their configs, for groups and their offsets, and for ACLs,
// users and quotas. In `cluster.send(broker, [api, min, max], request)`, a null broker means any, and the numbers are the range of API
// versions that the request fits.

import { groupBy } from '../../base/collections.ts'
import { describeConfigsApi, incrementalAlterConfigsApi } from '../../formats/kafka-wire/apis/configs.ts'
import { offsetCommitApi, offsetFetchApi } from '../../formats/kafka-wire/apis/group-offsets.ts'
import { describeGroupsApi, findCoordinatorApi, listGroupsApi } from '../../formats/kafka-wire/apis/groups.ts'
import {
  createAclsApi,
  describeAclsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../formats/kafka-wire/apis/security.ts'
import { createTopicsApi } from '../../formats/kafka-wire/apis/topics.ts'
import { ACL_OPERATIONS, ACL_PATTERNS, ACL_PERMISSIONS, ACL_RESOURCES, type Acl } from '../../model/acls.ts'
import { ERRORS, VltavaError } from '../../model/errors.ts'
import { KAFKA_ACLS_AT_ONCE_MAX } from '../../model/limits.ts'
import { chunksOf, type KafkaCluster } from './kafka-cluster.ts'

export interface DescribedConfig {
  readonly value: string
  /** Whether the value is set on the topic, inherited from a broker's config, or Kafka's built-in default. */
  readonly origin: 'topic' | 'broker' | 'default'
}

export type DescribedConfigs = ReadonlyMap<string, DescribedConfig>
export type ConfigValues = Readonly<Record<string, string>>

export interface NewTopic {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly configs: ConfigValues
}

const TOPIC_RESOURCE = 2
/** By Kafka's `configSource`. Every other source counts as a broker's config. */
const ORIGINS: Readonly<Record<number, DescribedConfig['origin']>> = { 1: 'topic', 5: 'default' }
const TOPICS_PER_REQUEST = 100
const CREATE_TIMEOUT_MS = 30_000

export async function describeTopicConfigs(
  cluster: KafkaCluster,
  topics: readonly string[],
): Promise<ReadonlyMap<string, DescribedConfigs>> {
  const described = new Map<string, DescribedConfigs>()
  for (const names of chunksOf(topics, TOPICS_PER_REQUEST)) {
    const resources = names.map((resourceName) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName,
      configurationKeys: null,
    }))
    await cluster.retrying(async () => {
      for (const result of (await cluster.send(null, [describeConfigsApi, 1, 4], { resources })).results) {
        cluster.check(result, `describe the configs of ${result.resourceName}`)
        const entries = result.configs.flatMap(({ name, value, configSource }) =>
          value === null ? [] : [[name, { value, origin: ORIGINS[configSource] ?? 'broker' }] as const],
        )
        described.set(result.resourceName, new Map(entries))
      }
    })
  }
  return described
}

/** Returns the error of each topic that was refused. A topic that exists counts as created, since a retry may find it. */
export async function createTopics(
  cluster: KafkaCluster,
  topics: readonly NewTopic[],
  { validateOnly = false } = {},
): Promise<ReadonlyMap<string, VltavaError>> {
  const refusals = new Map<string, VltavaError>()
  for (const chunk of chunksOf(topics, TOPICS_PER_REQUEST)) {
    const request = {
      topics: chunk.map(({ name, partitions, replicationFactor, configs }) => ({
        name,
        numPartitions: partitions,
        replicationFactor,
        configs: toEntries(configs),
      })),
      timeoutMs: CREATE_TIMEOUT_MS,
      validateOnly,
    }
    await cluster.retrying(async () => {
      // With ZooKeeper, only the controller creates topics.
      const { controllerId } = cluster.metadata
      const response = await cluster.send(
        controllerId < 0 ? null : controllerId,
        [createTopicsApi, 2, 7],
        request,
      )
      for (const result of response.topics) {
        try {
          if (result.errorCode !== ERRORS.TOPIC_ALREADY_EXISTS.code)
            cluster.check(result, `accept ${result.name}`)
        } catch (error) {
          if (!(error instanceof VltavaError) || error.retriable) throw error
          refusals.set(result.name, error)
        }
      }
    })
  }
  return refusals
}

/** In a request, this stands for the cluster's default. */
export const DEFAULT_REPLICATION_FACTOR = -1

/** The replication factor that a new topic of this name would get by default; null if the cluster would refuse it. */
export async function defaultReplicationFactor(cluster: KafkaCluster, name: string): Promise<number | null> {
  const topic = { name, numPartitions: 1, replicationFactor: DEFAULT_REPLICATION_FACTOR, configs: [] }
  const request = { topics: [topic], timeoutMs: CREATE_TIMEOUT_MS, validateOnly: true }
  const { topics } = await cluster.retrying(() => cluster.send(null, [createTopicsApi, 5, 7], request))
  return topics[0]?.errorCode === 0 ? topics[0].replicationFactor : null
}

export async function setTopicConfigs(
  cluster: KafkaCluster,
  changes: readonly { readonly name: string; readonly configs: ConfigValues }[],
): Promise<void> {
  for (const chunk of chunksOf(changes, TOPICS_PER_REQUEST)) {
    const resources = chunk.map(({ name, configs }) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName: name,
      configs: toEntries(configs),
    }))
    await cluster.retrying(async () => {
      const { responses } = await cluster.send(null, [incrementalAlterConfigsApi, 0, 1], { resources })
      for (const response of responses)
        cluster.check(response, `change the configs of ${response.resourceName}`)
    })
  }
}

function toEntries(configs: ConfigValues): { name: string; value: string }[] {
  return Object.entries(configs).map(([name, value]) => ({ name, value }))
}

export interface GroupListing {
  readonly name: string
  /** `classic`, `consumer`, `share` or `streams`; empty before Kafka 3.8. */
  readonly type: string
  /** Whether the group has members. */
  readonly isActive: boolean
}

export interface CommittedOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Kafka Streams keeps its stream time here. */
  readonly metadata: string
}

/** Each broker lists the groups that it coordinates. */
export function listGroups(cluster: KafkaCluster): Promise<readonly GroupListing[]> {
  return cluster.retrying(async () => {
    const listings = new Map<string, GroupListing>()
    for (const brokerId of cluster.metadata.brokers.keys()) {
      const listed = await cluster.send(brokerId, [listGroupsApi, 0, 5], {})
      cluster.check(listed, 'list its groups')
      // Before Kafka 2.6 the list has no states.
      const stateless = listed.groups
        .filter(({ groupState }) => groupState === '')
        .map(({ groupId }) => groupId)
      const states = await describeStates(cluster, brokerId, stateless)
      for (const { groupId, groupType, groupState } of listed.groups) {
        const isActive = !/^(empty|dead)$/i.test(states.get(groupId) ?? groupState)
        listings.set(groupId, { name: groupId, type: groupType.toLowerCase(), isActive })
      }
    }
    return [...listings.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  })
}

async function describeStates(
  cluster: KafkaCluster,
  brokerId: number,
  groups: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  if (groups.length === 0) return new Map()
  const described = await cluster.send(brokerId, [describeGroupsApi, 0, 5], { groups })
  for (const group of described.groups) cluster.check(group, `describe the group ${group.groupId}`)
  return new Map(described.groups.map(({ groupId, groupState }) => [groupId, groupState]))
}

export function fetchCommittedOffsets(
  cluster: KafkaCluster,
  groupId: string,
): Promise<readonly CommittedOffset[]> {
  return cluster.retrying(async () => {
    const coordinator = await findCoordinator(cluster, groupId)
    const response = await cluster.send(coordinator, [offsetFetchApi, 2, 7], { groupId, topics: null })
    const action = `fetch the offsets of the group ${groupId}`
    cluster.check(response, action)
    return response.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap((result) => {
        cluster.check(result, action)
        const { partitionIndex: partition, committedOffset: offset, metadata } = result
        return offset < 0 ? [] : [{ topic: name, partition, offset, metadata: metadata ?? '' }]
      }),
    )
  })
}

/** The coordinator refuses this while the group has members. */
export function commitOffsets(
  cluster: KafkaCluster,
  groupId: string,
  offsets: readonly CommittedOffset[],
): Promise<void> {
  const topics = [...groupBy(offsets, ({ topic }) => topic)].map(([name, ofTopic]) => ({
    name,
    partitions: ofTopic.map(({ partition, offset, metadata }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedMetadata: metadata,
    })),
  }))
  return cluster.retrying(async () => {
    const coordinator = await findCoordinator(cluster, groupId)
    const response = await cluster.send(coordinator, [offsetCommitApi, 2, 8], { groupId, topics })
    for (const { name, partitions } of response.topics)
      for (const result of partitions)
        cluster.check(
          result,
          `commit the offset of the group ${groupId} for ${name}/${result.partitionIndex}`,
        )
  })
}

async function findCoordinator(cluster: KafkaCluster, key: string): Promise<number> {
  const response = await cluster.send(null, [findCoordinatorApi, 0, 3], { key })
  cluster.check(response, `find the coordinator of the group ${key}`)
  return response.nodeId
}

/** Like an Acl, but it may name a resource type or an operation that only Kafka has. */
export type KafkaAcl = Readonly<Record<keyof Acl, string>>
/** A cluster may lack the APIs for reading ACLs, users and quotas, or deny them. The result then has the reason, and nothing throws. */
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
