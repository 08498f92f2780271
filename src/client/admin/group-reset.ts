// The options of `groups.reset`, and the planning of a reset: which offset each partition gets. `GroupAdmin` commits the plan.
import { groupBy } from '../../base/collections.ts'
import { measureLag } from '../../formats/protocol/group-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { GroupOffset } from '../../model/group-lag.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { isRetryTopicOf } from '../../model/queues/dead-letter-format.ts'
import { ANY_BROKER, type Call, fetchTopic } from '../cluster/call.ts'
import { type CountedOffsets, fetchOffsets, queryOffsetsOnce } from '../cluster/partition-offsets.ts'
import {
  isStartPosition,
  type LogBounds,
  requirePartitionExists,
  resolveStartOffset,
  type StartPosition,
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
import type { TopicPartition } from '../common/records.ts'
import { attemptWithin, TIMEOUT_OPTIONS } from './admin-call.ts'
import type { OffsetAt } from './log-calls.ts'

/**
 * Where to reset a group's offsets to. An absolute offset must lie within each log. `by` counts records from the committed offset, and stops
 * at the ends of the log. It moves a partition without a committed offset only if `topics` names that partition.
 */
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
  /** The records that the group skips, or if negative reads again. Without a committed offset, they count from the log start. */
  readonly shift: number
  /** False if there were too many records to count, so that `shift` includes offsets without a record. */
  readonly isShiftExact: boolean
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

/**
 * The topics that a reset of "all topics" moves. A retry topic brings replayed dead letters back to the group. Rewinding it would deliver
 * them again, besides their originals, and skipping it would lose them.
 */
export function withoutRetryTopics(group: string, topics: readonly string[]): string[] {
  const distinct = [...new Set(topics)]
  return distinct.filter((topic) => !isRetryTopicOf(topic, group, distinct))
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
  if (plan.length > 0) return await withMeasuredLags(call, plan)
  const detail = `There is no committed offset to shift in ${showValue([...topics])}. Name a partition to shift it from the start of its log.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}

/** Replaces the differences of offsets in a plan with counts of records, as far as the leaders can make them quickly. */
export async function withCountedShifts(
  call: Call,
  plan: readonly PlannedOffsetReset[],
): Promise<readonly PlannedOffsetReset[]> {
  // The count gets a quarter of the remaining time. `attemptWithin` returns a failure or a timeout instead of throwing it.
  const counted = await attemptWithin(call, call.remainingMs / 4, (part) =>
    Promise.all(
      [...groupBy(plan, ({ topic }) => topic)].map(([topic, resets]) => countShifts(part, topic, resets)),
    ),
  )
  return counted instanceof VltavaError ? plan : counted.flat()
}

async function countShifts(
  call: Call,
  topic: string,
  resets: readonly PlannedOffsetReset[],
): Promise<readonly PlannedOffsetReset[]> {
  // Ask each leader for the records between the old and the new offset. A `shift` query walks from `fromOffset` until it has passed `count`
  // records or reached `untilOffset`. There are no more records than offsets, so `count` does not end the walk early.
  const ranges = new Map(
    resets.map(({ partition, position, shift }) => {
      const [fromOffset, untilOffset] =
        shift < 0 ? [position, position - shift] : [position - shift, position]
      return [partition, { type: 'shift', fromOffset, untilOffset, count: Math.abs(shift) } as const]
    }),
  )
  const results = await queryOffsetsOnce(call, await fetchTopic(call, topic), ranges)
  return resets.map((reset) => {
    const result = results.get(reset.partition)!
    if (result instanceof VltavaError || result.counted === undefined) return reset
    const { offset, records, isComplete } = result.counted
    // If the leader stopped counting at `offset`, each offset after it counts as a record.
    const count = records + (isComplete ? 0 : ranges.get(reset.partition)!.untilOffset - offset)
    return { ...reset, shift: reset.shift < 0 ? 0 - count : count, isShiftExact: isComplete }
  })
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

/** `lag` and `shift` are only differences of offsets here. `withMeasuredLags` and `withCountedShifts` refine them. */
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
  const offsets = new Map(
    committedOffsets.filter((one) => one.topicId === topicId).map((one) => [one.partition, one.offset]),
  )
  // A shift is meant for the record at which the group stands. In a partition that it has not read yet, it would skip a good one.
  const ofTopic = isShiftByTarget(to) ? offsets.keys() : partitions.keys()
  const wanted = [...new Set([...namedPartitions, ...(selectors.includes(topic) ? ofTopic : [])])].toSorted(
    (a, b) => a - b,
  )
  const targets = isShiftByTarget(to)
    ? await findShifted(call, topic, new Map(wanted.map((one) => [one, offsets.get(one) ?? 0])), to.by)
    : await findPositions(call, topic, wanted, to)
  return targets.map(({ partition, position, log }) => {
    const before = offsets.get(partition) ?? null
    const shift = position - Math.max(log.logStartOffset, before ?? 0)
    const lag = Math.max(0, log.highWatermark - position)
    return { topic, topicId, partition, before, position, lag, shift, isShiftExact: shift === 0 }
  })
}

interface Target {
  readonly partition: PartitionIndex
  readonly position: Offset
  readonly log: CountedOffsets
}

async function findPositions(
  call: Call,
  topic: string,
  partitions: readonly PartitionIndex[],
  to: StartPosition,
): Promise<readonly Target[]> {
  // Null for an explicit offset, which needs only the bounds of the log.
  const spec = toOffsetSpec(to)
  // A reset to the end stops before the oldest open transaction, whose records would otherwise be skipped. An explicit offset may lie after
  // that, because it is valid for a group that reads uncommitted records.
  const logs = await fetchOffsets(call, topic, {
    isolation: spec === null ? 'read_uncommitted' : 'read_committed',
    queriesFor: () => new Map(partitions.map((partition) => [partition, spec ?? { type: 'latest' }])),
  })
  return partitions.map((partition) => {
    const log = requireCounted(logs.get(partition)!, { topic, partition })
    const position = resolveStartOffset(to, log)
    // Refuse an offset outside the log instead of clamping it: moving a mistyped offset to the end would skip records.
    if (spec === null && position !== clampToLog(log, position)) {
      const detail = `Partition ${partition} of topic "${topic}" has positions from ${log.logStartOffset} to ${log.highWatermark}, not ${position}. Nothing was reset; choose another offset, or single partitions.`
      throw new VltavaError('OFFSET_OUT_OF_RANGE', detail)
    }
    return { partition, position, log }
  })
}

/** The leaders walk `by` records from each offset, backwards if it is negative, and return where they arrive as `counted.offset`. */
async function findShifted(
  call: Call,
  topic: string,
  fromOffsets: ReadonlyMap<PartitionIndex, Offset>,
  by: number,
): Promise<readonly Target[]> {
  const shift = {
    type: 'shift',
    untilOffset: by < 0 ? 0 : Number.MAX_SAFE_INTEGER,
    count: Math.abs(by),
  } as const
  const logs = await fetchOffsets(call, topic, {
    queriesFor: () => new Map([...fromOffsets].map(([one, fromOffset]) => [one, { ...shift, fromOffset }])),
  })
  return [...fromOffsets].map(([partition, fromOffset]) => {
    const log = requireCounted(logs.get(partition)!, { topic, partition })
    // A broker of 0.6.0 ignores the shift.
    const position = log.counted?.offset ?? clampToLog(log, Math.max(log.logStartOffset, fromOffset) + by)
    return { partition, position, log }
  })
}

function requireCounted(log: CountedOffsets, { topic, partition }: TopicPartition): CountedOffsets {
  if (log.counted?.isComplete !== false) return log
  const detail = `Partition ${partition} of topic "${topic}" has too many records to count in time. Nothing was reset; move by fewer records, or to a time or an offset.`
  throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
}

function clampToLog({ logStartOffset, highWatermark }: LogBounds, offset: number): Offset {
  return Math.max(logStartOffset, Math.min(highWatermark, offset))
}
