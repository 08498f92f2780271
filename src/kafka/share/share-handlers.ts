// Registers the handlers of Kafka's APIs for share groups (KIP-932), which Vltava calls queues.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { shareAcknowledgeApi, shareFetchApi } from '../../formats/kafka-wire/apis/share-fetch.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../formats/kafka-wire/apis/share-groups.ts'
import { singleGroupId, whenGroupsLoaded } from '../groups/group-loading.ts'
import type { KafkaRouter } from '../serving/call.ts'
import { handleShareAcknowledge } from './share-acknowledge.ts'
import { handleShareFetch } from './share-fetch.ts'
import {
  alterShareOffsets,
  deleteShareOffsets,
  describeShareGroups,
  describeShareOffsets,
} from './share-group-admin.ts'
import { handleShareHeartbeat } from './share-heartbeat.ts'
import { ShareSessionCache } from './share-session-cache.ts'

export function addShareHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const sessions = new ShareSessionCache(broker)
  router.handle(shareFetchApi, (call) => handleShareFetch(broker, sessions, call))
  router.handle(shareAcknowledgeApi, (call) => handleShareAcknowledge(broker, sessions, call))
  const handleWhenLoaded = whenGroupsLoaded(router, broker)
  handleWhenLoaded(shareGroupHeartbeatApi, singleGroupId, (call) => handleShareHeartbeat(broker, call))
  handleWhenLoaded(alterShareGroupOffsetsApi, singleGroupId, (call) => alterShareOffsets(broker, call))
  handleWhenLoaded(deleteShareGroupOffsetsApi, singleGroupId, (call) => deleteShareOffsets(broker, call))
  handleWhenLoaded(
    shareGroupDescribeApi,
    ({ request }) => request.groupIds,
    (call) => describeShareGroups(broker, call),
  )
  handleWhenLoaded(
    describeShareGroupOffsetsApi,
    ({ request }) => request.groups.map(({ groupId }) => groupId),
    (call) => describeShareOffsets(broker, call),
  )
}
