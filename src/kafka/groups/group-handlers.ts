// Registers the handlers of Kafka's APIs for consumer groups and their offsets.
import type { BrokerNode } from '../../broker/broker-node.ts'
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../formats/kafka-wire/apis/classic-groups.ts'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../formats/kafka-wire/apis/consumer-groups.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  listGroupsApi,
} from '../../formats/kafka-wire/apis/group-admin.ts'
import {
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../formats/kafka-wire/apis/group-offsets.ts'
import { txnOffsetCommitApi } from '../../formats/kafka-wire/apis/transactions.ts'
import type { KafkaRouter } from '../serving/call.ts'
import { ClassicGroupHandlers } from './classic-handlers.ts'
import { ConsumerHeartbeats } from './consumer-heartbeats.ts'
import { findCoordinator } from './find-coordinator.ts'
import { deleteGroups, describeConsumerGroups, describeGroups, listGroups } from './group-admin.ts'
import { singleGroupId, whenGroupsLoaded } from './group-loading.ts'
import { commitOffsets, commitOffsetsInTransaction, deleteOffsets, fetchOffsets } from './offsets.ts'

export function addGroupHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const classic = new ClassicGroupHandlers(broker)
  const heartbeats = new ConsumerHeartbeats(broker)
  const handleWhenLoaded = whenGroupsLoaded(router, broker)
  router.handle(findCoordinatorApi, (call) => findCoordinator(broker, call))
  router.handle(heartbeatApi, (call) => classic.heartbeat(call))
  router.handle(listGroupsApi, (call) => listGroups(broker, call))
  handleWhenLoaded(joinGroupApi, singleGroupId, (call) => classic.join(call))
  handleWhenLoaded(syncGroupApi, singleGroupId, (call) => classic.sync(call))
  handleWhenLoaded(leaveGroupApi, singleGroupId, (call) => classic.leave(call))
  handleWhenLoaded(consumerGroupHeartbeatApi, singleGroupId, (call) => heartbeats.handle(call))
  handleWhenLoaded(offsetCommitApi, singleGroupId, (call) => commitOffsets(broker, call))
  handleWhenLoaded(txnOffsetCommitApi, singleGroupId, (call) => commitOffsetsInTransaction(broker, call))
  handleWhenLoaded(offsetDeleteApi, singleGroupId, (call) => deleteOffsets(broker, call))
  handleWhenLoaded(
    offsetFetchApi,
    ({ request, version }) =>
      version < 8 ? [request.groupId] : request.groups.map(({ groupId }) => groupId),
    (call) => fetchOffsets(broker, call),
  )
  handleWhenLoaded(
    describeGroupsApi,
    ({ request }) => request.groups,
    (call) => describeGroups(broker, call),
  )
  handleWhenLoaded(
    consumerGroupDescribeApi,
    ({ request }) => request.groupIds,
    (call) => describeConsumerGroups(broker, call),
  )
  handleWhenLoaded(
    deleteGroupsApi,
    ({ request }) => request.groupsNames,
    (call) => deleteGroups(broker, call),
  )
}
