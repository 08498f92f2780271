// All Kafka APIs that the codec supports. Field names, order and versions match Apache Kafka 4.4.

import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../../src/formats/kafka-wire/apis/acls.ts'
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../../src/formats/kafka-wire/apis/classic-groups.ts'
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
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  listGroupsApi,
} from '../../../src/formats/kafka-wire/apis/group-admin.ts'
import {
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from '../../../src/formats/kafka-wire/apis/log-offsets.ts'
import {
  apiVersionsApi,
  describeClusterApi,
  describeTopicPartitionsApi,
  metadataApi,
} from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { initProducerIdApi, produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { describeQuorumApi } from '../../../src/formats/kafka-wire/apis/quorum.ts'
import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../../src/formats/kafka-wire/apis/replicas.ts'
import { saslAuthenticateApi, saslHandshakeApi } from '../../../src/formats/kafka-wire/apis/sasl.ts'
import { shareAcknowledgeApi, shareFetchApi } from '../../../src/formats/kafka-wire/apis/share-fetch.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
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
  describeTransactionsApi,
  listTransactionsApi,
  writeTxnMarkersApi,
} from '../../../src/formats/kafka-wire/apis/transaction-admin.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
  txnOffsetCommitApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../../src/formats/kafka-wire/apis/users.ts'
import type { KafkaApi } from '../../../src/formats/kafka-wire/codec/api.ts'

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
