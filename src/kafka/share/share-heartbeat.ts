// Serves Kafka's ShareGroupHeartbeat (KIP-932), with which a member joins a share group, stays in it, or leaves it.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { shareGroupHeartbeatApi } from '../../formats/kafka-wire/apis/share-groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { toGroupError } from '../groups/group-errors.ts'
import { checkName, sanitizeClientLabel } from '../groups/member-names.ts'
import type { KafkaCall } from '../serving/call.ts'

type Api = typeof shareGroupHeartbeatApi

const LEAVE_EPOCH = -1

export async function handleShareHeartbeat(
  { groups: { shareGroups } }: BrokerNode,
  { request, clientId, connection, permissions }: KafkaCall<Api>,
): Promise<ResponseOf<Api>> {
  const { groupId, memberEpoch, subscribedTopicNames } = request
  try {
    const memberId = checkName('The member id', request.memberId)
    if (memberEpoch < LEAVE_EPOCH)
      throw new VltavaError(
        'INVALID_REQUEST',
        `A member epoch is ${LEAVE_EPOCH} or more, got ${memberEpoch}.`,
      )
    if (memberEpoch === LEAVE_EPOCH) {
      await shareGroups.leave(groupId, memberId)
      return { memberId, memberEpoch }
    }
    const heartbeat = {
      memberId,
      memberEpoch,
      // A longer name matches no topic, and would not fit the group's native description.
      topics: subscribedTopicNames?.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS) ?? null,
      rack: checkName('client.rack', request.rackId || null),
      clientId: sanitizeClientLabel(clientId),
      host: connection.host,
    }
    const { assignment, ...result } = await shareGroups.heartbeat(groupId, heartbeat, permissions)
    return { memberId, ...result, assignment: assignment && { topicPartitions: assignment } }
  } catch (error) {
    return toGroupError(error, { INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND' })
  }
}
