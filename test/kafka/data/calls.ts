// Requests about partition 0 of one topic, and a cluster to send them to.
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { forEachBatch, visitRecords } from '../../../src/formats/record/batch-reader.ts'
import {
  type StartClusterOptions,
  startCluster,
  type TestCluster,
} from '../../../src/testing/cluster/test-cluster.ts'
import type { KafkaSocket, Received, Sent } from '../kafka-socket.ts'

type Produced = Received<typeof produceApi>['responses'][number]['partitionResponses'][number]
type Fetched = Received<typeof fetchApi>['responses'][number]['partitions'][number]
type Fetch = Sent<typeof fetchApi>
type Position = NonNullable<NonNullable<Fetch['topics']>[number]['partitions']>[number]

/** Longer than a test may take, so a request that waits wrongly fails its test. */
export const FOR_EVER_MS = 300_000

/** For `vi.waitUntil` and `expect.poll`, which by default look only every 50 ms. */
export const POLLING = { timeout: FOR_EVER_MS, interval: 2 }

/** A stall of the machine fences no broker of this cluster. */
export function startCalmCluster({ settings, ...options }: StartClusterOptions = {}): Promise<TestCluster> {
  const calm = { 'broker.session.timeout.ms': FOR_EVER_MS, 'broker.disconnect.grace.ms': 60_000 }
  return startCluster({ brokers: 1, sockets: true, ...options, settings: { ...calm, ...settings } })
}

export function produceOf(name: string, records: Uint8Array | null, acks = -1): Sent<typeof produceApi> {
  return {
    transactionalId: null,
    acks,
    timeoutMs: FOR_EVER_MS,
    topicData: [{ name, partitionData: [{ index: 0, records }] }],
  }
}

export async function produce(
  kafka: KafkaSocket,
  topic: string,
  records: Uint8Array | null,
  version = 10,
): Promise<Produced> {
  return (await kafka.call(produceApi, version, produceOf(topic, records))).responses[0]!
    .partitionResponses[0]!
}

export async function fetch(
  kafka: KafkaSocket,
  topic: string,
  position: Position = {},
  { version = 12, ...request }: Fetch & { readonly version?: number } = {},
): Promise<Fetched> {
  const topics = [{ topic, partitions: [{ partitionMaxBytes: 2 ** 30, ...position }] }]
  const { responses } = await kafka.call(fetchApi, version, {
    minBytes: 1,
    maxWaitMs: FOR_EVER_MS,
    topics,
    ...request,
  })
  return responses[0]!.partitions[0]!
}

/** Includes markers and aborted records. */
export function offsetsIn({ records }: Pick<Fetched, 'records'>): number[] {
  const offsets: number[] = []
  forEachBatch(records, (at, sizeBytes) =>
    visitRecords(records.subarray(at, at + sizeBytes), ({ offset }) => offsets.push(offset)),
  )
  return offsets
}
