// `queues.describe`: asks a queue's coordinator, and turns the response into the figures that operators read.
//
// It also counts the records of a queue that are outside its topics, which are its dead letters and its timers. Their topics have ACLs and
// leaders of their own. So if a count fails, it is reported as unknown, and the rest of the description is still returned.
import type { ResponseOf } from '../../../formats/protocol/api.ts'
import { describeQueue } from '../../../formats/protocol/queue-admin.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { sumOfLags } from '../../../model/group-lag.ts'
import type { NodeId, Offset, PartitionIndex } from '../../../model/ids.ts'
import { retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import type { QueuePolicy, QueuePolicyConflict } from '../../../model/queues/queue-policy.ts'
import { type ShareHold, type SharePauseReason, unfinishedCount } from '../../../model/queues/share-state.ts'
import type { Call } from '../../cluster/call.ts'
import { Coordinator } from '../../cluster/coordinator.ts'
import { attemptWithin } from '../admin-call.ts'
import { countPendingTimers } from '../timer-admin.ts'

/** How many records of a queue are in each state. */
export interface QueueCounts {
  /**
   * Records that were never delivered, or are ready for another attempt, even if the policy holds them back. null if unknown, as
   * while a leader does not respond. It is an upper bound in a topic with compaction or transactions.
   */
  readonly waiting: number | null
  /** Records that workers hold. */
  readonly active: number
  /** Records that failed, and wait for their next attempt. */
  readonly backoff: number
  /** Records that failed for good, and whose dead letter is not written yet. */
  readonly deadLettering: number
}

/** The counts of a queue or of one of its topics, with the records that are outside the topic. */
export interface QueueTotals extends QueueCounts {
  /** Pending timers that will publish to the topic. null if unknown. */
  readonly delayed: number | null
  /** The queue's dead letters that are yet to be replayed or skipped. null if unknown. */
  readonly dead: number | null
}

/** The progress of a queue in one partition. */
export interface QueuePartition extends QueueCounts {
  /** The index of the partition. */
  readonly partition: PartitionIndex
  /** Every record below this offset is finished. null until a worker has fetched from the partition. */
  readonly startOffset: Offset | null
  /** The oldest record that is waiting, active, in backoff or dead-lettering; null if there is none, or it is unknown. */
  readonly oldestUnfinishedOffset: Offset | null
  /** How many offsets, counted from 0, are finished or skipped. Its growth is the queue's throughput. null while `startOffset` is. */
  readonly finishedOffsets: number | null
  /** The limit that keeps the partition from delivering new records; null if it is not paused. */
  readonly pauseReason: SharePauseReason | null
  /** Why the broker cannot write the partition's dead letters; null while it can. */
  readonly deadLetterError: string | null
  /** Why workers have been getting none of its waiting records, in sentences. Absent if `pauseReason` says why, or no cause is known. */
  readonly blockedReason?: string
  /** The policy that holds back its waiting records. Absent if none does, or no worker fetches them. */
  readonly hold?: ShareHold
}

/** The progress of a queue in one topic. */
export interface QueueTopic extends QueueTotals {
  /** The name of the topic. */
  readonly topic: string
  /** For a retry topic, the topic whose replayed dead letters it holds, and where they count if they fail again; otherwise null. */
  readonly retryOf: string | null
  /** The policy in effect, from the options of the workers, the group configs and the defaults. */
  readonly policy: QueuePolicy
  /** All partitions, ascending. */
  readonly partitions: readonly QueuePartition[]
}

/** A worker of a queue, or one of Kafka's share consumers. */
export interface QueueMember {
  /** The id of the member, unique in its queue. */
  readonly memberId: string
  /** The `clientId` of the member's client. */
  readonly clientId: string
  /** The address that the member connected from. */
  readonly host: string
  /** The subscribed topics. */
  readonly topics: readonly string[]
}

/** The result of `queues.describe`. A total is null if the figure of one topic is. */
export interface QueueDescription extends QueueTotals {
  /** The name of the queue. */
  readonly queue: string
  /** The broker that coordinates the queue. */
  readonly coordinator: NodeId
  /** The members, sorted by id. */
  readonly members: readonly QueueMember[]
  /** The queue's topics, sorted by name. ACLs may hide some. */
  readonly topics: readonly QueueTopic[]
  /** Present if ACLs hide a topic. `waiting`, `delayed` and `dead` are then null, and the other totals cover only `topics`. */
  readonly hidesTopics?: true
  /** Present while the queue is paused. */
  readonly isPaused?: true
  /** Present while joining workers cannot change the policy. */
  readonly isPinned?: true
  /** Up to 100 options for which running workers have requested another value than the queue uses. Absent if none is reported. */
  readonly conflicts?: readonly QueuePolicyConflict[]
  /** Why a total is unknown, in sentences. */
  readonly warnings: readonly string[]
}

export type DescribeQueueResponse = ResponseOf<typeof describeQueue>
type TopicResponse = DescribeQueueResponse['topics'][number]

/** By topic. A topic that is missing has an unknown count. */
export type CountsByTopic = ReadonlyMap<string, number>

interface QueueDescriptionInput {
  readonly queue: string
  readonly coordinator: NodeId
  readonly response: DescribeQueueResponse
  readonly delayed: CountsByTopic
  readonly dead: CountsByTopic
  readonly warnings: readonly string[]
}

export async function fetchQueue(
  call: Call,
  groupId: string,
): Promise<{ readonly response: DescribeQueueResponse; readonly coordinator: NodeId }> {
  const coordinator = new Coordinator(call.context, groupId, { create: false })
  try {
    const response = await call.send(describeQueue, { groupId }, coordinator)
    return { response, coordinator: coordinator.brokerId! }
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.code !== 'GROUP_ID_NOT_FOUND') throw cause
    const detail = `There is no queue "${groupId}". Its first worker creates it; "vltava queue list" shows those that exist.`
    throw new VltavaError(cause.code, detail, { cause })
  }
}

/** Maps each retry topic of the queue to its source. */
export function retrySources(queue: string, { topics }: DescribeQueueResponse): ReadonlyMap<string, string> {
  return new Map(topics.map(({ topic }) => [retryTopicName(topic, queue), topic]))
}

export function buildQueueDescription(input: QueueDescriptionInput): QueueDescription {
  const { queue, coordinator, response, delayed, dead, warnings } = input
  const { isPaused, isPinned, conflicts = [] } = response
  const sources = retrySources(queue, response)
  const topics = response.topics
    .map(({ topic, policy, partitions: responses }): QueueTopic => {
      const partitions = responses.map(describePartition)
      const retryOf = sources.get(topic) ?? null
      const hasLetters = retryOf === null && policy.deadLetterTopic !== null
      return {
        topic,
        retryOf,
        ...sumCounts(partitions),
        delayed: delayed.get(topic) ?? null,
        dead: hasLetters ? (dead.get(topic) ?? null) : 0,
        policy,
        partitions,
      }
    })
    .toSorted((a, b) => (a.topic < b.topic ? -1 : 1))
  return {
    queue,
    coordinator,
    ...sumCounts(topics),
    delayed: sumOfLags(topics.map((one) => one.delayed)),
    dead: sumOfLags(topics.map((one) => one.dead)),
    members: response.members.toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1)),
    topics,
    warnings,
    ...(isPaused && { isPaused }),
    ...(isPinned && { isPinned }),
    ...(conflicts.length > 0 && { conflicts }),
    ...(response.hidesTopics && {
      hidesTopics: true,
      waiting: null,
      delayed: null,
      dead: null,
      warnings: [...warnings, 'ACLs hide topics of this queue, so its totals are unknown.'],
    }),
  }
}

/** `status` is null until a worker has fetched from the partition, and `undeliveredCount` is null if it is unknown. */
function describePartition(response: TopicResponse['partitions'][number]): QueuePartition {
  const { partition, status, undeliveredCount, blockage } = response
  const hasUnfinished = status !== null && unfinishedCount(status) + (undeliveredCount ?? 0) > 0
  return {
    partition,
    waiting: undeliveredCount === null ? null : undeliveredCount + (status?.availableCount ?? 0),
    active: status?.acquiredCount ?? 0,
    backoff: status?.backoffCount ?? 0,
    deadLettering: status?.archivingCount ?? 0,
    startOffset: status?.startOffset ?? null,
    oldestUnfinishedOffset: hasUnfinished ? status.startOffset : null,
    finishedOffsets: status && status.endOffset - unfinishedCount(status),
    pauseReason: status?.pauseReason ?? null,
    deadLetterError: status?.deadLetterError ?? null,
    ...(blockage !== undefined && { blockedReason: blockage.detail }),
    ...(status?.hold !== undefined && { hold: status.hold }),
  }
}

function sumCounts(parts: readonly QueueCounts[]): QueueCounts {
  const sum = (field: Exclude<keyof QueueCounts, 'waiting'>): number =>
    parts.reduce((total, one) => total + one[field], 0)
  return {
    waiting: sumOfLags(parts.map(({ waiting }) => waiting)),
    active: sum('active'),
    backoff: sum('backoff'),
    deadLettering: sum('deadLettering'),
  }
}

/** Completes "The partition is paused, because", for the CLI and the console. */
export function describePauseReason(reason: SharePauseReason, policy: QueuePolicy): string {
  const count = (limit: number): string => limit.toLocaleString('en-US')
  const texts: Readonly<Record<SharePauseReason, string>> = {
    locks: `workers hold ${count(policy.locksMax)} of its records, which is the limit`,
    'backoff-records': `${count(policy.backoffRecordsMax)} of its records are in backoff, which is the limit`,
    'state-ranges': `its unfinished records form ${count(policy.rangesMax)} ranges, which is the limit`,
    'dead-letters': 'too many of its records wait for their dead letters',
  }
  return texts[reason]
}

/** Limits each count, so that the caller gets a description in good time even if a dead-letter or timer partition has no leader. */
const COUNT_TIMEOUT_MS = 5_000

export interface PendingLettersQuery {
  readonly deadLetterTopic: string
  readonly group: string
  readonly topics: readonly string[]
  readonly signal: AbortSignal
}

/**
 * Counts a group's pending letters by source topic. client.ts passes in `countPendingLetters` of dead-letters/dead-letters.ts, which is
 * itself built on the admin.
 */
export type CountPendingLetters = (query: PendingLettersQuery) => Promise<CountsByTopic>

interface OutsideCounts {
  readonly counts: CountsByTopic
  readonly warnings: readonly string[]
}

export const NOT_COUNTED: OutsideCounts = { counts: new Map(), warnings: [] }

export async function countDeadLetters(
  call: Call,
  queue: { readonly name: string; readonly response: DescribeQueueResponse },
  count: CountPendingLetters,
): Promise<OutsideCounts> {
  const retryTopics = retrySources(queue.name, queue.response)
  const sources = new Map<string, string[]>()
  for (const { topic, policy } of queue.response.topics)
    if (policy.deadLetterTopic !== null && !retryTopics.has(topic))
      sources.set(policy.deadLetterTopic, [...(sources.get(policy.deadLetterTopic) ?? []), topic])
  const parts = await Promise.all(
    [...sources].map(([deadLetterTopic, topics]) =>
      countOrWarn(call, `The dead letters in "${deadLetterTopic}"`, (_part, signal) =>
        count({ deadLetterTopic, group: queue.name, topics, signal }),
      ),
    ),
  )
  return {
    counts: new Map(parts.flatMap(({ counts }) => [...counts])),
    warnings: parts.flatMap(({ warnings }) => warnings),
  }
}

export function countDelayed(call: Call, { topics }: DescribeQueueResponse): Promise<OutsideCounts> {
  return countOrWarn(call, 'The timers', async (part) => {
    const timers = await countPendingTimers(part)
    const pending = new Map(timers.map((one) => [one.topic, one.pending]))
    return new Map(topics.map(({ topic }) => [topic, pending.get(topic) ?? 0]))
  })
}

async function countOrWarn(
  call: Call,
  subject: string,
  count: (part: Call, signal: AbortSignal) => Promise<CountsByTopic>,
): Promise<OutsideCounts> {
  const timeoutMs = Math.min(COUNT_TIMEOUT_MS, call.remainingMs)
  const counts = await attemptWithin(call, timeoutMs, count)
  return counts instanceof VltavaError
    ? { counts: new Map(), warnings: [`${subject} were not counted. ${counts.message}`] }
    : { counts, warnings: [] }
}
