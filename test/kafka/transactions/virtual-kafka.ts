// The Kafka listeners of three brokers on virtual time: everything from the frames inward.

import { expect } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { committedBatches } from '../../../src/cli/kafka-client/partition-logs.ts'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { decodeResponse, encodeRequest } from '../../../src/formats/kafka-wire/codec/frame.ts'
import type { KafkaApi } from '../../../src/formats/kafka-wire/codec/schema.ts'
import type { FrameHandlers, FrameStream } from '../../../src/io/net/frame-stream.ts'
import { KafkaService } from '../../../src/kafka/listener/kafka-service.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { TransactionVersion } from '../../../src/model/transactions.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { cpu } from '../../formats/record/batches.ts'
import { Stage, type VirtualTopic } from '../../support/stage.ts'
import type { Received, Sent } from '../kafka-socket.ts'
import { type Caller, WireProducer } from './wire-producer.ts'

export const PARTITIONS = [0, 1, 2]
const LISTENER = { protocol: 'kafka', name: null, isDefault: true, port: 9092 } as const

const frameOf = (parts: readonly Uint8Array[]): Uint8Array => concatBytes(parts).subarray(4)

export interface VirtualConnection extends Caller {
  disconnect(): void
}

export class VirtualSocket implements FrameStream {
  readonly remoteHost = '127.0.0.1'
  readonly localHost = '127.0.0.1'
  readonly isCongested = false
  readonly requestBytes = { hold: () => {}, free: () => {} }
  readonly #handlers = deferred<FrameHandlers>()
  readonly #awaited: Deferred<Uint8Array>[] = []

  async call<A extends KafkaApi>(api: A, version: number, request: Sent<A>): Promise<Received<A>> {
    const response = deferred<Uint8Array>()
    this.#awaited.push(response)
    const handlers = await this.#handlers.promise
    handlers.onFrame(frameOf(encodeRequest(api, version, 1, request, 'test')))
    return decodeResponse(api, version, await response.promise).response
  }

  start(handlers: FrameHandlers): void {
    this.#handlers.resolve(handlers)
  }

  send(parts: readonly Uint8Array[]): void {
    this.#awaited.shift()!.resolve(frameOf(parts))
  }

  setPaused(): void {}

  /** As when the client's process dies. */
  disconnect(): void {
    this.#handlers.promise.then((handlers) => handlers.onClose(0), this.#handlers.reject)
  }

  close(): void {
    for (const awaited of this.#awaited.splice(0)) awaited.reject(new Error('the connection closed'))
  }
}

export class VirtualKafka {
  readonly stage: Stage
  /** Each broker leads one of its partitions. */
  topic!: VirtualTopic
  #stateTopic!: VirtualTopic
  readonly #services = new WeakMap<BrokerNode, KafkaService>()
  #topicCount = 0
  #isTimeRunning = false

  constructor(settings: Readonly<Record<string, string | number>> = {}) {
    this.stage = new Stage({
      seed: 1,
      nodes: 3,
      settings: { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1, ...settings },
    })
  }

  async start(): Promise<this> {
    const { stage } = this
    await stage.start()
    await this.connect(stage.node(1)).call(findCoordinatorApi, 3, { keyType: 1, key: 'any' })
    await this.nextTopic()
    this.#stateTopic = await stage.findTopic(TRANSACTIONS_TOPIC)
    return this
  }

  /** Lets tests share a cluster: the topic's name is also the default transactional id. */
  async nextTopic(): Promise<void> {
    const name = `orders-${this.#topicCount++}`
    this.topic = await this.stage.createTopic({ name, partitions: PARTITIONS.length })
    await this.stage.pass(200)
  }

  get coordinator(): SimulatedNode {
    return this.#stateTopic.leaders[0]!
  }

  get others(): readonly SimulatedNode[] {
    return this.stage.nodes.filter((node) => node !== this.coordinator)
  }

  leaderOf(partition: number): SimulatedNode {
    this.topic.partition = partition
    return this.topic.leaders[0]!
  }

  /** Time passes until the work is done. Requests that it starts at once are in flight together. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#isTimeRunning) return await work()
    this.#isTimeRunning = true
    try {
      return await this.stage.done(work(), 120_000)
    } finally {
      this.#isTimeRunning = false
    }
  }

  connect(node = this.coordinator): VirtualConnection {
    const broker = node.server!.broker!
    if (!this.#services.has(broker)) this.#services.set(broker, new KafkaService(broker))
    const socket = new VirtualSocket()
    this.#services
      .get(broker)!
      .accept(socket, { host: 'localhost', port: LISTENER.port }, LISTENER)
      .catch(expect.unreachable)
    return {
      call: (api, version, request) => this.run(() => socket.call(api, version, request)),
      disconnect: () => socket.disconnect(),
    }
  }

  async producer(protocol: TransactionVersion, transactionalId = this.topic.name): Promise<WireProducer> {
    const leaders = PARTITIONS.map((partition) => this.connect(this.leaderOf(partition)))
    const producer = new WireProducer({
      transactionalId,
      protocol,
      topic: { name: this.topic.name, topicId: this.topic.id },
      coordinator: this.connect(),
      leaderOf: (partition) => leaders[partition]!,
      timestampMs: Math.floor(this.coordinator.server!.broker!.environment.clock.wallMs()),
    })
    expect(await producer.init()).toBe(0)
    return producer
  }

  /** The values that a read_committed consumer gets, once markers had time to arrive. "(open)" stands for an open transaction. */
  async read(partition = 0): Promise<string[]> {
    await this.stage.pass(100)
    const topics = [{ topic: this.topic.name, partitions: [{ partition, partitionMaxBytes: 2 ** 20 }] }]
    const { responses } = await this.connect(this.leaderOf(partition)).call(fetchApi, 12, {
      isolationLevel: 1,
      topics,
    })
    const fetched = responses[0]!.partitions[0]!
    expect(fetched.errorCode).toBe(0)
    const values = [...committedBatches(fetched, cpu)].flatMap(({ records }) =>
      records.map(({ value }) => Buffer.from(value!).toString()),
    )
    return fetched.lastStableOffset < fetched.highWatermark ? [...values, '(open)'] : values
  }

  async expectEverywhere(values: readonly string[]): Promise<void> {
    for (const partition of PARTITIONS) expect(await this.read(partition)).toEqual(values)
  }
}
