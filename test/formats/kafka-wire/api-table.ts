// All Kafka APIs that the codec supports. Field names, order and versions match Apache Kafka 4.4.

import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  describeQuorumApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../../src/formats/kafka-wire/apis/cluster-admin.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
  listConfigResourcesApi,
} from '../../../src/formats/kafka-wire/apis/configs.ts'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import {
  fetchApi,
  listOffsetsApi,
  offsetForLeaderEpochApi,
} from '../../../src/formats/kafka-wire/apis/fetch.ts'
import {
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  listGroupsApi,
  syncGroupApi,
} from '../../../src/formats/kafka-wire/apis/groups.ts'
import {
  apiVersionsApi,
  describeClusterApi,
  describeTopicPartitionsApi,
  metadataApi,
} from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { initProducerIdApi, produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  createAclsApi,
  deleteAclsApi,
  describeAclsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
  saslAuthenticateApi,
  saslHandshakeApi,
} from '../../../src/formats/kafka-wire/apis/security.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareAcknowledgeApi,
  shareFetchApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/share-groups.ts'
import {
  createPartitionsApi,
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../../src/formats/kafka-wire/apis/topics.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  describeTransactionsApi,
  endTxnApi,
  listTransactionsApi,
  txnOffsetCommitApi,
  writeTxnMarkersApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import type { KafkaApi } from '../../../src/formats/kafka-wire/codec/schema.ts'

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
  addPartitionsToTxnApi,
  addOffsetsToTxnApi,
  endTxnApi,
  writeTxnMarkersApi,
  txnOffsetCommitApi,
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
  describeTransactionsApi,
  listTransactionsApi,
  consumerGroupHeartbeatApi,
  consumerGroupDescribeApi,
  listConfigResourcesApi,
  describeTopicPartitionsApi,
  shareGroupHeartbeatApi,
  shareGroupDescribeApi,
  shareFetchApi,
  shareAcknowledgeApi,
  describeShareGroupOffsetsApi,
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
]

/** Ordered by API key. */
export const KAFKA_APIS: ReadonlyMap<number, KafkaApi> = new Map(APIS.map((api) => [api.key, api]))
