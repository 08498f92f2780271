// Lists offsets, and reads and appends records, over Kafka's protocol, for `vltava migrate`. Every request goes to the partition's leader.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { groupBy } from '../../base/group-by.ts'
import { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import { listOffsetsApi } from '../../formats/kafka-wire/apis/log-offsets.ts'
import { produceApi } from '../../formats/kafka-wire/apis/produce.ts'
import { VltavaError } from '../../model/errors.ts'
import { committedBatches, type FetchedBatch } from './committed-records.ts'
import { chunksOf, type KafkaCluster } from './kafka-cluster.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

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

export function partitionName({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`
}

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
): Promise<Parameters<typeof committedBatches>[0]> {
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
