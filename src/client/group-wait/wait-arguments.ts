// Checks the arguments of `topic.waitForGroup()`, and turns its receipts into the offsets that the group must commit.
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { LeaderEpoch, PartitionIndex, TopicId } from '../../model/ids.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import { isNonNegativeInteger, type OptionsInput, resolveOptions, showValue } from '../common/options.ts'
import type { Receipt } from '../common/records.ts'
import { hashTopicName, parseToken } from '../common/token.ts'
import { durationOption, toMs } from '../common/unit-options.ts'
import { BatchReceipt } from '../producer/producer-batch.ts'

const WAIT_FOR_GROUP_OPTIONS = {
  /** How long to wait. `'1ms'` to `'24h'`, default `'30s'`. */
  timeout: durationOption({ min: '1ms', max: '24h', fallback: '30s' }),
  /** Aborts the wait, which then rejects with ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `topic.waitForGroup()`. All are optional. */
export interface WaitForGroupOptions extends OptionsInput<typeof WAIT_FOR_GROUP_OPTIONS> {}

/** Names a record for `topic.waitForGroup()`: a receipt, which may have gone through JSON, or its `token`. */
export type AwaitedRecord = Pick<Receipt, 'topic' | 'partition' | 'offset'> | string

/** A committed offset, or the one that a wait needs. The leader epoch is -1 if unknown. */
export interface PartitionPosition extends EpochPosition {
  readonly partition: PartitionIndex
}

export interface WaitArguments {
  readonly topic: string
  readonly group: string
  /** At most one for each partition; null to wait for the end of the topic. */
  readonly targets: readonly PartitionPosition[] | null
  /** The topic ids in the receipts. One that went through JSON has none. */
  readonly topicIds: ReadonlySet<TopicId>
  readonly timeoutMs: number
  readonly signal: AbortSignal | null
}

type RecordPosition = PartitionPosition & { readonly topicId: TopicId | undefined }

/** The call is `waitForGroup(group, records, options)`, or `waitForGroup(group, options)` to wait for the end of the topic. */
export function resolveWaitArguments(
  topic: string,
  group: string,
  second: unknown,
  third: unknown,
): WaitArguments {
  const [records, options = {}] =
    third === undefined && isOptions(second) ? [undefined, second] : [second, third]
  if (options instanceof AbortSignal)
    throw invalidArgument('pass the AbortSignal in an object, as { signal }.')
  const { timeout, signal } = resolveOptions(
    WAIT_FOR_GROUP_OPTIONS,
    options as WaitForGroupOptions,
    'waitForGroup',
  )
  const highest = new Map<PartitionIndex, PartitionPosition>()
  const topicIds = new Set<TopicId>()
  for (const record of records === undefined ? [] : [records].flat()) {
    const positions =
      typeof record === 'string' ? tokenPositions(topic, record) : [receiptPosition(topic, record)]
    for (const position of positions) {
      if (position.topicId !== undefined) topicIds.add(position.topicId)
      if (position.offset > (highest.get(position.partition)?.offset ?? 0))
        highest.set(position.partition, position)
    }
  }
  const targets = records === undefined ? null : [...highest.values()]
  return { topic, group: checkGroupId(group), targets, topicIds, timeoutMs: toMs(timeout), signal }
}

/** A promise or a damaged receipt must not pass for options, which would mean a wait for the end. */
function isOptions(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return !['topic', 'partition', 'offset', 'then', Symbol.iterator].some((key) => key in value)
}

function receiptPosition(expectedTopic: string, receipt: unknown): RecordPosition {
  const {
    topic,
    partition = -1,
    offset = Number.NaN,
    leaderEpoch,
    then,
  } = (receipt ?? {}) as Partial<Receipt & PromiseLike<unknown>>
  if (then !== undefined) throw invalidArgument('got a promise instead of a receipt. Await the send first.')
  if (offset === -1)
    throw invalidArgument(
      'a receipt of acks 0 has no offset, since no broker responded. Send with acks 1 or "all".',
    )
  if (typeof topic !== 'string' || ![partition, offset, Number(offset) + 1].every(isNonNegativeInteger))
    throw invalidArgument(
      `needs a receipt with topic, partition and offset, its token, or an array of them; got ${showValue(receipt)}.`,
    )
  if (topic !== expectedTopic)
    throw invalidArgument(
      `the receipt is of topic ${showValue(topic)}, not "${expectedTopic}". Wait on the topic that the record was sent to.`,
    )
  return {
    topicId: BatchReceipt.topicIdOf(receipt as object),
    partition,
    offset: offset + 1,
    leaderEpoch: isNonNegativeInteger(leaderEpoch) ? (leaderEpoch as LeaderEpoch) : -1,
  }
}

/**
 * A token is the text form of a receipt: a list of log positions, which may be in several topics. It has a hash in place of each topic's
 * name. Its offsets are those after the records, so they need no increment.
 */
function tokenPositions(topic: string, token: string): readonly RecordPosition[] {
  if (!/^\s*"?v\d+\./.test(token))
    throw invalidArgument(
      `${showValue(token.slice(0, 100))} is neither a receipt nor its token. The timer id of a delayed send cannot be awaited, because its record has no offset yet.`,
    )
  const nameHash = hashTopicName(topic)
  const positions = parseToken(token).filter((position) => position.topic.nameHash === nameHash)
  if (positions.length === 0)
    throw invalidArgument(
      `the token names no record of topic "${topic}". Wait on the topic that the record was sent to.`,
    )
  return positions.map(({ topic: { topicId }, ...position }) => ({ topicId, ...position }))
}

export function invalidArgument(detail: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `waitForGroup: ${detail}`)
}
