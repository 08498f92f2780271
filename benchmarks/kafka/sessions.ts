// What one fetch costs a consumer of many idle partitions at one broker, with and without a fetch session.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { fetchApi } from '../../dist/formats/kafka-wire/apis/fetch.js'
import { metadataApi } from '../../dist/formats/kafka-wire/apis/metadata.js'
import { createTopicsApi } from '../../dist/formats/kafka-wire/apis/topics.js'
import { decodeResponse, encodeRequest } from '../../dist/formats/kafka-wire/codec/frame.js'
import type { KafkaApi } from '../../dist/formats/kafka-wire/codec/schema.js'
import { parseKafkaAddress } from '../../dist/model/broker-addresses.js'
import { jvmCompilerSeconds, processCpuSeconds } from '../cpu-time.js'
import type { Figures } from './figures.js'
import { deleteTopic, kafkajsOf, type System } from './systems.js'

const FETCH_VERSION = 18
const SIZE_BYTES = 4
const TIMEOUT_MS = 120_000

export interface SessionLoad {
  readonly partitions: number
  /** Counted fetches of each kind. As many warm up. */
  readonly fetches: number
}

export async function measureSessions(system: System, load: SessionLoad, figures: Figures): Promise<void> {
  const connection = new CountingConnection(system.brokers[0]!)
  const topic = `sessions-${randomUUID()}`
  const topicId = await createTopicAt(connection, system.brokers[0]!, topic, load.partitions)
  const producer = kafkajsOf(system).producer({ allowAutoTopicCreation: false })
  const pid = system.pids()[0]!
  const cpuSeconds = (): number => processCpuSeconds(pid) - jvmCompilerSeconds(pid)
  const consumer = new Consumer(connection, topicId, load.partitions)
  try {
    await consumer.waitForLeaders()
    await producer.connect()
    let written = 0
    const fetchOneRecord = (): Promise<unknown> => {
      const messages = [{ partition: written++ % load.partitions, value: Buffer.alloc(100) }]
      return Promise.all([consumer.fetch(TIMEOUT_MS), producer.send({ topic, messages })])
    }
    const kinds = { 'no record': () => consumer.fetch(0), 'one record': fetchOneRecord }
    for (const hasSession of [false, true]) {
      if (hasSession) await consumer.openSession()
      for (const [kind, fetch] of Object.entries(kinds)) {
        for (let i = 0; i < load.fetches; i++) await fetch()
        const [bytes, seconds] = [connection.bytes, cpuSeconds()]
        for (let i = 0; i < load.fetches; i++) await fetch()
        const title = `fetch of ${load.partitions} partitions, ${kind}, ${hasSession ? 'in a' : 'no'} session`
        figures.add({ title, unit: ' B' }, system, (connection.bytes - bytes) / load.fetches)
        const cpuMs = (1_000 * (cpuSeconds() - seconds)) / load.fetches
        figures.add({ title: `${title}: server CPU`, unit: ' ms' }, system, cpuMs)
      }
    }
  } finally {
    connection.socket.destroy()
    await producer.disconnect()
    await deleteTopic(system, topic)
  }
}

/** Creates a topic whose only replicas are on the broker at `address`. Returns its id. */
async function createTopicAt(
  connection: CountingConnection,
  address: string,
  name: string,
  partitions: number,
): Promise<string> {
  const { brokers } = await connection.call(metadataApi, 12, { topics: [] })
  const brokerIds = [brokers.find(({ port }) => port === parseKafkaAddress(address).port)!.nodeId]
  const assignments = Array.from({ length: partitions }, (_, partitionIndex) => ({
    partitionIndex,
    brokerIds,
  }))
  const configs = Object.entries({ 'min.insync.replicas': 1, 'flush.messages': Number.MAX_SAFE_INTEGER }).map(
    ([key, value]) => ({ name: key, value: String(value) }),
  )
  const topics = [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs }]
  const [created] = (await connection.call(createTopicsApi, 7, { topics, timeoutMs: TIMEOUT_MS })).topics
  if (created!.errorCode !== 0) throw new Error(`The topic was not created: ${created!.errorMessage}`)
  return created!.topicId
}

class Consumer {
  readonly #connection: CountingConnection
  readonly #topicId: string
  readonly #offsets: number[]
  #changed: number[] = []
  #sessionId = 0
  #sessionEpoch = -1

  constructor(connection: CountingConnection, topicId: string, partitions: number) {
    this.#connection = connection
    this.#topicId = topicId
    this.#offsets = Array<number>(partitions).fill(0)
  }

  async waitForLeaders(): Promise<void> {
    const deadlineMs = performance.now() + TIMEOUT_MS
    while (!(await this.fetch(0))) {
      if (performance.now() > deadlineMs) throw new Error('The partitions got no leader.')
      await delay(100)
    }
  }

  async openSession(): Promise<void> {
    this.#sessionEpoch = 0
    await this.fetch(0)
    if (this.#sessionId === 0) throw new Error('The broker declined the fetch session.')
  }

  /** Returns whether all partitions were without an error. */
  async fetch(maxWaitMs: number): Promise<boolean> {
    const listed = this.#sessionEpoch > 0 ? this.#changed : [...this.#offsets.keys()]
    const partitions = listed.map((partition) => ({
      partition,
      fetchOffset: this.#offsets[partition]!,
      partitionMaxBytes: 2 ** 20,
    }))
    const { errorCode, sessionId, responses } = await this.#connection.call(fetchApi, FETCH_VERSION, {
      maxWaitMs,
      minBytes: 1,
      sessionId: this.#sessionId,
      sessionEpoch: this.#sessionEpoch,
      topics: partitions.length === 0 ? [] : [{ topicId: this.#topicId, partitions }],
    })
    if (errorCode !== 0) throw new Error(`The fetch failed with Kafka's error ${errorCode}.`)
    this.#sessionId = sessionId
    if (this.#sessionEpoch >= 0) this.#sessionEpoch++
    const fetched = responses.flatMap((response) => response.partitions)
    const withRecords = fetched.filter(({ records }) => records.length > 0)
    for (const { partitionIndex, highWatermark } of withRecords) this.#offsets[partitionIndex] = highWatermark
    this.#changed = withRecords.map(({ partitionIndex }) => partitionIndex)
    return fetched.every((partition) => partition.errorCode === 0)
  }
}

/** Makes one request at a time. */
class CountingConnection {
  readonly socket: Socket

  constructor(address: string) {
    this.socket = connect({ ...parseKafkaAddress(address), noDelay: true })
  }

  /** In both directions. */
  get bytes(): number {
    return this.socket.bytesWritten + this.socket.bytesRead
  }

  async call<A extends KafkaApi>(
    api: A,
    version: number,
    request: Parameters<typeof encodeRequest<A>>[3],
  ): Promise<ReturnType<typeof decodeResponse<A>>['response']> {
    this.socket.write(Buffer.concat(encodeRequest(api, version, 0, request)))
    const size = await this.#read(SIZE_BYTES)
    return decodeResponse(api, version, await this.#read(size.readInt32BE())).response
  }

  async #read(bytes: number): Promise<Buffer> {
    const chunks: Buffer[] = []
    for (let missing = bytes; missing > 0; ) {
      const chunk = this.socket.read(
        Math.min(missing, this.socket.readableLength) || missing,
      ) as Buffer | null
      if (chunk === null) await once(this.socket, 'readable', { signal: AbortSignal.timeout(TIMEOUT_MS) })
      else chunks.push(chunk)
      missing -= chunk?.length ?? 0
      if (missing > 0 && this.socket.destroyed) throw new Error('The broker closed the connection.')
    }
    return Buffer.concat(chunks)
  }
}
