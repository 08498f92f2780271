// The options of `groups.reset`, and the planning of a reset: which offset each partition gets. `GroupAdmin` commits the plan.
import { measureLag } from '../../formats/protocol/groups/measure-lag.ts'
import { VltavaError } from '../../model/errors.ts'
import type { GroupOffset } from '../../model/group-lag.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { Call } from '../cluster/call.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import { ANY_BROKER, fetchTopic } from '../cluster/routes.ts'
import {
  isStartPosition,
  type LogBounds,
  requirePartitionExists,
  resolveStartOffset,
  toOffsetSpec,
} from '../cluster/start-position.ts'
import {
  booleanOption,
  customOption,
  isNonNegativeInteger,
  type OptionsInput,
  requireObject,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { TopicPartition } from '../common/topic-partition.ts'
import { attemptWithin } from './admin-call.ts'
import { type OffsetAt, TIMEOUT_OPTIONS } from './admin-options.ts'

/** Where to reset a group's offsets to. An absolute offset must lie within each log; `by` is relative and clamped to the log. */
export type ResetTarget =
  | OffsetAt
  | Offset
  | Date
  | { readonly offset: Offset }
  | { readonly last: number }
  | { readonly by: number }

type TopicOrPartition = string | TopicPartition

/** The old and the new committed offset of one partition. */
export interface PositionReset extends TopicPartition {
  /** The previously committed offset; null if there was none. */
  readonly before: Offset | null
  /** The new committed offset. */
  readonly position: Offset
  /** The lag at the new offset. */
  readonly lag: number
}

export type PlannedOffsetReset = PositionReset & { readonly topicId: TopicId }

const isTopicOrPartition = (value: TopicOrPartition | null | undefined): boolean =>
  typeof value === 'string' || (typeof value?.topic === 'string' && isNonNegativeInteger(value.partition))

const isShiftByTarget = (to: unknown): to is { readonly by: number } =>
  typeof to === 'object' &&
  to !== null &&
  'by' in to &&
  Number.isSafeInteger(to.by) &&
  Object.keys(to).length === 1

export const RESET_OPTIONS = {
  /** Topics or partitions to reset; if set, the group need not exist yet. Default (null): all topics with committed offsets, except retry topics. */
  topics: customOption<readonly TopicOrPartition[] | null>({
    fallback: null,
    allowed: 'a list of at least one name or { topic, partition }, or null for all',
    check: (value) =>
      value === null || (Array.isArray(value) && value.length > 0 && value.every(isTopicOrPartition)),
  }),
  /** Returns the new offsets without committing them. Default false. */
  dryRun: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

const RESET_SIGNATURE = { call: 'groups.reset', required: ['group', 'to'] } as const

/** The options of `groups.reset`. */
export type ResetGroupOptions = OptionsInput<typeof RESET_OPTIONS> & {
  /** The group whose committed offsets to reset. */
  readonly group: string
  /** Where the group continues. */
  readonly to: ResetTarget
}

export function resolveReset(input: ResetGroupOptions) {
  const { group, to, ...rest } = requireObject(input, RESET_SIGNATURE)
  if (isShiftByTarget(to) || isStartPosition(to))
    return { group, to, ...resolveOptions(RESET_OPTIONS, rest, RESET_SIGNATURE) }
  const allowed =
    '"beginning", "end", an offset, a Date from 1970 on, { timestampMs: t }, { last: n } or { by: n }'
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `groups.reset: option "to" must be ${allowed}, got ${showValue(to)}.`,
  )
}

export function hiddenTopicsError(subject: string): VltavaError {
  const detail = `ACLs hide the topics of ${subject}, so nothing was reset. Ask an administrator for "read" on them.`
  return new VltavaError('TOPIC_AUTHORIZATION_FAILED', detail)
}

interface ResetRequest {
  readonly to: ResetTarget
  readonly selectors: readonly TopicOrPartition[]
  readonly committedOffsets: readonly GroupOffset[]
}

/** Returns the new offsets, sorted by topic and partition. */
export async function planReset(call: Call, reset: ResetRequest): Promise<readonly PlannedOffsetReset[]> {
  const topics = new Set(reset.selectors.map((one) => (typeof one === 'string' ? one : one.topic)))
  const plan: PlannedOffsetReset[] = []
  for (const topic of [...topics].toSorted()) {
    plan.push(...(await planTopicOffsetResets(call, topic, reset)))
    if (plan.length <= PARTITIONS_PER_GROUP_MAX) continue
    const detail = `A group has positions for at most ${PARTITIONS_PER_GROUP_MAX} partitions. Name fewer topics.`
    throw new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
  }
  return await withMeasuredLags(call, plan)
}

/**
 * Replaces the estimated lags of a plan with those that the leaders measure. The estimate is a difference of offsets, so it counts
 * transaction markers and aborted records, and misses what an open transaction holds back. It is kept if the leaders do not respond in
 * time, because a reset must not fail over a number that it only reports.
 */
async function withMeasuredLags(
  call: Call,
  plan: readonly PlannedOffsetReset[],
): Promise<readonly PlannedOffsetReset[]> {
  const positions = plan
    .slice(0, PARTITIONS_PER_REQUEST_MAX)
    .map(({ topicId, partition, position }) => ({ topicId, partition, offset: position }))
  const measured = await attemptWithin(call, call.remainingMs / 4, (part) =>
    part.send(measureLag, { relay: true, positions, skipsAges: false }, ANY_BROKER),
  )
  if (measured instanceof VltavaError) return plan
  return plan.map((one, i) => ({ ...one, lag: measured.lags[i]?.lag ?? one.lag }))
}

async function planTopicOffsetResets(
  call: Call,
  topic: string,
  reset: ResetRequest,
): Promise<readonly PlannedOffsetReset[]> {
  const { to, selectors, committedOffsets } = reset
  const { topicId, partitions } = (await fetchTopic(call, topic)).topic
  const namedPartitions = selectors.flatMap((one) =>
    typeof one !== 'string' && one.topic === topic ? [one.partition] : [],
  )
  for (const partition of namedPartitions) requirePartitionExists(topic, partition, partitions.length)
  const wanted = selectors.includes(topic)
    ? [...partitions.keys()]
    : [...new Set(namedPartitions)].toSorted((a, b) => a - b)
  const spec = (isShiftByTarget(to) ? null : toOffsetSpec(to)) ?? ({ type: 'latest' } as const)
  // A reset to the end stops before the oldest open transaction, whose records would otherwise be skipped. An explicit offset may lie after
  // that, because it is valid for a group that reads uncommitted records.
  const namesOffset =
    typeof to === 'number' || isShiftByTarget(to) || (typeof to === 'object' && 'offset' in to)
  const logBounds = await fetchOffsets(call, topic, {
    isolation: namesOffset ? 'read_uncommitted' : 'read_committed',
    queriesFor: () => new Map(wanted.map((partition) => [partition, spec])),
  })
  const offsets = new Map(
    committedOffsets.filter((one) => one.topicId === topicId).map((one) => [one.partition, one.offset]),
  )
  return wanted.map((partition) => {
    const log = logBounds.get(partition)!
    const before = offsets.get(partition) ?? null
    const position = isShiftByTarget(to)
      ? clampToLog(log, (before ?? log.logStartOffset) + to.by)
      : resolveStartOffset(to, log)
    // Refuse an offset outside the log instead of clamping it: moving a mistyped offset to the end would skip records.
    // A time may lead to an offset behind an open transaction, which `log.highWatermark` does not cover.
    if (spec.type !== 'timestamp' && position !== clampToLog(log, position)) {
      const detail = `Partition ${partition} of topic "${topic}" has positions from ${log.logStartOffset} to ${log.highWatermark}, not ${position}. Nothing was reset; choose another offset, or single partitions.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    return { topic, topicId, partition, before, position, lag: Math.max(0, log.highWatermark - position) }
  })
}

function clampToLog({ logStartOffset, highWatermark }: LogBounds, offset: number): Offset {
  return Math.max(logStartOffset, Math.min(highWatermark, offset))
}
