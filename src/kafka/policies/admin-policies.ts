// The rows of the APIs that administer topics, settings and the cluster.
import { ACTIONS, type Action } from '../../guard/rules/actions.ts'
import type { Rights } from '../../guard/rules/rights.ts'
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
import { authorizeRequest, byName, inEachPartition, narrowed, type Policy, parted, policy } from './policy.ts'
import { ACCESS_ROWS } from './security-policies.ts'

const TOPICS: readonly Policy[] = [
  policy(createTopicsApi, ACTIONS.createTopic, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = parted(request.topics, byName(action, rights), ({ name }, error) => ({
      name,
      ...error,
    }))
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  policy(createPartitionsApi, ACTIONS.alterTopic, async ({ request, action, rights, serve }) => {
    const [topics, refused] = parted(request.topics, byName(action, rights), ({ name }, error) => ({
      name,
      ...error,
    }))
    const { results = [] } = await serve({ topics })
    return { results: [...results, ...refused] }
  }),
  policy(deleteTopicsApi, ACTIONS.deleteTopic, async ({ request, action, rights, serve }) => {
    const [topics, refused] = parted(
      [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: NO_UUID }))],
      ({ name, topicId }) => (name === null ? action.checkById(rights, topicId) : action.check(rights, name)),
      (entry, error) => ({ ...entry, ...error }),
    )
    const { responses = [] } = await serve({ topics, topicNames: [] })
    return { responses: [...responses, ...refused] }
  }),
  policy(deleteRecordsApi, ACTIONS.deleteRecords, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = parted(request.topics, byName(action, rights), inEachPartition)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  policy(describeProducersApi, ACTIONS.readTopic, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = parted(
      request.topics,
      byName(action, rights),
      ({ name, partitionIndexes }, { errorCode }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
]

const SETTINGS: readonly Policy[] = [
  policy(describeConfigsApi, ACTIONS.describeConfigs, async ({ request, action, rights, serve }) => {
    const [resources, refused] = partedResources(request.resources, action, rights)
    const { results = [] } = await serve({ resources })
    return { results: [...results, ...refused] }
  }),
  ...[alterConfigsApi, incrementalAlterConfigsApi].map((api) =>
    policy(
      api as typeof alterConfigsApi,
      ACTIONS.alterConfigs,
      async ({ request, action, rights, serve }) => {
        const [resources, refused] = partedResources(request.resources, action, rights)
        const { responses = [] } = await serve({ resources })
        return { responses: [...responses, ...refused] }
      },
    ),
  ),
]

const CLUSTER: readonly Policy[] = [
  // Every client needs the brokers.
  policy(describeClusterApi, ACTIONS.anyone, async ({ rights, serve }) => {
    const served = await serve()
    return {
      ...served,
      clusterAuthorizedOperations: narrowed(served.clusterAuthorizedOperations, rights, 'cluster'),
    }
  }),
  authorizeRequest(describeQuorumApi, ACTIONS.describeCluster),
  // Before version 3, clients take an empty answer for this refusal.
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

export const ADMIN_ROWS: readonly Policy[] = [...TOPICS, ...SETTINGS, ...CLUSTER, ...ACCESS_ROWS]

/** All but topics counts as the cluster. */
function partedResources<Entry extends NamedResource>(
  resources: readonly Entry[],
  action: Action<string | null>,
  rights: Rights,
): readonly [allowed: Entry[], refused: NamedResource[]] {
  return parted(
    resources,
    ({ resourceType, resourceName }) =>
      action.check(rights, resourceType === RESOURCE_TYPES.topic ? resourceName : null),
    ({ resourceType, resourceName }, error) => ({ resourceType, resourceName, ...error }),
  )
}
