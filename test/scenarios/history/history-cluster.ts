// Three brokers on virtual time with a tiered topic, which tests read through both protocols.
import type { Partition } from '../../../src/broker/partition/partition.ts'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/consumer-options.ts'
import { fetchApi, listOffsetsApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import type { Sent } from '../../kafka/kafka-socket.ts'
import { VirtualKafka } from '../../kafka/transactions/virtual-kafka.ts'
import type { Caller } from '../../kafka/transactions/wire-producer.ts'

export const textOf = ({ value }: { readonly value: Uint8Array | null }): string =>
  Buffer.from(value!).toString().trimEnd()

/** Two such records fill an object. */
export const padded = (value: string): string => value.padEnd(500)

export class HistoryCluster {
  readonly kafka = new VirtualKafka({
    'remote.storage.url': 'memory://store',
    'remote.log.object.bytes': 1024,
    'remote.log.upload.interval.ms': 0,
    'remote.log.manager.task.interval.ms': 500,
    'log.tail.cache.bytes': 0,
    'leader.imbalance.check.interval.seconds': 0,
  })
  readonly bucket = this.kafka.stage.cluster.buckets.get('store')
  client!: Client

  get topic(): string {
    return this.kafka.topic.name
  }

  get replicas(): Partition[] {
    this.kafka.topic.partition = 0
    return this.kafka.stage.nodes.flatMap((node) => this.kafka.topic.replicaOn(node) ?? [])
  }

  get wallMs(): number {
    return Math.floor(this.kafka.leaderOf(0).server!.broker!.environment.clock.wallMs())
  }

  /** The keys of the data objects of partition 0, oldest first. */
  get objects(): string[] {
    const directory = `/${this.kafka.topic.id}/0/`
    return this.bucket
      .keys()
      .filter((key) => key.includes(directory) && key.endsWith('.log'))
      .sort()
  }

  async beginTest(): Promise<void> {
    await this.kafka.nextTopic()
    this.client = this.kafka.stage.newClient()
  }

  async endTest(): Promise<void> {
    this.bucket.heal()
    await this.kafka.run(() => this.client.close())
  }

  /** Writes a batch for each value to partition 0. */
  async write(
    values: readonly string[],
    { topic = this.topic, timestamps = [] as readonly number[] } = {},
  ): Promise<void> {
    const producer = this.client.producer()
    await this.kafka.run(async () => {
      for (const [i, value] of values.entries())
        await producer.send({
          topic,
          partition: 0,
          value: padded(value),
          timestampMs: timestamps[i] ?? this.wallMs,
        })
      await producer.close()
    })
  }

  async configure(set: Readonly<Record<string, string>>): Promise<void> {
    await this.kafka.run(() => this.client.admin.alterConfigs({ topic: this.topic, set }))
  }

  /** Afterwards, what has been written is only in the store, and later records stay on the disk. */
  async moveToStore(): Promise<void> {
    await this.configure({ 'remote.storage.enable': 'true', 'local.retention.bytes': '0' })
    await this.kafka.stage.until(() =>
      this.replicas.every(({ log }) => log.localLogStartOffset === log.logEndOffset),
    )
    await this.configure({ 'local.retention.bytes': '-2', 'remote.log.copy.disable': 'true' })
  }

  /** A topic without tiering, on the leader of partition 0. */
  async createHotTopic(): Promise<string> {
    const name = `${this.topic}-hot`
    const replicas = [this.kafka.leaderOf(0).id]
    await this.kafka.run(() => this.client.admin.createTopic({ name, partitions: 1, replicationFactor: 1 }))
    await this.kafka.run(() =>
      this.client.admin.reassignPartitions([{ topic: name, partition: 0, replicas }]),
    )
    await this.kafka.stage.pass(2_000)
    await this.write(['hot'], { topic: name })
    return name
  }

  /** Reads partition 0 until a batch reaches its end. Time must pass meanwhile. */
  async consume(options: Partial<ConsumerOptions> = {}, values: string[] = []): Promise<string[]> {
    const consumer = this.client.consumer({
      topic: this.topic,
      partitions: [0],
      from: 'beginning',
      ...options,
    })
    for await (const { records, nextOffset, highWatermark } of consumer.batches()) {
      values.push(...records.map(textOf))
      if (nextOffset >= highWatermark) break
    }
    return values
  }

  connectToLeader(): Caller {
    return this.kafka.connect(this.kafka.leaderOf(0))
  }

  /** Fetches partition 0 of each topic with Kafka's protocol. */
  async fetch({
    fetchOffset = 0,
    names = [this.topic],
    ...request
  }: Sent<typeof fetchApi> & { fetchOffset?: number; names?: readonly string[] } = {}) {
    const topics = names.map((topic) => ({
      topic,
      partitions: [{ fetchOffset, partitionMaxBytes: 2 ** 20 }],
    }))
    const { responses } = await this.connectToLeader().call(fetchApi, 12, {
      minBytes: 1,
      maxWaitMs: 500,
      isolationLevel: 1,
      topics,
      ...request,
    })
    return responses.map(({ partitions }) => partitions[0]!)
  }

  async listOffset(timestamp: number, timeoutMs = 30_000) {
    const request = { replicaId: -1, timeoutMs, topics: [{ name: this.topic, partitions: [{ timestamp }] }] }
    return (await this.connectToLeader().call(listOffsetsApi, 11, request)).topics[0]!.partitions[0]!
  }
}
