import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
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
import type { KafkaRouter } from '../serving/call.ts'
import { ClassicGroupHandlers } from './classic-handlers.ts'
import { ConsumerHeartbeats } from './consumer-heartbeats.ts'
import { findCoordinator } from './find-coordinator.ts'
import { deleteGroups, describeConsumerGroups, describeGroups, listGroups } from './group-admin.ts'
import { commitOffsets, deleteOffsets, fetchOffsets } from './offsets.ts'

/** How long a request waits for its group to load. That takes milliseconds, but librdkafka backs off up to 2 s on an error. */
const GROUP_LOAD_WAIT_MS = 1_000
const GROUP_LOAD_POLL_MS = 20

export function addGroupHandlers(router: KafkaRouter, broker: BrokerServices): void {
  const classic = new ClassicGroupHandlers(broker)
  const heartbeats = new ConsumerHeartbeats(broker)
  const sleeper = new InterruptibleSleep(broker.environment.clock)
  const whenLoaded = async <T>(
    { groupId }: { readonly groupId: string },
    result: () => Promise<T>,
  ): Promise<T> => {
    for (
      let waitedMs = 0;
      waitedMs < GROUP_LOAD_WAIT_MS && broker.groups.isLoading(groupId);
      waitedMs += GROUP_LOAD_POLL_MS
    )
      await sleeper.sleep(GROUP_LOAD_POLL_MS)
    return result()
  }
  router.handle(findCoordinatorApi, (call) => findCoordinator(broker, call))
  router.handle(joinGroupApi, (call) => whenLoaded(call.request, () => classic.join(call)))
  router.handle(syncGroupApi, (call) => whenLoaded(call.request, () => classic.sync(call)))
  router.handle(heartbeatApi, (call) => classic.heartbeat(call))
  router.handle(leaveGroupApi, (call) => whenLoaded(call.request, () => classic.leave(call)))
  router.handle(consumerGroupHeartbeatApi, (call) => whenLoaded(call.request, () => heartbeats.handle(call)))
  router.handle(offsetCommitApi, (call) => whenLoaded(call.request, () => commitOffsets(broker, call)))
  router.handle(offsetFetchApi, (call) => fetchOffsets(broker, call))
  router.handle(offsetDeleteApi, (call) => deleteOffsets(broker, call))
  router.handle(listGroupsApi, (call) => listGroups(broker, call))
  router.handle(describeGroupsApi, (call) => describeGroups(broker, call))
  router.handle(consumerGroupDescribeApi, (call) => describeConsumerGroups(broker, call))
  router.handle(deleteGroupsApi, (call) => deleteGroups(broker, call))
}
