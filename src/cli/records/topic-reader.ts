// Reads topics with plain consumers, for `vltava consume` without a group or a queue, and for `vltava bench consume`.
import { deferred } from '../../base/async/promises.ts'
import type { StartPosition } from '../../client/cluster/start-position.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import type { ConsumerBatch } from '../../client/consumer/consumer-batch.ts'
import type { ReadFrom } from '../../client/reads/replica-choice.ts'
import { VltavaError } from '../../model/errors.ts'
import type { IsolationLevel } from '../../model/transactions.ts'

/** The checked arguments and options of `vltava consume`. */
export interface ParsedConsumeOptions {
  readonly topics: readonly string[]
  readonly from: StartPosition
  readonly partition: number | null
  readonly keys: readonly string[] | undefined
  readonly readFrom: ReadFrom
  readonly isolation: IsolationLevel
  readonly after: string | undefined
  readonly causal: boolean
  readonly exitAtEnd: boolean
  readonly transactionWaitMs: number | undefined
  readonly maxRecords: number
  readonly render: (records: readonly ConsumerRecord[]) => Uint8Array
}

export type TopicConsumer = Pick<Consumer, 'topic' | 'positions' | 'endOffsets' | 'batches'>

export interface ReadOptions {
  readonly from: StartPosition
  readonly exitAtEnd: boolean
  readonly remainingRecords: RemainingRecordCount
  /** With `exitAtEnd`, awaited before the offsets of a topic are looked up. */
  readonly waitForTransactions?: (topic: string) => Promise<void>
  /** The highest valid start offsets. Default: the consumer's end offsets. */
  readonly highWatermarks?: (topic: string) => Promise<OffsetsByPartition>
  readonly print: (records: readonly ConsumerRecord[]) => Promise<void>
  readonly isOutputClosed: () => boolean
}

/** Reads all topics at once; --max-records stops even one that still awaits its leader. The caller closes the consumers. */
export async function readTopics(consumers: readonly TopicConsumer[], options: ReadOptions): Promise<void> {
  const exhausted = deferred<void>()
  const all = consumers.map(async (consumer) => {
    await readTopic(consumer, options)
    if (options.remainingRecords.left <= 0) exhausted.resolve()
  })
  await Promise.race([Promise.all(all), exhausted.promise])
}

async function readTopic(consumer: TopicConsumer, options: ReadOptions): Promise<void> {
  const { remainingRecords, print, isOutputClosed } = options
  const range = options.exitAtEnd
    ? await resolveRange(consumer, options)
    : { startOffsets: new Map(), endOffsets: null }
  const limit = new ConsumeLimit({ ...range, remainingRecords })
  if (limit.isReached) return
  for await (const batch of consumer.batches()) {
    await print(limit.take(batch))
    if (limit.isReached || isOutputClosed()) return
  }
}

/** The end offsets are fixed up front, or reading a busy topic would never finish. */
async function resolveRange(
  consumer: TopicConsumer,
  { from, highWatermarks, waitForTransactions }: ReadOptions,
): Promise<ConsumeRange> {
  await waitForTransactions?.(consumer.topic)
  // Fetch the start offsets before the end offsets, or with `--from end` on a busy topic they could lie beyond them.
  const startOffsets = await consumer.positions()
  const endOffsets = await consumer.endOffsets()
  // A start between the last stable offset and the high watermark is valid, although there is nothing to print.
  if ([...startOffsets].some(([partition, start]) => start > (endOffsets.get(partition) ?? start)))
    checkStartOffsets(startOffsets, (await highWatermarks?.(consumer.topic)) ?? endOffsets)
  return { startOffsets, endOffsets, recordsPerPartitionMax: recordsToReadFromEnd(from) }
}

/** How many records to read per partition: N for `--from -N`, 0 for `--from end`, otherwise Infinity. */
function recordsToReadFromEnd(start: StartPosition): number {
  if (start === 'end') return 0
  return typeof start === 'object' && 'last' in start ? start.last : Number.POSITIVE_INFINITY
}

/** Throws if a start offset is beyond its partition's end, instead of silently printing nothing. */
function checkStartOffsets(startOffsets: OffsetsByPartition, endOffsets: OffsetsByPartition): void {
  for (const [partition, position] of startOffsets) {
    const end = endOffsets.get(partition)
    if (end === undefined || position <= end) continue
    throw new VltavaError(
      'OFFSET_OUT_OF_RANGE',
      `Partition ${partition} ends at offset ${end}; there is nothing at ${position}.`,
    )
  }
}

export type OffsetsByPartition = ReadonlyMap<number, number>

/** How many more records --max-records allows. All topics share one instance. */
interface RemainingRecordCount {
  left: number
}

interface ConsumeRange {
  /** The offset at which to stop in each partition; null to read indefinitely. */
  readonly endOffsets: OffsetsByPartition | null
  /** The start offset of each partition; a missing partition starts at 0. */
  readonly startOffsets: OffsetsByPartition
  /** Applies to the partitions with a start offset. Default: no limit. */
  readonly recordsPerPartitionMax?: number
}

/** Applies --max-records and --exit-at-end to the batches of one topic. */
export class ConsumeLimit {
  readonly #endOffsets: OffsetsByPartition | null
  /** The partitions that have not reached their end, each with the number of records that may still be printed from it. */
  readonly #unfinishedPartitions = new Map<number, number>()
  readonly #remainingRecords: RemainingRecordCount

  constructor(limit: ConsumeRange & { readonly remainingRecords: RemainingRecordCount }) {
    const {
      endOffsets,
      startOffsets,
      remainingRecords,
      recordsPerPartitionMax = Number.POSITIVE_INFINITY,
    } = limit
    this.#endOffsets = endOffsets
    this.#remainingRecords = remainingRecords
    for (const [partition, end] of endOffsets ?? []) {
      const start = startOffsets.get(partition)
      const recordsMax = start === undefined ? Number.POSITIVE_INFINITY : recordsPerPartitionMax
      if ((start ?? 0) < end && recordsMax > 0) this.#unfinishedPartitions.set(partition, recordsMax)
    }
  }

  get isReached(): boolean {
    return (
      this.#remainingRecords.left <= 0 || (this.#endOffsets !== null && this.#unfinishedPartitions.size === 0)
    )
  }

  /** Returns the records of this batch that are within the limits. --exit-at-end skips partitions created after the start. */
  take(batch: Pick<ConsumerBatch, 'partition' | 'nextOffset' | 'records'>): readonly ConsumerRecord[] {
    const { partition, nextOffset } = batch
    const end = this.#endOffsets === null ? Number.POSITIVE_INFINITY : (this.#endOffsets.get(partition) ?? 0)
    const inRange = nextOffset > end ? batch.records.filter(({ offset }) => offset < end) : batch.records
    const leftInPartition =
      this.#endOffsets === null ? Number.POSITIVE_INFINITY : (this.#unfinishedPartitions.get(partition) ?? 0)
    const left = Math.min(this.#remainingRecords.left, leftInPartition)
    const records = inRange.length > left ? inRange.slice(0, left) : inRange
    this.#remainingRecords.left -= records.length
    if (nextOffset >= end || records.length >= leftInPartition) this.#unfinishedPartitions.delete(partition)
    else this.#unfinishedPartitions.set(partition, leftInPartition - records.length)
    return records
  }
}
