// Kafka's admin APIs, translated into native requests.
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../kafka-wire/apis/acls.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
} from '../../kafka-wire/apis/configs.ts'
import { describeClusterApi, describeTopicPartitionsApi } from '../../kafka-wire/apis/metadata.ts'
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
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../kafka-wire/apis/users.ts'
import type { KafkaRouter } from '../serving/call.ts'
import { handleCreateAcls, handleDeleteAcls, handleDescribeAcls } from './acls.ts'
import { handleDescribeCluster, handleDescribeQuorum, handleDescribeTopicPartitions } from './cluster.ts'
import { handleAlterConfigs, handleDescribeConfigs, handleIncrementalAlterConfigs } from './configs.ts'
import { handleAlterLogDirs, handleDescribeLogDirs, handleDescribeProducers } from './logs.ts'
import { handleAlterQuotas, handleDescribeQuotas } from './quotas.ts'
import { handleAlterReassignments, handleElectLeaders, handleListReassignments } from './replicas.ts'
import {
  handleCreatePartitions,
  handleCreateTopics,
  handleDeleteRecords,
  handleDeleteTopics,
} from './topics.ts'
import { handleAlterUsers, handleDescribeUsers } from './users.ts'

export function addAdminHandlers(router: KafkaRouter, broker: BrokerFlows): void {
  router.handle(createTopicsApi, ({ request }) => handleCreateTopics(broker, request))
  router.handle(deleteTopicsApi, ({ request }) => handleDeleteTopics(broker, request))
  router.handle(createPartitionsApi, ({ request }) => handleCreatePartitions(broker, request))
  router.handle(deleteRecordsApi, ({ request }) => handleDeleteRecords(broker, request))
  router.handle(describeConfigsApi, ({ request }) => handleDescribeConfigs(broker, request))
  router.handle(alterConfigsApi, ({ request }) => handleAlterConfigs(broker, request))
  router.handle(incrementalAlterConfigsApi, ({ request }) => handleIncrementalAlterConfigs(broker, request))
  router.handle(electLeadersApi, ({ request }) => handleElectLeaders(broker, request))
  router.handle(alterPartitionReassignmentsApi, ({ request }) => handleAlterReassignments(broker, request))
  router.handle(listPartitionReassignmentsApi, ({ request }) => handleListReassignments(broker, request))
  router.handle(alterReplicaLogDirsApi, ({ request }) => handleAlterLogDirs(broker, request))
  router.handle(describeLogDirsApi, ({ request }) => handleDescribeLogDirs(broker, request))
  router.handle(describeProducersApi, ({ request }) => handleDescribeProducers(broker, request))
  router.handle(describeClusterApi, (call) => handleDescribeCluster(broker, call))
  router.handle(describeTopicPartitionsApi, ({ request }) => handleDescribeTopicPartitions(broker, request))
  router.handle(describeQuorumApi, ({ request }) => handleDescribeQuorum(broker, request))
  router.handle(describeAclsApi, ({ request }) => handleDescribeAcls(broker, request))
  router.handle(createAclsApi, ({ request }) => handleCreateAcls(broker, request))
  router.handle(deleteAclsApi, ({ request }) => handleDeleteAcls(broker, request))
  router.handle(describeClientQuotasApi, ({ request }) => handleDescribeQuotas(broker, request))
  router.handle(alterClientQuotasApi, ({ request }) => handleAlterQuotas(broker, request))
  router.handle(describeUserScramCredentialsApi, ({ request }) => handleDescribeUsers(broker, request))
  router.handle(alterUserScramCredentialsApi, ({ request }) => handleAlterUsers(broker, request))
}
