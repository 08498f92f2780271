import { ACTIONS, type Action } from '../../guard/rules/actions.ts'
import type { Permissions } from '../../guard/rules/rights.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
} from '../../kafka-wire/apis/configs.ts'
import { describeClusterApi } from '../../kafka-wire/apis/metadata.ts'
import { describeQuorumApi } from '../../kafka-wire/apis/quorum.ts'
import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../kafka-wire/apis/replicas.ts'
import {
  createPartitionsApi,
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../kafka-wire/apis/topics.ts'
import { NO_UUID } from '../../kafka-wire/codec/types.ts'
import { type NamedResource, RESOURCE_TYPES } from '../admin/configs.ts'
import {
  authorizedOperations,
  authorizeRequest,
  byName,
  type Policy,
  partitionErrors,
  policy,
  splitAuthorized,
} from './policy.ts'
import { SECURITY_POLICIES } from './security-policies.ts'

const TOPICS: readonly Policy[] = [
  policy(createTopicsApi, ACTIONS.createTopic, async ({ request, action, permissions, serve }) => {
    const [allowed, denied] = splitAuthorized(
      request.topics,
      byName(action, permissions),
      ({ name }, error) => ({
        name,
        ...error,
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }),
  policy(createPartitionsApi, ACTIONS.alterTopic, async ({ request, action, permissions, serve }) => {
    const [topics, denied] = splitAuthorized(
      request.topics,
      byName(action, permissions),
      ({ name }, error) => ({
        name,
        ...error,
      }),
    )
    const { results = [] } = await serve({ topics })
    return { results: [...results, ...denied] }
  }),
  policy(deleteTopicsApi, ACTIONS.deleteTopic, async ({ request, action, permissions, serve }) => {
    const [topics, denied] = splitAuthorized(
      [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: NO_UUID }))],
      ({ name, topicId }) =>
        name === null ? action.checkById(permissions, topicId) : action.check(permissions, name),
      (entry, error) => ({ ...entry, ...error }),
    )
    const { responses = [] } = await serve({ topics, topicNames: [] })
    return { responses: [...responses, ...denied] }
  }),
  policy(deleteRecordsApi, ACTIONS.deleteRecords, async ({ request, action, permissions, serve }) => {
    const [allowed, denied] = splitAuthorized(request.topics, byName(action, permissions), partitionErrors)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }),
  policy(describeProducersApi, ACTIONS.readTopic, async ({ request, action, permissions, serve }) => {
    const [allowed, denied] = splitAuthorized(
      request.topics,
      byName(action, permissions),
      ({ name, partitionIndexes }, { errorCode }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }),
]

const CONFIGS: readonly Policy[] = [
  policy(describeConfigsApi, ACTIONS.describeConfigs, async ({ request, action, permissions, serve }) => {
    const [resources, denied] = splitResources(request.resources, action, permissions)
    const { results = [] } = await serve({ resources })
    return { results: [...results, ...denied] }
  }),
  ...[alterConfigsApi, incrementalAlterConfigsApi].map((api) =>
    policy(
      api as typeof alterConfigsApi,
      ACTIONS.alterConfigs,
      async ({ request, action, permissions, serve }) => {
        const [resources, denied] = splitResources(request.resources, action, permissions)
        const { responses = [] } = await serve({ resources })
        return { responses: [...responses, ...denied] }
      },
    ),
  ),
]

const CLUSTER: readonly Policy[] = [
  // Every client needs the broker list.
  policy(describeClusterApi, ACTIONS.anyone, async ({ permissions, serve }) => {
    const served = await serve()
    return {
      ...served,
      clusterAuthorizedOperations: authorizedOperations(
        served.clusterAuthorizedOperations,
        permissions,
        'cluster',
      ),
    }
  }),
  authorizeRequest(describeQuorumApi, ACTIONS.describeCluster),
  // Before version 3 there is no error field; clients read an empty response as this denial.
  authorizeRequest(describeLogDirsApi, ACTIONS.describeCluster),
  authorizeRequest(listPartitionReassignmentsApi, ACTIONS.describeCluster),
  authorizeRequest(alterPartitionReassignmentsApi, ACTIONS.alterCluster),
  authorizeRequest(electLeadersApi, ACTIONS.alterCluster, ({ errorCode }, { topicPartitions }) => ({
    errorCode,
    replicaElectionResults: topicPartitions?.map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ partitionId, errorCode })),
    })),
  })),
  authorizeRequest(alterReplicaLogDirsApi, ACTIONS.alterCluster, ({ errorCode }, { dirs }) => ({
    results: dirs
      .flatMap(({ topics }) => topics)
      .map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
  })),
]

export const ADMIN_POLICIES: readonly Policy[] = [...TOPICS, ...CONFIGS, ...CLUSTER, ...SECURITY_POLICIES]

/** Every resource type other than topic is authorized as the cluster. */
function splitResources<Entry extends NamedResource>(
  resources: readonly Entry[],
  action: Action<string | null>,
  permissions: Permissions,
): readonly [allowed: Entry[], denied: NamedResource[]] {
  return splitAuthorized(
    resources,
    ({ resourceType, resourceName }) =>
      action.check(permissions, resourceType === RESOURCE_TYPES.topic ? resourceName : null),
    ({ resourceType, resourceName }, error) => ({ resourceType, resourceName, ...error }),
  )
}
