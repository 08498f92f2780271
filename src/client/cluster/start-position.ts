// Resolves a consumer's `from` option to a start offset for each partition; no I/O.
import type { Infer } from '../../base/schema.ts'
import { isDate } from '../../base/type-checks.ts'
import type { offsetSpecSchema } from '../../formats/protocol/fetch.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import { isNonNegativeInteger, showValue } from '../common/options.ts'

/**
 * Where to start consuming a partition:
 * - `'beginning'`: the log start offset.
 * - `'end'`: the current high watermark, or with read_committed the last stable offset.
 * - A number: that offset.
 * - `{ last }`: that many records before the end, or as many as there are.
 * - A `Date`, or `{ timestampMs }` in milliseconds since 1970: the first record at or after this time, or the end if there is
 *   none.
 * - `{ offset, leaderEpoch }`: that offset, with the leader epoch of the record before or at it, as found in records, receipts
 *   and `checkpoint()` (-1 or absent if unknown). The consumer then ignores leaders of older epochs, and detects that the record
 *   was truncated (LOG_TRUNCATED).
 */
export type StartPosition =
  | 'beginning'
  | 'end'
  | Offset
  | { readonly offset: Offset; readonly leaderEpoch?: LeaderEpoch | undefined }
  | { readonly last: number }
  | { readonly timestampMs: number }
  | Date

/** One position for all partitions, or one for each, by partition number. */
export type StartPositions =
  | StartPosition
  | Readonly<Record<number, StartPosition>>
  | ReadonlyMap<PartitionIndex, StartPosition>

export type OffsetSpec = Infer<typeof offsetSpecSchema>

export interface LogBounds {
  /**
   * The offset that the list-offsets request found, which for a time may lie behind an open transaction. null if no record is at or after
   * the time, and a consumer starts at `highWatermark`.
   */
  readonly offset: Offset | null
  /** The first offset in the log. */
  readonly logStartOffset: Offset
  /** The offset after the last committed record. */
  readonly highWatermark: Offset
}

export const START_POSITION_HINT =
  '"beginning", "end", an offset, a Date from 1970 on, { offset: n, leaderEpoch: e }, { last: n }, { timestampMs: t }, or an object or Map with one of these for each partition'

export function isStartPosition(value: unknown): value is StartPosition {
  if (value === 'beginning' || value === 'end' || isNonNegativeInteger(value)) return true
  if (typeof value !== 'object' || value === null) return false
  if (isDate(value)) return isNonNegativeInteger(value.getTime())
  const keys = Object.keys(value)
  if (keys.includes('offset'))
    return keys.every((key) => key === 'offset' || key === 'leaderEpoch') && isEpochPosition(value)
  const { last, timestampMs } = value as { readonly last?: unknown; readonly timestampMs?: unknown }
  return keys.length === 1 && isNonNegativeInteger(last ?? timestampMs)
}

function isEpochPosition(value: {
  readonly offset?: unknown
  readonly leaderEpoch?: unknown
}): value is { readonly offset: Offset; readonly leaderEpoch?: LeaderEpoch } {
  const { offset, leaderEpoch = -1 } = value
  return isNonNegativeInteger(offset) && (leaderEpoch === -1 || isNonNegativeInteger(leaderEpoch))
}

/** Converts a start position to offset and leader epoch; null if it needs a list-offsets request. */
export function toEpochPosition(position: StartPosition): EpochPosition | null {
  if (typeof position === 'number') return { offset: position, leaderEpoch: -1 }
  const { offset, leaderEpoch = -1 } = position as Partial<EpochPosition>
  return offset === undefined ? null : { offset, leaderEpoch }
}

/** The per-partition positions; null if a single position applies to all partitions. */
function toPerPartitionPositions(value: unknown): ReadonlyMap<unknown, unknown> | null {
  if (value instanceof Map) return value
  if (typeof value !== 'object' || value === null || isDate(value) || isStartPosition(value)) return null
  return new Map(Object.entries(value).map(([key, position]) => [Number(key), position]))
}

export function isStartPositions(value: unknown): boolean {
  const byPartition = toPerPartitionPositions(value)
  if (byPartition === null) return isStartPosition(value)
  return (
    byPartition.size > 0 &&
    [...byPartition].every(([key, position]) => isNonNegativeInteger(key) && isStartPosition(position))
  )
}

/**
 * Returns the partitions to consume and the start position of each.
 * @param topic its `chosen` field lists the partitions to consume; null means those named in `starts`, or all if it names none
 * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION for a nonexistent partition, INVALID_ARGUMENT if `starts` lacks a chosen one
 */
export function startingPositions(
  starts: StartPositions,
  topic: {
    readonly name: string
    readonly partitionsCount: number
    readonly chosen: readonly PartitionIndex[] | null
  },
): ReadonlyMap<PartitionIndex, StartPosition> {
  const { name, partitionsCount, chosen } = topic
  const byPartition = toPerPartitionPositions(starts) as ReadonlyMap<PartitionIndex, StartPosition> | null
  const partitions = chosen ?? [...(byPartition ?? Array(partitionsCount)).keys()]
  const positions = new Map<PartitionIndex, StartPosition>()
  for (const partition of partitions.toSorted((a, b) => a - b)) {
    requirePartitionExists(name, partition, partitionsCount)
    const position = byPartition ? byPartition.get(partition) : (starts as StartPosition)
    if (position === undefined) {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `consumer: option "from" has no position for partition ${partition}; got ${showValue([...byPartition!.keys()])}.`,
      )
    }
    positions.set(partition, position)
  }
  return positions
}

/** Whether the consumer's options name no partitions, so that all are consumed. */
export function readsAllPartitions(
  starts: StartPositions,
  chosen: readonly PartitionIndex[] | null,
): boolean {
  return chosen === null && toPerPartitionPositions(starts) === null
}

/** Whether any partition starts at `{ last: n }`. */
export function countsFromEnd(starts: StartPositions): boolean {
  const positions = [...(toPerPartitionPositions(starts)?.values() ?? [starts])]
  return positions.some((position) => (position as { readonly last?: number }).last !== undefined)
}

/** Whether any partition starts at a given offset, which, unlike one that the leader finds, may be outside the log. */
export function namesOffset(starts: StartPositions): boolean {
  return ([...(toPerPartitionPositions(starts)?.values() ?? [starts])] as StartPosition[]).some(
    toEpochPosition,
  )
}

export function requirePartitionExists(
  topic: string,
  partition: PartitionIndex,
  partitionsCount: number,
): void {
  if (partition >= partitionsCount) throw noSuchPartitionError(topic, partition, partitionsCount)
}

export function noSuchPartitionError(
  topic: string,
  partition: PartitionIndex,
  partitionsCount: number,
): VltavaError {
  return new VltavaError(
    'UNKNOWN_TOPIC_OR_PARTITION',
    `Topic "${topic}" has no partition ${partition}; it has ${partitionsCount} (0 to ${partitionsCount - 1}).`,
  )
}

/** The list-offsets query that resolves the position; null if it is already an offset. */
export function toOffsetSpec(position: StartPosition): OffsetSpec | null {
  if (position === 'beginning') return { type: 'earliest' }
  if (position === 'end') return { type: 'latest' }
  if (typeof position === 'number' || 'offset' in position) return null
  if ('last' in position) return { type: 'latest', minus: position.last }
  return { type: 'timestamp', timestampMs: isDate(position) ? position.getTime() : position.timestampMs }
}

export function resolveStartOffset(position: StartPosition, bounds: LogBounds): Offset {
  const found = bounds.offset ?? (position === 'beginning' ? 0 : bounds.highWatermark)
  // Retention may have moved the start of the log during the leader's search.
  return toEpochPosition(position)?.offset ?? Math.max(bounds.logStartOffset, found)
}

export function parseSeekTarget(to: unknown): EpochPosition {
  const position = isStartPosition(to) ? toEpochPosition(to) : null
  if (position !== null) return position
  const detail = `seek: the offset must be an integer from 0 to 2^53-1, or { offset, leaderEpoch }, got ${showValue(to)}.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
