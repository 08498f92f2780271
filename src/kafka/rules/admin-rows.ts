// The rows of the APIs that administer topics, settings and the cluster.
import type { Operation } from '../../access/operations.ts'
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
import { ACCESS_ROWS } from './access-rows.ts'
import { atTop, inEachPartition, narrowed, onCluster, onTopic, parted, type Row, row } from './rows.ts'

const TOPICS: readonly Row[] = [
  row(createTopicsApi, async ({ request, rights, serve }) => {
    const [allowed, refused] = parted(request.topics, onTopic(rights, 'create'), ({ name }, error) => ({
      name,
      ...error,
    }))
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  row(createPartitionsApi, async ({ request, rights, serve }) => {
    const [topics, refused] = parted(request.topics, onTopic(rights, 'alter'), ({ name }, error) => ({
      name,
      ...error,
    }))
    const { results = [] } = await serve({ topics })
    return { results: [...results, ...refused] }
  }),
  row(deleteTopicsApi, async ({ request, rights, serve }) => {
    const [topics, refused] = parted(
      [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: NO_UUID }))],
      ({ name, topicId }) =>
        name === null ? rights.topicDeletionRefusalById(topicId) : rights.topicDeletionRefusal(name),
      (entry, error) => ({ ...entry, ...error }),
    )
    const { responses = [] } = await serve({ topics, topicNames: [] })
    return { responses: [...responses, ...refused] }
  }),
  row(deleteRecordsApi, async ({ request, rights, serve }) => {
    const [allowed, refused] = parted(request.topics, onTopic(rights, 'delete'), inEachPartition)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  row(describeProducersApi, async ({ request, rights, serve }) => {
    const [allowed, refused] = parted(
      request.topics,
      onTopic(rights, 'read'),
      ({ name, partitionIndexes }, { errorCode }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
]

const SETTINGS: readonly Row[] = [
  row(describeConfigsApi, async ({ request, rights, serve }) => {
    const [resources, refused] = partedResources(request.resources, rights, 'describe-configs')
    const { results = [] } = await serve({ resources })
    return { results: [...results, ...refused] }
  }),
  ...[alterConfigsApi, incrementalAlterConfigsApi].map((api) =>
    row<typeof alterConfigsApi>(api, async ({ request, rights, serve }) => {
      const [resources, refused] = partedResources(request.resources, rights, 'alter-configs')
      const { responses = [] } = await serve({ resources })
      return { responses: [...responses, ...refused] }
    }),
  ),
]

const CLUSTER: readonly Row[] = [
  // Every client needs the brokers.
  row(describeClusterApi, async ({ rights, serve }) => {
    const served = await serve()
    return {
      ...served,
      clusterAuthorizedOperations: narrowed(served.clusterAuthorizedOperations, rights, 'cluster'),
    }
  }),
  onCluster(describeQuorumApi, 'describe', atTop),
  // Before version 3, clients take an empty answer for this refusal.
  onCluster(describeLogDirsApi, 'describe', atTop),
  onCluster(listPartitionReassignmentsApi, 'describe', atTop),
  onCluster(alterPartitionReassignmentsApi, 'alter', atTop),
  onCluster(electLeadersApi, 'alter', ({ errorCode }, { topicPartitions }) => ({
    errorCode,
    replicaElectionResults: topicPartitions?.map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({ partitionId, errorCode })),
    })),
  })),
  onCluster(alterReplicaLogDirsApi, 'alter', ({ errorCode }, { dirs }) => ({
    results: dirs
      .flatMap(({ topics }) => topics)
      .map(({ name, partitions }) => ({
        topicName: name,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
  })),
]

export const ADMIN_ROWS: readonly Row[] = [...TOPICS, ...SETTINGS, ...CLUSTER, ...ACCESS_ROWS]

/** All but topics counts as the cluster. */
function partedResources<Entry extends NamedResource>(
  resources: readonly Entry[],
  rights: Rights,
  operation: Operation,
): readonly [allowed: Entry[], refused: NamedResource[]] {
  return parted(
    resources,
    ({ resourceType, resourceName }) =>
      resourceType === RESOURCE_TYPES.topic
        ? rights.refusal(operation, 'topic', resourceName)
        : rights.refusal(operation, 'cluster'),
    ({ resourceType, resourceName }, error) => ({ resourceType, resourceName, ...error }),
  )
}
