// Validates a consistency token against the cluster id, topic ids and leader epochs. A token may be newer than the metadata of
// the client or of a broker, so it is rejected only on metadata as recent as the controller's.

import { readMetadataLog } from '../../formats/protocol/metadata-log.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClusterId } from '../../model/ids.ts'
import { type Call, CONTROLLER, fetchTopic } from '../cluster/call.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS } from '../cluster/cluster-view.ts'
import { requireSameCluster, type TokenPosition, topicIdentity } from '../common/token.ts'
import type { TokenPositions } from './token-positions.ts'

/** How long to wait for metadata to reach a consistency token's leader epoch. By then a deposed controller has resigned. */
const METADATA_CATCH_UP_MS = 4_000

/**
 * Returns the consistency token's positions in this topic that contradict its metadata. If the token has positions of another
 * cluster, removes them and throws INVALID_TOKEN.
 */
export function positionsContradictingMetadata(
  tokenPositions: TokenPositions,
  topic: TopicView,
  clusterId: ClusterId,
): readonly TokenPosition[] {
  const all = tokenPositions.all()
  if (all.length === 0) return all
  const own = topicIdentity(clusterId, topic)
  const foreign = all.filter((position) => position.topic.clusterIdHash !== own.clusterIdHash)
  tokenPositions.forget(foreign)
  requireSameCluster(foreign, clusterId)
  return all.filter(
    (position) => position.topic.nameHash === own.nameHash && mismatchReason(position, topic) !== null,
  )
}

/**
 * Returns fresh metadata that matches the `mismatched` token positions, or removes the rejected ones and throws INVALID_TOKEN.
 * Positions added to the token during this call are not checked, because they may be newer than the fetched metadata.
 */
export async function recheckTokenWithFreshMetadata(
  call: Call,
  check: {
    readonly tokenPositions: TokenPositions
    readonly mismatched: readonly TokenPosition[]
    readonly name: string
  },
): Promise<TopicView> {
  const { tokenPositions, mismatched, name } = check
  const { metadata } = call.context
  const rejectedBy = (known: TopicView): readonly TokenPosition[] =>
    mismatched.filter((position) => mismatchReason(position, known) !== null)
  let { topic } = await fetchTopic(call, name)
  // A position of the same topic can mismatch only by naming a partition or a leader epoch that the metadata does not have yet.
  const ahead = rejectedBy(topic).find((position) => position.topic.topicId === topic.topicId)
  if (ahead !== undefined) {
    const isWaitCutShort = call.remainingMs < METADATA_CATCH_UP_MS
    await call.within(METADATA_CATCH_UP_MS).pollUntilTrue(async () => {
      // Ask a broker other than the partition's leader, which may be deposed. The client then rejects any older metadata.
      metadata.requestRefresh(topic.partitions[ahead.partition]?.leader ?? null)
      topic = (await fetchTopic(call, name)).topic
      return mismatchReason(ahead, topic) === null
    })
    call.abort.throwIfAborted()
    const why = mismatchReason(ahead, topic)
    if (why !== null && isWaitCutShort)
      throw new VltavaError('REPLICA_BEHIND', `The token ${why} as far as the brokers know.`)
  }
  if (rejectedBy(topic).length > 0) {
    // This read returns no entries, only the end of the controller's metadata log. The client then rejects any older metadata, so the next
    // `fetchTopic` is as recent as the controller's.
    const noEntries = { fromOffset: Number.MAX_SAFE_INTEGER, maxBytes: 1 }
    try {
      metadata.view.observeMetadataOffset((await call.send(readMetadataLog, noEntries, CONTROLLER)).endOffset)
    } catch (thrown) {
      if (toVltavaError(thrown).code !== 'CLUSTER_AUTHORIZATION_FAILED') throw thrown
      // This client may not ask the controller, so it gives the brokers as much time to catch up as it would for a new topic.
      await call.pause(Math.min(UNKNOWN_TOPIC_WAIT_MS, call.remainingMs / 2))
    }
    topic = (await fetchTopic(call, name)).topic
  }
  metadata.requestRefresh()
  const rejected = rejectedBy(topic)
  if (rejected.length === 0) return topic
  tokenPositions.forget(rejected)
  throw new VltavaError(
    'INVALID_TOKEN',
    `The token ${mismatchReason(rejected[0]!, topic)}. Go on without it.`,
  )
}

function mismatchReason(
  { topic, partition, leaderEpoch }: TokenPosition,
  { topicId, name, partitions }: TopicView,
): string | null {
  if (topic.topicId !== topicId) return `belongs to a deleted topic; "${name}" was created again since`
  const known = partitions[partition]
  if (known === undefined)
    return `names partition ${partition} of topic "${name}", which has ${partitions.length}`
  if (leaderEpoch <= known.leaderEpoch) return null
  return `names leader epoch ${leaderEpoch} of ${name}/${partition}, which is in epoch ${known.leaderEpoch}`
}
