// Derives the findings about queues (share groups) for `vltava cluster health` from what their coordinator has measured. They are faults of
// an application, and so never hold up a rolling restart. No I/O.
//
// A partition's `status` is the queue's state in it (its *share partition*), and is null before the first fetch. Every record below
// `status.startOffset` is finished, and none from `status.endOffset` on has been delivered. `backlog` has the bounds of the log and the lag
// of the undelivered records. `undeliveredCount` is null if it is unknown, and `idleMs`, the time without progress, is absent unless the
// leader has the share partition loaded.
//
// A `hold` is a policy that keeps records back on purpose, such as a rate limit. A `pauseReason` is a limit of the partition that stops new
// deliveries, such as too many locks. A `blockage` is any other reason why workers get none of the waiting records.

import { plural } from '../../base/display.ts'
import type { SharePartitionProgress } from '../../broker/groups/share-progress.ts'
import { losingQueueFinding } from '../../broker/queues/retention-losses.ts'
import { queueCommand, stuckQueueRemedy } from '../../client/admin/health/conditions.ts'
import { describePauseReason } from '../../client/admin/queues/queue-description.ts'
import { describeConflict, describeHold } from '../../client/admin/queues/queue-text.ts'
import type { ShareGroupView, ShareTopicView } from '../../core/groups/group-views.ts'
import type { NodeFinding } from '../../model/problems.ts'
import type { SharePauseReason } from '../../model/queues/share-state.ts'

/**
 * A queue counts as stalled after this time without progress, as a consumer group does. A longer lock duration replaces it, because that
 * says how long a job may take.
 */
const STALLED_AFTER_MIN_MS = 30_000

const LIMIT_ADVICE: Readonly<Record<SharePauseReason, string>> = {
  locks: 'Raise its group config share.partition.max.record.locks, or add partitions.',
  'backoff-records': 'Find out why its handlers fail. It continues as the retries succeed.',
  'state-ranges': 'Find out why its handlers fail. It continues as the retries succeed.',
  'dead-letters': 'Repair its dead-letter topic. It continues once the letters are written.',
}

type MeasuredQueue = ShareGroupView<SharePartitionProgress>
type MeasuredTopic = ShareTopicView<SharePartitionProgress>

export function* queueProblems(queue: MeasuredQueue): Iterable<NodeFinding> {
  if (queue.topics.some(({ policy }) => policy.isPaused))
    yield {
      code: 'queue-paused',
      message: `Queue ${JSON.stringify(queue.groupId)} is paused`,
      advice: 'Its jobs wait until someone runs "vltava queue resume".',
      groups: [queue.groupId],
      subject: { queue: queue.groupId },
      command: queueCommand(queue.groupId),
    }
  for (const topic of queue.topics) {
    const names = {
      groups: [queue.groupId],
      topics: [topic.topic],
      subject: { queue: queue.groupId, topic: topic.topic },
      command: queueCommand(queue.groupId),
    }
    const findings = [...topicProblems(queue, topic), ...policyProblems(queue, topic)]
    for (const finding of findings) yield { ...names, ...finding }
  }
}

/**
 * Whether a leader failed to report a backlog that could have been measured. That needs an offset to measure from: `status.endOffset`, or 0
 * for a queue that will `start` at the beginning. A start at the end or at a time has no offset until the leader chooses one.
 */
export function isPartlyMeasured({ topics }: MeasuredQueue): boolean {
  return topics.some(({ partitions }) =>
    partitions.some(
      ({ status, start, undeliveredCount, backlog }) =>
        undeliveredCount === null && backlog === undefined && (status !== null || start.type === 'beginning'),
    ),
  )
}

function* policyProblems(
  { groupId, conflicts }: MeasuredQueue,
  { topic, policy, partitions }: MeasuredTopic,
): Iterable<NodeFinding> {
  const name = `Queue ${JSON.stringify(groupId)}`
  const conflict = conflicts.find((one) => one.topic === topic)
  // By pinning the queue's policy, an operator has settled the conflict.
  if (conflict !== undefined && !policy.isPinned)
    yield {
      code: 'queue-policy-conflict',
      message: `${name} has workers that disagree with its policy: ${describeConflict(conflict)}`,
      advice: 'Give all workers the same options, or settle the policy with "vltava queue pin".',
    }
  // With order by key, a leader looks through a limited number of records for one whose key is free. `isLookaheadFull` means that it has
  // reached that limit and has none to deliver, so the later records wait too, whatever their keys.
  const full = partitions.find(({ status }) => status?.hold?.isLookaheadFull)
  if (full !== undefined && !policy.isPaused)
    yield {
      code: 'queue-key-backlog',
      message: `${name} has jobs waiting in ${topic}/${full.partition}, because ${describeHold(full.status!.hold!)}`,
      advice:
        'Check that job with "vltava queue status". If it is neither failing nor slow, use more distinct keys.',
    }
}

function* beyondEndProblems(name: string, { topic, partitions }: MeasuredTopic): Iterable<NodeFinding> {
  for (const { partition, status, backlog } of partitions) {
    if (status === null || backlog === undefined || status.endOffset <= backlog.highWatermark) continue
    // `divergenceOffset` is set if the log has lost records that the queue had reached. It is where the newer ones in their place begin.
    yield {
      code: 'offset-beyond-end',
      message: `${name} has reached offset ${status.endOffset} in ${topic}/${partition}, which ends at ${backlog.highWatermark}`,
      advice:
        backlog.divergenceOffset === undefined
          ? 'It would skip the jobs up to that offset. Correct it with "vltava queue reset".'
          : `The log has lost records. Start a worker, which continues with the new jobs at offset ${backlog.divergenceOffset}.`,
    }
    return
  }
}

function* topicProblems(queue: MeasuredQueue, measured: MeasuredTopic): Iterable<NodeFinding> {
  const { groupId, members } = queue
  const { topic, policy, partitions } = measured
  const name = `Queue ${JSON.stringify(groupId)}`
  const [error] = partitions.flatMap(({ status }) => status?.deadLetterError ?? [])
  if (error !== undefined) {
    yield {
      code: 'dead-letters-stuck',
      message: `${name} cannot write dead letters`,
      ...stuckQueueRemedy({ queue: groupId, error }),
      topics: [topic, policy.deadLetterTopic ?? topic],
    }
  }
  if (partitions.some(hasLostRecords)) yield losingQueueFinding(groupId, topic)
  yield* beyondEndProblems(name, measured)
  const waiting = partitions.filter((partition) => waitingCount(partition) > 0)
  if (waiting.length === 0 || policy.isPaused) return
  // Only the first cause of waiting records is reported: no worker, a limit, a lasting blockage, and last a stall without a known cause.
  const unheld = waiting.filter(({ status }) => status?.hold === undefined)
  const [pauseReason] = waiting.flatMap(({ status }) => status?.pauseReason ?? [])
  const blocked = waiting.find(({ blockage }) => (blockage?.forMs ?? 0) >= STALLED_AFTER_MIN_MS)
  if (!members.some(({ topics }) => topics.includes(topic))) {
    const count = waiting.reduce((sum, partition) => sum + waitingCount(partition), 0)
    yield {
      code: 'queue-without-workers',
      message: `${name} has ${plural(count, 'record')} waiting in topic ${topic}, and no worker`,
      advice: 'Start a worker. Unless the topic waits for its queues, retention will delete the records.',
    }
  } else if (pauseReason !== undefined) {
    yield {
      code: 'queue-at-limit',
      message: `${name} gets no new records from topic ${topic}, because ${describePauseReason(pauseReason, policy)}`,
      advice: LIMIT_ADVICE[pauseReason],
    }
  } else if (blocked !== undefined) {
    yield {
      code: 'queue-stalled',
      message: `${name} gets none of the records that wait in ${topic}/${blocked.partition}`,
      advice: blocked.blockage!.detail,
    }
  } else if (isStalled(queue, { ...measured, partitions: unheld })) {
    const hasOpenTransactions = unheld.every(({ backlog }) => backlog?.openTransaction !== undefined)
    yield hasOpenTransactions && policy.isolation === 'read_committed'
      ? {
          code: 'queue-stalled',
          message: `${name} waits for an open transaction in topic ${topic}`,
          advice: 'Workers cannot read past an open transaction. Check its producer.',
          command: 'transaction list',
        }
      : {
          code: 'queue-stalled',
          message: `${name} is stalled: records wait in topic ${topic}, but its workers neither take nor finish any`,
          advice:
            'Read the logs of its workers. If its jobs are meant to take this long, add workers, or raise the lock duration.',
        }
  }
}

function waitingCount({ status, undeliveredCount }: SharePartitionProgress): number {
  return (undeliveredCount ?? 0) + (status?.availableCount ?? 0)
}

/**
 * Whether retention has deleted unfinished records that no leader has noticed. A leader notices that only while it has the share partition
 * loaded, and it does not keep a share partition loaded that has no workers.
 */
function hasLostRecords({ status, backlog, idleMs }: SharePartitionProgress): boolean {
  if (status === null || backlog === undefined || idleMs !== undefined) return false
  // Records that a worker holds, or that wait for their dead letter, are still finished.
  const mayBeKept = status.acquiredCount + status.archivingCount > 0
  return backlog.logStartOffset > (mayBeKept ? status.endOffset : status.startOffset)
}

/**
 * Whether records have waited, and no partition of the queue has made progress, for the stall time. Busy workers may neglect one partition
 * or topic for a while, so progress anywhere counts.
 */
function isStalled({ topics }: MeasuredQueue, { policy, partitions }: MeasuredTopic): boolean {
  const afterMs = Math.max(STALLED_AFTER_MIN_MS, policy.lockDurationMs)
  const idleTimes = topics.flatMap((topic) => topic.partitions.flatMap(({ idleMs }) => idleMs ?? []))
  if (idleTimes.length === 0 || idleTimes.some((idleMs) => idleMs < afterMs)) return false
  // A queue without work is idle too, so its next record must have waited as well.
  return partitions.some(
    ({ status, backlog }) =>
      (status?.availableCount ?? 0) > 0 ||
      (backlog !== undefined && backlog.lag > 0 && (backlog.lagMs ?? afterMs) >= afterMs),
  )
}
