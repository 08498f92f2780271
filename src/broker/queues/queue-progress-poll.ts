// Asks every group coordinator which queues a topic has, or how far they have finished some logs. Any of them may have a queue
// of any topic, so the poll fails unless all respond.
import { groupBy } from '../../base/collections.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { type QueueProgress, slowerQueue } from '../../core/queues/queue-progress.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { findQueues } from '../../formats/protocol/peer/erasure.ts'
import {
  findSlowestQueues,
  SLOWEST_QUEUE_EPOCHS_MAX,
  SLOWEST_QUEUE_LOGS_MAX,
} from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { NodeId, Offset } from '../../model/ids.ts'
import { findCoordinatorTopic, GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

/** The timeout is long and can grow, because a coordinator responds only after its writes in flight are committed. */
const REQUEST_OPTIONS = { timeoutMs: 5_000, isAdaptive: true } as const

type Request = RequestOf<typeof findSlowestQueues>
type RequestedLog = Request['logs'][number]

/**
 * Resolves to the slowest queue of each log, which is the one that has finished the least of it, or null where the topic has none.
 * @param offsets single jobs to check: the result lists those that any queue may still deliver
 * @throws VltavaError
 */
export async function pollSlowestQueues(
  { peers, freshImage }: FeatureContext,
  roles: readonly LeaderRole[],
  offsets?: readonly Offset[],
): Promise<(QueueProgress | null)[]> {
  // Stale metadata could name a deposed coordinator, which knows nothing of a newer queue or reset.
  const coordinators = coordinatorsOf(await freshImage())
  const slowest: (QueueProgress | null)[] = []
  for (const chunk of requestChunks(roles)) {
    const logs = chunk.map((log) => ({ ...log, offsets }))
    const responses = await Promise.all(
      Array.from(coordinators, ([brokerId, shards]) =>
        peers.toBroker(brokerId, findSlowestQueues, { shards, logs }, REQUEST_OPTIONS),
      ),
    )
    for (const i of logs.keys())
      slowest.push(responses.map(({ body }) => body.queues[i]!).reduce(slowerQueue, null))
  }
  return slowest
}

/** Resolves to the queues of the topic. @throws VltavaError */
export async function pollQueues({ peers, freshImage }: FeatureContext, topic: string): Promise<string[]> {
  const responses = await Promise.all(
    Array.from(coordinatorsOf(await freshImage()), ([brokerId, shards]) =>
      peers.toBroker(brokerId, findQueues, { shards, topic }, REQUEST_OPTIONS),
    ),
  )
  return responses.flatMap(({ body }) => body.groupIds)
}

/** The partitions of the offsets topic, called shards, by the broker that leads them. Throws if some queues could be missed. */
function coordinatorsOf(image: ClusterImage): ReadonlyMap<NodeId, Request['shards']> {
  // A restore creates the partitions of the coordinators in several steps.
  if ([...image.restores.values()].some(({ topic, status }) => topic === null && status === 'creating'))
    throw new VltavaError('COORDINATOR_NOT_AVAILABLE', 'A restore has yet to bring back the queues.')
  const partitions = findCoordinatorTopic(image, GROUP_COORDINATOR_TOPIC)?.partitions ?? []
  return groupBy(partitions, ({ partition, leader }) => {
    if (leader !== null) return leader
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `Partition ${partition} of ${OFFSETS_TOPIC} has no leader.`,
    )
  })
}

function* requestChunks(roles: readonly LeaderRole[]): Iterable<RequestedLog[]> {
  let chunk: RequestedLog[] = []
  let epochCount = 0
  for (const role of roles) {
    const log = describeLog(role)
    if (
      chunk.length === SLOWEST_QUEUE_LOGS_MAX ||
      epochCount + log.epochs.length > SLOWEST_QUEUE_EPOCHS_MAX
    ) {
      yield chunk
      chunk = []
      epochCount = 0
    }
    chunk.push(log)
    epochCount += log.epochs.length
  }
  yield chunk
}

/**
 * If the log has more leader epochs than fit into a request, this describes only its oldest part, which is what retention deletes first.
 */
function describeLog({ topicId, partition, limits, log }: LeaderRole): RequestedLog {
  const { entries } = log.epochs
  return {
    topic: limits.topicName!,
    topicId,
    partition,
    logStartOffset: log.logStartOffset,
    logEndOffset: entries[SLOWEST_QUEUE_EPOCHS_MAX]?.startOffset ?? log.logEndOffset,
    epochs: entries.slice(0, SLOWEST_QUEUE_EPOCHS_MAX),
  }
}
