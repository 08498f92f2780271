// Lists offsets, and reads and appends records, over Kafka's protocol, for `vltava migrate`. Every request goes to the partition's leader.
// In `[api, min, max]`, the numbers are the range of API versions that a request fits.

import { groupBy } from '../../base/collections.ts'
import { type ChecksumsAndCodecs, isCodecError } from '../../base/cpu.ts'
import type { TopicPartition } from '../../client/common/records.ts'
import { fetchApi, listOffsetsApi } from '../../formats/kafka-wire/apis/fetch.ts'
import { produceApi } from '../../formats/kafka-wire/apis/produce.ts'
import { recordBytes } from '../../formats/record/batch-compression.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  compressionOf,
  crcOf,
  HEADER_BYTES,
  isControl,
  isTransactional,
  MAGIC,
  MAGIC_POSITION,
  magicOf,
  nextOffsetOf,
  producerIdOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { type RecordView, readRecords } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionName } from '../../model/ids.ts'
import { MIGRATE_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import { chunksOf, type KafkaCluster } from './kafka-cluster.ts'

export interface LogOffsets {
  readonly startOffset: number
  /** The last stable offset, where a read_committed consumer stops. */
  readonly endOffset: number
  /** Greater than `endOffset` while a transaction is open. */
  readonly highWatermark: number
}

const EARLIEST = -2
const LATEST = -1
const READ_UNCOMMITTED = 0
const READ_COMMITTED = 1
const PARTITIONS_PER_REQUEST = 2_000
const FETCH_BYTES = 1024 * 1024
/** Only a read from tiered storage or from a new leader waits, because the records are known to exist. */
const FETCH_WAIT_MS = 2_000
const PRODUCE_TIMEOUT_MS = 30_000

/** The result is keyed by `partitionName`. */
export async function listLogOffsets(
  cluster: KafkaCluster,
  partitions: readonly TopicPartition[],
): Promise<ReadonlyMap<string, LogOffsets>> {
  const starts = await listOffsets(cluster, partitions, EARLIEST, READ_UNCOMMITTED)
  const ends = await listOffsets(cluster, partitions, LATEST, READ_COMMITTED)
  const highWatermarks = await listOffsets(cluster, partitions, LATEST, READ_UNCOMMITTED)
  return new Map(
    partitions.map(partitionName).map((name) => [
      name,
      {
        startOffset: starts.get(name)!,
        endOffset: ends.get(name)!,
        highWatermark: highWatermarks.get(name)!,
      },
    ]),
  )
}

async function listOffsets(
  cluster: KafkaCluster,
  partitions: readonly TopicPartition[],
  timestamp: number,
  isolationLevel: number,
): Promise<ReadonlyMap<string, number>> {
  const offsets = new Map<string, number>()
  const listAt = async (leader: number, led: readonly TopicPartition[]): Promise<void> => {
    const topics = [...groupBy(led, ({ topic }) => topic)].map(([name, ofTopic]) => ({
      name,
      partitions: ofTopic.map(({ partition }) => ({ partitionIndex: partition, timestamp })),
    }))
    const response = await cluster.send(leader, [listOffsetsApi, 2, 7], {
      replicaId: -1,
      isolationLevel,
      topics,
    })
    for (const { name: topic, partitions: results } of response.topics)
      for (const result of results) {
        const name = partitionName({ topic, partition: result.partitionIndex })
        cluster.check(result, `list the offsets of ${name}`)
        if (result.offset >= 0) offsets.set(name, result.offset)
      }
  }
  for (const chunk of chunksOf(partitions, PARTITIONS_PER_REQUEST)) {
    await cluster.retrying(async () => {
      const byLeader = groupBy(chunk, ({ topic, partition }) => cluster.leaderOf(topic, partition))
      for (const [leader, led] of byLeader) await listAt(leader, led)
      const missing = chunk.map(partitionName).find((name) => !offsets.has(name))
      if (missing !== undefined)
        throw new VltavaError('OFFSET_NOT_AVAILABLE', `${cluster.name} reported no offset for ${missing}.`)
    })
  }
  return offsets
}

/** Yields the committed records from `from` to before `to`. It throws rather than end early. */
export async function* readLog(
  cluster: KafkaCluster,
  range: TopicPartition & { readonly from: number; readonly to: number },
  cpu: ChecksumsAndCodecs,
): AsyncGenerator<FetchedBatch> {
  for (let offset = range.from; offset < range.to; ) {
    const fetched = await cluster.retrying(() => fetchAt(cluster, range, offset))
    const fetchOffset = offset
    for (const batch of committedBatches(fetched, cpu)) {
      const records = batch.records.filter((record) => record.offset >= offset && record.offset < range.to)
      yield { ...batch, records }
      offset = Math.max(offset, batch.nextOffset)
      if (offset >= range.to) return
    }
    if (offset === fetchOffset)
      throw new VltavaError('CORRUPT_MESSAGE', `${cluster.name} sent no whole batch at offset ${offset}.`)
  }
}

async function fetchAt(
  cluster: KafkaCluster,
  { topic, partition }: TopicPartition,
  fetchOffset: number,
): Promise<FetchedPartition> {
  const response = await cluster.send(cluster.leaderOf(topic, partition), [fetchApi, 4, 12], {
    maxWaitMs: FETCH_WAIT_MS,
    minBytes: 1,
    maxBytes: FETCH_BYTES,
    isolationLevel: READ_COMMITTED,
    topics: [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: FETCH_BYTES }] }],
  })
  const action = `read ${partitionName({ topic, partition })} at offset ${fetchOffset}`
  const result = response.responses[0]?.partitions[0]
  cluster.check(response, action)
  if (result !== undefined) cluster.check(result, action)
  if (result !== undefined && result.records.length > 0) return result
  throw new VltavaError('OFFSET_NOT_AVAILABLE', `${cluster.name} failed to ${action}: it sent no records.`)
}

/** Appends the batch with acks=all. A retry may append it twice. */
export function appendBatch(cluster: KafkaCluster, where: TopicPartition, batch: Uint8Array): Promise<void> {
  const { topic, partition } = where
  return cluster.retrying(async () => {
    const { responses } = await cluster.send(cluster.leaderOf(topic, partition), [produceApi, 3, 9], {
      acks: -1,
      timeoutMs: PRODUCE_TIMEOUT_MS,
      topicData: [{ name: topic, partitionData: [{ index: partition, records: batch }] }],
    })
    cluster.check(
      responses[0]?.partitionResponses[0] ?? { errorCode: -1 },
      `write to ${partitionName(where)}`,
    )
  })
}

export interface FetchedPartition {
  readonly records: Uint8Array
  readonly abortedTransactions:
    | readonly { readonly producerId: number; readonly firstOffset: number }[]
    | null
}

export interface FetchedBatch {
  /** Empty for a marker, an aborted batch, or a batch that compaction has emptied. */
  readonly records: readonly RecordView[]
  readonly nextOffset: number
  readonly sizeBytes: number
}

/** The key of a marker is an int16 version and an int16 type, which is 0 for an abort. */
const MARKER_TYPE_POSITION = 3

/**
 * Decodes a partition of a Fetch response as a read_committed consumer sees it: no transaction markers, no aborted records. It decompresses
 * one batch at a time. A response may end with an incomplete batch, which is left out.
 */
export function* committedBatches(
  { records: bytes, abortedTransactions }: FetchedPartition,
  cpu: ChecksumsAndCodecs,
): Generator<FetchedBatch> {
  // As in Kafka's consumer, a producer counts as aborted from the first offset of its aborted transaction until its abort marker.
  const upcomingAborts = (abortedTransactions ?? []).toSorted((a, b) => b.firstOffset - a.firstOffset)
  const abortedProducers = new Set<number>()
  for (let at = 0; at + MAGIC_POSITION < bytes.length; ) {
    const sizeBytes = batchSizeOf(bytes, at)
    if (at + sizeBytes > bytes.length) return
    const batch = checkedBatch(bytes.subarray(at), sizeBytes, cpu)
    at += sizeBytes
    const nextOffset = nextOffsetOf(batch, 0)
    while ((upcomingAborts.at(-1)?.firstOffset ?? Infinity) < nextOffset)
      abortedProducers.add(upcomingAborts.pop()!.producerId)
    const producerId = producerIdOf(batch, 0)
    if (isControl(batch, 0) && decode(batch, cpu)[0]?.key?.[MARKER_TYPE_POSITION] === 0)
      abortedProducers.delete(producerId)
    const isHidden = isControl(batch, 0) || (isTransactional(batch, 0) && abortedProducers.has(producerId))
    yield { records: isHidden ? [] : decode(batch, cpu), nextOffset, sizeBytes }
  }
}

function checkedBatch(bytes: Uint8Array, sizeBytes: number, cpu: ChecksumsAndCodecs): Uint8Array {
  const subject = `the batch at offset ${baseOffsetOf(bytes, 0)}`
  if (magicOf(bytes, 0) !== MAGIC)
    throw new VltavaError(
      'INVALID_RECORD',
      `${subject} has a message format from before Kafka 0.11, which this command cannot read.`,
    )
  const batch = bytes.subarray(0, sizeBytes)
  if (sizeBytes >= HEADER_BYTES && cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)) === crcOf(batch, 0))
    return batch
  throw new VltavaError('CORRUPT_MESSAGE', `${subject} has a wrong checksum.`)
}

/** Kafka, unlike Vltava, does not limit the size of a decompressed batch. */
function decode(batch: Uint8Array, cpu: ChecksumsAndCodecs): readonly RecordView[] {
  if (recordsCountOf(batch, 0) === 0) return []
  const compression = compressionOf(batch, 0)
  if (compression === 'none') return readRecords(batch, { cpu })
  try {
    const decompressed = cpu.codec(compression).expand(recordBytes(batch), MIGRATE_RESPONSE_MAX_BYTES)
    return readRecords(batch, { cpu, decompressed })
  } catch (error) {
    if (!isCodecError(error)) throw error
    const subject = `the ${compression} batch at offset ${baseOffsetOf(batch, 0)}`
    throw new VltavaError('INVALID_RECORD', `${subject} does not decompress: ${error.message}.`)
  }
}
