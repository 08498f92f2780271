// Holds back a deletion that would take erasure markers with it, until the copies of the erased records are gone. The brokers that hold dead
// letters and job results learn of an erasure only from its marker, so without the marker those copies would stay for good (ADR 117).
// A marker is the special tombstone that erases all earlier records of its key.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { type ClusterImage, isBrokerUnfenced, type TopicImage } from '../../core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf } from '../../formats/protocol/api.ts'
import { findErasures } from '../../formats/protocol/erasure.ts'
import { removeErasedCopies } from '../../formats/protocol/peer/erasure.ts'
import { changeTopic } from '../../formats/protocol/peer/metadata-changes.ts'
import { deleteTopic } from '../../formats/protocol/topics.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, TopicId } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'

/** The wait also ends after half of the request's time, so that the caller gets the reason, and not a timeout. */
const WAIT_MAX_MS = 10_000
const POLL_INTERVAL_MS = 50
const MARKER_REQUEST_TIMEOUT_MS = 1_000
/** A broker searches for up to about two seconds in each request. */
const REMOVAL_REQUEST_TIMEOUT_MS = 3_000
const CONCURRENT_REQUESTS = 64

/** `maybe` if a partition has no leader, or its leader could not tell. That counts as `yes`, and is asked again. */
type HasMarkers = 'yes' | 'no' | 'maybe'

/**
 * For a request to the controller; null unless it deletes a topic.
 * @throws VltavaError POLICY_VIOLATION
 */
export function beforeTopicDeletion<A extends AnyApi>(
  context: HostingContext,
  api: A,
  request: RequestOf<A>,
): Promise<void> | null {
  const topicIn = deletedTopicOf(api, request)
  if (topicIn === null) return null
  const deadlineMs = deadlineOf(context, request.timeoutMs)
  // A broker that is starting, or is behind, may not know the topic or its key index yet.
  return context.freshImage().then(async (image) => {
    const topic = topicIn(image)
    if (topic === undefined || !hasKeyIndex(topic.configs)) return
    const find = (): Promise<HasMarkers> =>
      findMarkers(context, context.newestImage().topics.get(topic.topicId) ?? topic)
    await whenCopiesAreGone(context, topic.topicId, find, deadlineMs)
  })
}

/**
 * At the leader, before it deletes the records below the offset.
 * @throws VltavaError POLICY_VIOLATION
 */
export async function beforeRecordDeletion(
  context: HostingContext,
  { topicId, keyIndex, log }: Partition,
  endOffset: Offset,
  timeoutMs: number,
): Promise<void> {
  if (keyIndex === null || endOffset <= log.logStartOffset) return
  const deadlineMs = deadlineOf(context, timeoutMs)
  let marker: Offset | null = null
  const find = async (): Promise<HasMarkers> => {
    try {
      // Finding no marker proves something only if the index covers every offset of the range that can have one.
      // The index has the records below `coveredBelow`, and no marker lies after `unerasedFrom`. The key null finds a marker of any key.
      const isCovered = keyIndex.coveredBelow >= Math.min(endOffset, keyIndex.unerasedFrom + 1)
      marker = await keyIndex.latestErasure(null, { startOffset: log.logStartOffset, endOffset })
      if (marker !== null) return 'yes'
      if (isCovered) return 'no'
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
    }
    return 'maybe'
  }
  await whenCopiesAreGone(context, topicId, find, deadlineMs)
  // Remember the latest marker that goes, so that find-erasures can still report it.
  keyIndex.deletedErasure = Math.max(keyIndex.deletedErasure, marker ?? -1)
}

function deadlineOf({ environment }: HostingContext, timeoutMs: number): number {
  return environment.clock.monotonicMs() + Math.min(WAIT_MAX_MS, timeoutMs / 2)
}

/** null for a request that deletes no topic. */
function deletedTopicOf(
  api: AnyApi,
  request: unknown,
): ((image: ClusterImage) => TopicImage | undefined) | null {
  if (api === deleteTopic)
    return ({ topics, topicIds }) =>
      topics.get(topicIds.get((request as RequestOf<typeof deleteTopic>).name) ?? '')
  if (api !== changeTopic) return null
  const { change, validateOnly } = request as RequestOf<typeof changeTopic>
  return change.type === 'delete' && !validateOnly ? ({ topics }) => topics.get(change.topicId) : null
}

async function findMarkers(
  { peers }: HostingContext,
  { topicId, partitions }: TopicImage,
): Promise<HasMarkers> {
  let result: HasMarkers = 'no'
  await forEachConcurrently(partitions, CONCURRENT_REQUESTS, async ({ partition, leader }) => {
    if (leader === null && result === 'no') result = 'maybe'
    if (leader === null || result !== 'no') return
    const request = { topicId, partition, currentLeaderEpoch: -1, keys: [], records: [] }
    try {
      const options = { timeoutMs: MARKER_REQUEST_TIMEOUT_MS }
      const { body } = await peers.toBroker(leader, findErasures, request, options)
      if (body.latestMarker !== null) result = 'yes'
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (result === 'no') result = 'maybe'
    }
  })
  return result
}

/** Polls until the topic is known to have no markers, or no broker needs them any more. At the deadline it throws the obstacle. */
async function whenCopiesAreGone(
  context: HostingContext,
  topicId: TopicId,
  find: () => Promise<HasMarkers>,
  deadlineMs: number,
): Promise<void> {
  const { clock } = context.environment
  const done = new Set<NodeId>()
  let hasMarkers: HasMarkers = 'maybe'
  for (;;) {
    if (hasMarkers === 'maybe') hasMarkers = await find()
    const image = context.newestImage()
    const topic = image.topics.get(topicId)
    if (hasMarkers === 'no' || topic === undefined) return
    const asked = [...image.brokers.values()].filter(
      (one) => isBrokerUnfenced(one) && !done.has(one.brokerId),
    )
    const obstacles = await Promise.all(
      asked.map(async ({ brokerId }) => {
        const obstacle = await findObstacle(context, brokerId, topicId)
        if (obstacle === null) done.add(brokerId)
        return obstacle
      }),
    )
    const obstacle = findAbsentHolder(image, topicId, done) ?? obstacles.find((one) => one !== null)
    if (obstacle === undefined) return
    if (clock.monotonicMs() >= deadlineMs)
      throw new VltavaError(
        'POLICY_VIOLATION',
        `Nothing was deleted, because dead letters or job results of keys that were erased in ${topic.name} could then stay for good. ${findOfflinePartition(topic) ?? obstacle}`,
      )
    await context.tasks.sleep(POLL_INTERVAL_MS)
    if (context.tasks.isStopped)
      throw new VltavaError('BROKER_FENCED', 'The broker is stopping.', { definite: true })
  }
}

function findOfflinePartition({ partitions }: TopicImage): string | null {
  const offline = partitions.find(({ leader }) => leader === null)
  if (offline === undefined) return null
  return `Partition ${offline.partition} has no leader, so its erasures are unknown. Start its brokers. If their disks are lost, start them on empty ones, elect a leader, and erase the keys of that partition again.`
}

/**
 * Names a broker that is down and may have copies; null if there is none. Any other topic can hold copies, and a standby replicates all
 * topics. The running replicas cannot answer for such a broker, because they keep no trace of the copies that they have removed.
 */
function findAbsentHolder(
  { brokers, topics }: ClusterImage,
  topicId: TopicId,
  done: ReadonlySet<NodeId>,
): string | null {
  const others = [...topics.values()].filter(
    (one) => one.topicId !== topicId && !isInternalTopicName(one.name),
  )
  for (const { brokerId, isStandby, fenced } of brokers.values()) {
    if (done.has(brokerId) || !fenced) continue
    if (
      others.some(
        ({ partitions }) => isStandby || partitions.some(({ replicas }) => replicas.includes(brokerId)),
      )
    )
      return `${isStandby ? 'Standby' : 'Broker'} ${brokerId} may have them, and is down. Start it, ${isStandby ? 'or remove it' : 'on an empty disk if its own is lost'}, and try again.`
  }
  return null
}

/**
 * Has the broker remove its copies of the topic's erased records. Resolves to null if it has none left, and otherwise to the cause and the
 * remedy. That text names no other topic, which the caller may not be allowed to know.
 */
async function findObstacle(
  { peers }: HostingContext,
  brokerId: NodeId,
  topicId: TopicId,
): Promise<string | null> {
  try {
    const options = { timeoutMs: REMOVAL_REQUEST_TIMEOUT_MS }
    const { reason } = (await peers.toBroker(brokerId, removeErasedCopies, { topicId }, options)).body
    if (reason === null) return null
    return {
      scheduled: `Broker ${brokerId} has yet to find or remove them, which a running backup or a failover can delay. Try again.`,
      tiered: `Broker ${brokerId} cannot remove them from a topic with tiered storage. Delete those records first; \`vltava erase --status\` names the topic.`,
    }[reason]
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    // A broker of release 0.6.0 cannot be asked, and must not prevent deletions for the whole of an upgrade.
    if (error.code === 'UNSUPPORTED_VERSION') return null
    return `Broker ${brokerId} could not be checked for them. Try again. ${error.message}`
  }
}
