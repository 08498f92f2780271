// Serves Kafka's ShareAcknowledge (KIP-932): applies a member's acknowledgements in its share session, without fetching.
import { shareAcknowledgeApi } from '../../formats/kafka-wire/apis/share-groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { FINAL_EPOCH, INITIAL_EPOCH } from '../data/fetch-session.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { toKafkaError } from '../serving/kafka-errors.ts'
import { perRequestOn } from '../serving/policy.ts'
import {
  groupByTopic,
  NO_LEADER,
  namedPartitions,
  parseMember,
  SharePartitions,
  toAcknowledgeError,
} from './share-partitions.ts'
import type { ShareSessionCache } from './share-session-cache.ts'

type Api = typeof shareAcknowledgeApi

export function addShareAcknowledgeHandler(router: KafkaRouter, sessions: ShareSessionCache): void {
  // The policy checks only the group. The handler authorizes each topic, as in a ShareFetch.
  router.handle(
    shareAcknowledgeApi,
    perRequestOn(ACTIONS.consumeInGroup, ({ groupId }) => groupId ?? ''),
    (call) => handleShareAcknowledge(call, sessions),
  )
}

async function handleShareAcknowledge(
  call: KafkaCall<Api>,
  sessions: ShareSessionCache,
): Promise<ResponseOf<Api>> {
  const { request } = call
  try {
    const member = parseMember(request)
    const named = namedPartitions(request)
    if (request.shareSessionEpoch === INITIAL_EPOCH)
      throw new VltavaError('INVALID_SHARE_SESSION_EPOCH', 'Only a ShareFetch can open a share session.')
    const session = sessions.resume(member, request.shareSessionEpoch)
    const partitions = new SharePartitions(call, session.locks)
    const acquisitionLockTimeoutMs = partitions.lockDurationMs(named)
    const outcomes = await partitions.acknowledge(named)
    if (request.shareSessionEpoch === FINAL_EPOCH) session.close()
    const responses = groupByTopic(
      outcomes.map((outcome) => {
        const error = outcome.error && toAcknowledgeError(outcome.error)
        const currentLeader = (error && partitions.redirect(error.errorCode, outcome)) ?? NO_LEADER
        return [outcome.topicId, { partitionIndex: outcome.partition, ...error, currentLeader }] as const
      }),
    )
    return { acquisitionLockTimeoutMs, responses, nodeEndpoints: partitions.hints.nodeEndpoints }
  } catch (thrown) {
    return toKafkaError(thrown, 'shareSession')
  }
}
