// The admin calls that go to the leaders of a topic's logs: they look up offsets, delete old records, and give up corrupt ones.
//
// `planRecordLoss` and `acceptRecordLoss` are the last resort for corrupt records that no replica has intact. The plan lists their offsets.
// Accepting it gives those records up for good, so that readers can continue after them.

import { fromWireError } from '../../formats/protocol/api.ts'
import {
  acceptRecordLoss,
  deleteRecords,
  describeCorruptRanges,
  LOST_RANGES_MAX,
} from '../../formats/protocol/log-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { type Call, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { fetchOffsets, type PartitionOffsets } from '../cluster/partition-offsets.ts'
import { type OffsetSpec, requirePartitionExists } from '../cluster/start-position.ts'
import {
  customOption,
  isNonNegativeInteger,
  type OptionsInput,
  requireNonNegativeInteger,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { ISOLATION_OPTION } from '../consumer/basic-consumer-options.ts'
import { PARTITIONS_OPTION, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from './admin-call.ts'

/** `'beginning'`: the log start offset. `'end'`: where consumers stop. `{ timestampMs }`: the first record at or after it. */
export type OffsetAt = 'beginning' | 'end' | { readonly timestampMs: number }

const isOffsetAt = (value: unknown): boolean => {
  if (value === 'beginning' || value === 'end') return true
  if (typeof value !== 'object' || value === null) return false
  return isNonNegativeInteger((value as { readonly timestampMs?: unknown }).timestampMs)
}

const LIST_OFFSETS_OPTIONS = {
  /** Which offset to look up. Default `'end'`. */
  at: customOption<OffsetAt>({
    fallback: 'end',
    allowed: '"beginning", "end" or { timestampMs: t }',
    check: isOffsetAt,
  }),
  /** With the default `'read_committed'`, the end and `highWatermark` stop before the oldest open transaction. */
  isolation: ISOLATION_OPTION,
  /** The partitions to query. Default (null): all. */
  partitions: PARTITIONS_OPTION,
  ...TIMEOUT_OPTIONS,
} as const

const LIST_OFFSETS_SIGNATURE = { call: 'listOffsets', required: ['topic'] } as const

/** The options of `admin.listOffsets`. Only `topic` is required. */
export type ListOffsetsOptions = OptionsInput<typeof LIST_OFFSETS_OPTIONS> & {
  /** The topic whose offsets to look up. */
  readonly topic: string
}

export function resolveListOffsets(input: ListOffsetsOptions) {
  const { topic, ...rest } = requireObject(input, LIST_OFFSETS_SIGNATURE)
  requireTopicName(topic, 'listOffsets')
  return { topic, ...resolveOptions(LIST_OFFSETS_OPTIONS, rest, LIST_OFFSETS_SIGNATURE) }
}

export async function listTopicOffsets(
  context: ClientContext,
  options: ListOffsetsOptions,
): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
  const { topic: name, at, partitions, isolation, ...rest } = resolveListOffsets(options)
  const call = startCall(context, rest, 'listOffsets')
  return fetchOffsets(call, name, {
    isolation,
    queriesFor: (topic) => {
      const wanted = partitions ?? topic.partitions.map(({ partition }) => partition)
      for (const partition of wanted) requirePartitionExists(name, partition, topic.partitions.length)
      return new Map(wanted.map((partition) => [partition, offsetSpecAt(at)]))
    },
  })
}

function offsetSpecAt(at: OffsetAt): OffsetSpec {
  if (at === 'beginning') return { type: 'earliest' }
  if (at === 'end') return { type: 'latest' }
  return { type: 'timestamp', timestampMs: at.timestampMs }
}

/** The options of `admin.deleteRecords`. */
export interface DeleteRecordsOptions extends TimeoutOptions, TopicPartition {
  /** The first offset to keep, at most the last stable offset; `'end'` deletes all records before any open transaction. */
  readonly before: Offset | 'end'
}

const DELETE_RECORDS_SIGNATURE = {
  call: 'deleteRecords',
  required: ['topic', 'partition', 'before'],
} as const

export async function deletePartitionRecords(
  context: ClientContext,
  options: DeleteRecordsOptions,
): Promise<{ readonly logStartOffset: Offset }> {
  const { topic, partition, before, ...rest } = requireObject(options, DELETE_RECORDS_SIGNATURE)
  requireTopicName(topic, 'deleteRecords')
  requireNonNegativeInteger(partition, 'deleteRecords: the partition')
  if (before !== 'end' && !isNonNegativeInteger(before)) {
    const detail = `deleteRecords: before must be an offset from 0, or "end", got ${showValue(before)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const timeout = resolveOptions(TIMEOUT_OPTIONS, rest, DELETE_RECORDS_SIGNATURE)
  return await startCall(context, timeout, 'deleteRecords').run(async (call) => ({
    logStartOffset: await requestDeletion(call, { topic, partition, before }),
  }))
}

/** Returns the new log start offset, once all in-sync replicas have deleted the records. */
async function requestDeletion(
  call: Call,
  { topic, partition, before }: DeleteRecordsOptions,
): Promise<Offset> {
  // Resolve "end" only once: a retry must not delete records that arrived in the meantime.
  const beforeOffset = before === 'end' ? await fetchLastStableOffset(call, { topic, partition }) : before
  return call.exchange(toLeader(topic, partition), async ({ target, send }) => {
    const request = { partitions: [{ ...target, partition, beforeOffset }] }
    const [response] = (await send(deleteRecords, request)).partitions
    if (response === undefined)
      throw new VltavaError('PROTOCOL_VIOLATION', 'The answer is about no partition.', { definite: false })
    if (response.error !== null) throw fromWireError(response.error)
    return response.logStartOffset
  })
}

async function fetchLastStableOffset(call: Call, { topic, partition }: TopicPartition): Promise<Offset> {
  const offsets = await fetchOffsets(call, topic, {
    isolation: 'read_committed',
    queriesFor: ({ partitions }) => {
      requirePartitionExists(topic, partition, partitions.length)
      return new Map([[partition, { type: 'latest' as const }]])
    },
  })
  // With read_committed, this field is the last stable offset.
  return offsets.get(partition)!.highWatermark
}

/** The corrupt records of a partition, from `admin.planRecordLoss`. */
export interface RecordLossPlan extends TopicPartition {
  /** The id of the topic, so that the plan does not apply to another topic of that name. */
  readonly topicId: TopicId
  /** The broker whose log was examined. */
  readonly brokerId: NodeId
  /** The offsets that a read or the scrubber has found to be corrupt, at most 1,000 ranges. `endOffset` is exclusive. */
  readonly ranges: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[]
  /**
   * The other replicas and the standbys, if there are any and the log is corrupt. `acceptRecordLoss` is refused unless each is in the
   * state `lacks-records`. One that did not respond is `unknown`.
   */
  readonly copies?:
    | readonly {
        readonly brokerId: NodeId
        readonly isStandby: boolean
        readonly state: 'has-records' | 'lacks-records' | 'unknown'
      }[]
    | undefined
}

export function checkPartition(given: TopicPartition, method: string): void {
  if (typeof given?.topic !== 'string' || !isNonNegativeInteger(given.partition))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${method}: the first argument needs a topic name and a partition number.`,
    )
}

export function checkLossPlan(plan: RecordLossPlan): void {
  checkPartition(plan, 'acceptRecordLoss')
  const { topicId, ranges } = plan
  const isValid =
    typeof topicId === 'string' &&
    Array.isArray(ranges) &&
    ranges.length <= LOST_RANGES_MAX &&
    ranges.every((range) => isNonNegativeInteger(range?.startOffset) && isNonNegativeInteger(range.endOffset))
  if (!isValid)
    throw new VltavaError('INVALID_ARGUMENT', 'acceptRecordLoss: pass the result of planRecordLoss.')
}

export function fetchLossPlan(call: Call, { topic, partition }: TopicPartition): Promise<RecordLossPlan> {
  return call.exchange(toLeader(topic, partition), async ({ target: { topicId }, send }) => {
    const { brokerId, ranges, copies } = await send(describeCorruptRanges, {
      topicId,
      partition,
      comparesCopies: true,
    })
    return { topic, topicId, partition, brokerId, ranges, ...(copies && { copies }) }
  })
}

export async function acceptLossPlan(
  call: Call,
  { topic, topicId, partition, ranges }: RecordLossPlan,
): Promise<void> {
  await call.send(acceptRecordLoss, { topicId, partition, ranges }, toLeader(topic, partition))
}
