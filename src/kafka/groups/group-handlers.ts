import type { BrokerServices } from '../../broker/broker-flows.ts'
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../kafka-wire/apis/classic-groups.ts'
import { consumerGroupDescribeApi, consumerGroupHeartbeatApi } from '../../kafka-wire/apis/consumer-groups.ts'
import { deleteGroupsApi, describeGroupsApi, listGroupsApi } from '../../kafka-wire/apis/group-admin.ts'
import { offsetCommitApi, offsetDeleteApi, offsetFetchApi } from '../../kafka-wire/apis/group-offsets.ts'
import { txnOffsetCommitApi } from '../../kafka-wire/apis/transactions.ts'
import type { KafkaApi } from '../../kafka-wire/codec/api.ts'
import type { KafkaCall, KafkaHandler, KafkaRouter } from '../serving/call.ts'
import { ClassicGroupHandlers } from './classic-handlers.ts'
import { ConsumerHeartbeats } from './consumer-heartbeats.ts'
import { findCoordinator } from './find-coordinator.ts'
import { deleteGroups, describeConsumerGroups, describeGroups, listGroups } from './group-admin.ts'
import { commitOffsets, commitOffsetsInTransaction, deleteOffsets, fetchOffsets } from './offsets.ts'

/** How long a request waits for its groups to load. That takes milliseconds, but librdkafka backs off up to 2 s on an error. */
const GROUP_LOAD_WAIT_MS = 1_000

export function addGroupHandlers(router: KafkaRouter, broker: BrokerServices): void {
  const classic = new ClassicGroupHandlers(broker)
  const heartbeats = new ConsumerHeartbeats(broker)
  const { clock } = broker.environment
  const handleWhenLoaded = <A extends KafkaApi>(
    api: A,
    groupIdsOf: (call: KafkaCall<A>) => readonly string[],
    handler: KafkaHandler<A>,
  ): void =>
    router.handle(api, async (call) => {
      const deadlineMs = clock.monotonicMs() + GROUP_LOAD_WAIT_MS
      for (const groupId of groupIdsOf(call))
        if (broker.groups.isLoading(groupId))
          await broker.groups.waitWhileLoading(groupId, deadlineMs - clock.monotonicMs())
      return handler(call)
    })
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

function singleGroupId({ request }: { readonly request: { readonly groupId: string } }): readonly string[] {
  return [request.groupId]
}
