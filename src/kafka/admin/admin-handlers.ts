// This room translates Kafka's administration of topics, settings, replicas, access and the cluster into the native requests.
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
import { answerCreateAcls, answerDeleteAcls, answerDescribeAcls } from './acls.ts'
import { answerDescribeCluster, answerDescribeQuorum, answerDescribeTopicPartitions } from './cluster.ts'
import { answerAlterConfigs, answerDescribeConfigs, answerIncrementalAlterConfigs } from './configs.ts'
import { answerAlterLogDirs, answerDescribeLogDirs, answerDescribeProducers } from './logs.ts'
import { answerAlterQuotas, answerDescribeQuotas } from './quotas.ts'
import { answerAlterReassignments, answerElectLeaders, answerListReassignments } from './replicas.ts'
import {
  answerCreatePartitions,
  answerCreateTopics,
  answerDeleteRecords,
  answerDeleteTopics,
} from './topics.ts'
import { answerAlterUsers, answerDescribeUsers } from './users.ts'

export function addAdminHandlers(router: KafkaRouter, broker: BrokerFlows): void {
  router.handle(createTopicsApi, ({ request }) => answerCreateTopics(broker, request))
  router.handle(deleteTopicsApi, ({ request }) => answerDeleteTopics(broker, request))
  router.handle(createPartitionsApi, ({ request }) => answerCreatePartitions(broker, request))
  router.handle(deleteRecordsApi, ({ request }) => answerDeleteRecords(broker, request))
  router.handle(describeConfigsApi, ({ request }) => answerDescribeConfigs(broker, request))
  router.handle(alterConfigsApi, ({ request }) => answerAlterConfigs(broker, request))
  router.handle(incrementalAlterConfigsApi, ({ request }) => answerIncrementalAlterConfigs(broker, request))
  router.handle(electLeadersApi, ({ request }) => answerElectLeaders(broker, request))
  router.handle(alterPartitionReassignmentsApi, ({ request }) => answerAlterReassignments(broker, request))
  router.handle(listPartitionReassignmentsApi, ({ request }) => answerListReassignments(broker, request))
  router.handle(alterReplicaLogDirsApi, ({ request }) => answerAlterLogDirs(broker, request))
  router.handle(describeLogDirsApi, ({ request }) => answerDescribeLogDirs(broker, request))
  router.handle(describeProducersApi, ({ request }) => answerDescribeProducers(broker, request))
  router.handle(describeClusterApi, (call) => answerDescribeCluster(broker, call))
  router.handle(describeTopicPartitionsApi, ({ request }) => answerDescribeTopicPartitions(broker, request))
  router.handle(describeQuorumApi, ({ request }) => answerDescribeQuorum(broker, request))
  router.handle(describeAclsApi, ({ request }) => answerDescribeAcls(broker, request))
  router.handle(createAclsApi, ({ request }) => answerCreateAcls(broker, request))
  router.handle(deleteAclsApi, ({ request }) => answerDeleteAcls(broker, request))
  router.handle(describeClientQuotasApi, ({ request }) => answerDescribeQuotas(broker, request))
  router.handle(alterClientQuotasApi, ({ request }) => answerAlterQuotas(broker, request))
  router.handle(describeUserScramCredentialsApi, ({ request }) => answerDescribeUsers(broker, request))
  router.handle(alterUserScramCredentialsApi, ({ request }) => answerAlterUsers(broker, request))
}
