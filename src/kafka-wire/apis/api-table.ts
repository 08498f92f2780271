// All Kafka APIs that the codec supports. Field names, order and versions match Apache Kafka 4.4.
import type { KafkaApi } from '../codec/api.ts'
import { createAclsApi, deleteAclsApi, describeAclsApi } from './acls.ts'
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from './classic-groups.ts'
import { alterConfigsApi, describeConfigsApi, incrementalAlterConfigsApi } from './configs.ts'
import { consumerGroupDescribeApi, consumerGroupHeartbeatApi } from './consumer-groups.ts'
import { fetchApi } from './fetch.ts'
import { deleteGroupsApi, describeGroupsApi, listGroupsApi } from './group-admin.ts'
import { offsetCommitApi, offsetDeleteApi, offsetFetchApi } from './group-offsets.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from './log-offsets.ts'
import { apiVersionsApi, describeClusterApi, describeTopicPartitionsApi, metadataApi } from './metadata.ts'
import { initProducerIdApi, produceApi } from './produce.ts'
import { describeQuorumApi } from './quorum.ts'
import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from './replicas.ts'
import { saslAuthenticateApi, saslHandshakeApi } from './sasl.ts'
import { createPartitionsApi, createTopicsApi, deleteRecordsApi, deleteTopicsApi } from './topics.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from './users.ts'

const APIS: readonly KafkaApi[] = [
  produceApi,
  fetchApi,
  listOffsetsApi,
  metadataApi,
  offsetCommitApi,
  offsetFetchApi,
  findCoordinatorApi,
  joinGroupApi,
  heartbeatApi,
  leaveGroupApi,
  syncGroupApi,
  describeGroupsApi,
  listGroupsApi,
  saslHandshakeApi,
  apiVersionsApi,
  createTopicsApi,
  deleteTopicsApi,
  deleteRecordsApi,
  initProducerIdApi,
  offsetForLeaderEpochApi,
  describeAclsApi,
  createAclsApi,
  deleteAclsApi,
  describeConfigsApi,
  alterConfigsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  saslAuthenticateApi,
  createPartitionsApi,
  deleteGroupsApi,
  electLeadersApi,
  incrementalAlterConfigsApi,
  alterPartitionReassignmentsApi,
  listPartitionReassignmentsApi,
  offsetDeleteApi,
  describeClientQuotasApi,
  alterClientQuotasApi,
  describeUserScramCredentialsApi,
  alterUserScramCredentialsApi,
  describeQuorumApi,
  describeClusterApi,
  describeProducersApi,
  consumerGroupHeartbeatApi,
  consumerGroupDescribeApi,
  describeTopicPartitionsApi,
]

/** Ordered by API key. */
export const KAFKA_APIS: ReadonlyMap<number, KafkaApi> = new Map(APIS.map((api) => [api.key, api]))
