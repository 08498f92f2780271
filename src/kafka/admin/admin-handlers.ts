// Registers the handlers of Kafka's admin APIs for topics, configs, replicas, the cluster and security.
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { createAclsApi, deleteAclsApi, describeAclsApi } from '../../formats/kafka-wire/apis/acls.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
  listConfigResourcesApi,
} from '../../formats/kafka-wire/apis/configs.ts'
import { describeClusterApi, describeTopicPartitionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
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
import {
  alterClientQuotasApi,
  alterUserScramCredentialsApi,
  describeClientQuotasApi,
  describeUserScramCredentialsApi,
} from '../../formats/kafka-wire/apis/users.ts'
import type { KafkaApi, RequestOf } from '../../formats/kafka-wire/codec/api.ts'
import { CONFIG_REFUSAL_LINES_MAX } from '../../model/limits.ts'
import type { KafkaHandler, KafkaRouter } from '../serving/call.ts'
import { handleCreateAcls, handleDeleteAcls, handleDescribeAcls } from './acls.ts'
import { handleDescribeCluster, handleDescribeQuorum, handleDescribeTopicPartitions } from './cluster.ts'
import { handleListConfigResources } from './config-resources.ts'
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

export function addAdminHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const add = <A extends KafkaApi>(
    api: A,
    handle: (broker: BrokerNode, request: RequestOf<A>) => ReturnType<KafkaHandler<A>>,
  ): void => router.handle(api, ({ request }) => handle(broker, request))
  add(createTopicsApi, handleCreateTopics)
  add(deleteTopicsApi, handleDeleteTopics)
  add(createPartitionsApi, handleCreatePartitions)
  add(deleteRecordsApi, handleDeleteRecords)
  add(describeConfigsApi, handleDescribeConfigs)
  router.handle(alterConfigsApi, (call) => handleAlterConfigs(broker, call))
  const refusalLog = new RateLimitedLog(broker.environment, CONFIG_REFUSAL_LINES_MAX)
  router.handle(incrementalAlterConfigsApi, (call) => handleIncrementalAlterConfigs(broker, call, refusalLog))
  router.handle(listConfigResourcesApi, ({ request, version }) =>
    handleListConfigResources(broker, request, version),
  )
  add(electLeadersApi, handleElectLeaders)
  add(alterPartitionReassignmentsApi, handleAlterReassignments)
  add(listPartitionReassignmentsApi, handleListReassignments)
  add(alterReplicaLogDirsApi, handleAlterLogDirs)
  add(describeLogDirsApi, handleDescribeLogDirs)
  add(describeProducersApi, handleDescribeProducers)
  router.handle(describeClusterApi, (call) => handleDescribeCluster(broker, call))
  add(describeTopicPartitionsApi, handleDescribeTopicPartitions)
  add(describeQuorumApi, handleDescribeQuorum)
  add(describeAclsApi, handleDescribeAcls)
  add(createAclsApi, handleCreateAcls)
  add(deleteAclsApi, handleDeleteAcls)
  add(describeClientQuotasApi, handleDescribeQuotas)
  add(alterClientQuotasApi, handleAlterQuotas)
  add(describeUserScramCredentialsApi, handleDescribeUsers)
  add(alterUserScramCredentialsApi, handleAlterUsers)
}
