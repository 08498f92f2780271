import { VltavaError } from '../../../model/errors.ts'
import { type Offset, partitionKey } from '../../../model/ids.ts'
import type { Call } from '../../cluster/call.ts'
import { isStartPosition } from '../../cluster/start-position.ts'
import { type OptionsInput, requireObject, resolveOptions, showValue } from '../../common/options.ts'
import type { TopicPartition } from '../../common/records.ts'
import { hiddenTopicsError, type PlannedOffsetReset, planReset, RESET_OPTIONS } from '../group-reset.ts'
import type { OffsetAt } from '../log-calls.ts'
import { type DescribeQueueResponse, retrySources } from './queue-description.ts'

/** Where a queue continues after a reset. An offset must lie within each log. */
export type QueueResetTarget =
  | OffsetAt
  | Offset
  | Date
  | { readonly offset: Offset }
  | { readonly last: number }

/** What a reset does to one partition of a queue. */
export interface QueuePartitionReset extends TopicPartition {
  /** The previous start offset; null if there was none. */
  readonly before: Offset | null
  /** The new start offset. Every record from here on is delivered, even if it was accepted before, and none below it. */
  readonly startOffset: Offset
  /** The records from the new start offset to the end of the log. */
  readonly waiting: number
  /** The records that were in backoff. Those from the new start offset on are delivered at once, as a first attempt. */
  readonly backoff: number
  /** The records whose dead letter was not written yet. They get none; those from the new start offset on are delivered again. */
  readonly deadLettering: number
}

const QUEUE_RESET_OPTIONS = {
  ...RESET_OPTIONS,
  /** Topics or partitions to reset; if set, the queue need not exist yet. Default (null): all its topics, except retry topics. */
  topics: RESET_OPTIONS.topics,
  /** Returns the new start offsets without storing them. Default false. */
  dryRun: RESET_OPTIONS.dryRun,
} as const

const RESET_SIGNATURE = { call: 'queues.reset', required: ['queue', 'to'] } as const

/** The options of `queues.reset`. */
export type ResetQueueOptions = OptionsInput<typeof QUEUE_RESET_OPTIONS> & {
  /** The queue to reset. */
  readonly queue: string
  /** Where the queue continues. */
  readonly to: QueueResetTarget
}

/** There is no relative target as for groups: a queue finishes records in any order, so it has no position to shift. */
export function resolveQueueReset(input: ResetQueueOptions) {
  const { queue, to, ...rest } = requireObject(input, RESET_SIGNATURE)
  if (isStartPosition(to)) return { queue, to, ...resolveOptions(QUEUE_RESET_OPTIONS, rest, RESET_SIGNATURE) }
  const allowed = '"beginning", "end", an offset, a Date from 1970 on, { timestampMs: t } or { last: n }'
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `queues.reset: option "to" must be ${allowed}, got ${showValue(to)}.`,
  )
}

export async function planQueueReset(
  call: Call,
  { queue, to, topics }: ReturnType<typeof resolveQueueReset>,
  current: DescribeQueueResponse,
): Promise<readonly (QueuePartitionReset & Pick<PlannedOffsetReset, 'topicId'>)[]> {
  if (current.members.length > 0) {
    const detail = `Queue "${queue}" has active members (${current.members.length}), which may hold its records. Stop them first.`
    throw new VltavaError('NON_EMPTY_GROUP', detail)
  }
  // Rewinding a retry topic would deliver its records again, besides their originals.
  const retryTopics = retrySources(queue, current)
  const selectors = topics ?? current.topics.map(({ topic }) => topic).filter((one) => !retryTopics.has(one))
  if (selectors.length === 0 && current.hidesTopics) throw hiddenTopicsError(`queue "${queue}"`)
  if (selectors.length === 0)
    throw new VltavaError('INVALID_ARGUMENT', `Queue "${queue}" has no topics. Name the topics to reset.`)
  const statuses = new Map(
    current.topics.flatMap(({ topicId, partitions }) =>
      partitions.map(({ partition, status }) => [partitionKey(topicId, partition), status] as const),
    ),
  )
  const plan = await planReset(call, { to, selectors, committedOffsets: [] })
  return plan.map(({ topic, topicId, partition, position, lag }) => {
    const status = statuses.get(partitionKey(topicId, partition))
    return {
      topic,
      topicId,
      partition,
      before: status?.startOffset ?? null,
      startOffset: position,
      waiting: lag,
      backoff: status?.backoffCount ?? 0,
      deadLettering: status?.archivingCount ?? 0,
    }
  })
}
