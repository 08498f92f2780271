// The ACL checks of Kafka's admin APIs. Each API has a policy, which runs before its handler: it checks the permission of the API's action,
// passes what is allowed to the handler (`serve`), and adds an error for everything else.
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
  listConfigResourcesApi,
} from '../../formats/kafka-wire/apis/configs.ts'
import { describeClusterApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { describeQuorumApi } from '../../formats/kafka-wire/apis/quorum.ts'
import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../formats/kafka-wire/apis/replicas.ts'
import {
  createPartitionsApi,
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../formats/kafka-wire/apis/topics.ts'
import { NO_UUID } from '../../formats/kafka-wire/codec/types.ts'
import { ACTIONS, type ConfigResource, type PermissionCheck } from '../../security/acl/actions.ts'
import { type NamedResource, resourceOfType } from '../admin/configs.ts'
import {
  authorizeRequest,
  authorizeTopics,
  type Policy,
  partitionErrors,
  policy,
  splitAuthorized,
} from './policy.ts'
import { SECURITY_POLICIES } from './security-policies.ts'

const TOPIC_POLICIES: readonly Policy[] = [
  authorizeTopics(createTopicsApi, ACTIONS.createTopic, ({ name }, error) => ({ name, ...error })),
  policy(createPartitionsApi, ACTIONS.alterTopic, async ({ request, check, serve }) => {
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ name }) => check(name),
      ({ name }, error) => ({ name, ...error }),
    )
    const { results = [] } = await serve({ topics })
    return { results: [...results, ...denied] }
  }),
  policy(deleteTopicsApi, ACTIONS.deleteTopic, async ({ request, check, serve }) => {
    const [topics, denied] = splitAuthorized(
      [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: NO_UUID }))],
      ({ name, topicId }) => check(name ?? { topicId }),
      (entry, error) => ({ ...entry, ...error }),
    )
    const { responses = [] } = await serve({ topics, topicNames: [] })
    return { responses: [...responses, ...denied] }
  }),
  authorizeTopics(deleteRecordsApi, ACTIONS.deleteRecords, partitionErrors),
  authorizeTopics(describeProducersApi, ACTIONS.readTopic, ({ name, partitionIndexes }, { errorCode }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
  })),
]

const CONFIG_POLICIES: readonly Policy[] = [
  // As in Kafka, this one permission shows the names of all topics.
  authorizeRequest(listConfigResourcesApi, ACTIONS.listConfigResources),
  policy(describeConfigsApi, ACTIONS.describeConfigs, async ({ request, check, serve }) => {
    const [resources, denied] = splitAuthorizedResources(request.resources, check)
    const { results = [] } = await serve({ resources })
    return { results: [...results, ...denied] }
  }),
  ...[alterConfigsApi, incrementalAlterConfigsApi].map((api) =>
    policy(api as typeof alterConfigsApi, ACTIONS.alterConfigs, async ({ request, check, serve }) => {
      const [resources, denied] = splitAuthorizedResources(request.resources, check)
      const { responses = [] } = await serve({ resources })
      return { responses: [...responses, ...denied] }
    }),
  ),
]

const CLUSTER_POLICIES: readonly Policy[] = [
  // DescribeCluster needs no permission, since every client needs the broker list.
  policy(describeClusterApi, ACTIONS.anyone, async ({ permissions, serve }) => {
    const served = await serve()
    return {
      ...served,
      clusterAuthorizedOperations:
        served.clusterAuthorizedOperations && permissions.authorizedOperationBits('cluster'),
    }
  }),
  authorizeRequest(describeQuorumApi, ACTIONS.describeCluster),
  // Before version 3 there is no error field; clients treat an empty response as an authorization failure.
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

export const ADMIN_POLICIES: readonly Policy[] = [
  ...TOPIC_POLICIES,
  ...CONFIG_POLICIES,
  ...CLUSTER_POLICIES,
  ...SECURITY_POLICIES,
]

/** Every resource type other than topic and group is authorized as the cluster. */
function splitAuthorizedResources<Entry extends NamedResource>(
  resources: readonly Entry[],
  check: PermissionCheck<ConfigResource>,
): readonly [allowed: Entry[], denied: NamedResource[]] {
  return splitAuthorized(
    resources,
    ({ resourceType, resourceName }) =>
      check({ resource: resourceOfType(resourceType) ?? 'broker', name: resourceName }),
    ({ resourceType, resourceName }, error) => ({ resourceType, resourceName, ...error }),
  )
}
