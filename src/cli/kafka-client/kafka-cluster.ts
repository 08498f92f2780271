// The core of the small Kafka client with which `vltava migrate` reaches the source and the target cluster. It keeps one cluster's
// connections and metadata, and retries requests while leaders and coordinators move.
import { setTimeout as delay } from 'node:timers/promises'
import { metadataApi } from '../../formats/kafka-wire/apis/metadata.ts'
import type { KafkaApi } from '../../formats/kafka-wire/codec/schema.ts'
import { formatKafkaAddress, type KafkaAddress } from '../../model/broker-addresses.ts'
import { ERRORS, errorNameForCode, VltavaError } from '../../model/errors.ts'
import { type Call, KafkaConnection, type Request, type Response, type Timeouts } from './connection.ts'
import type { Endpoint } from './endpoint.ts'
import { logIn } from './sasl-login.ts'

export interface TopicMetadata {
  readonly name: string
  /** All zeros before Kafka 2.8. */
  readonly id: string
  readonly isInternal: boolean
  readonly replicationFactor: number
  /** The leader of each partition; -1 if it has none. */
  readonly leaders: readonly number[]
}

interface ClusterMetadata {
  readonly clusterId: string | null
  readonly controllerId: number
  readonly brokers: ReadonlyMap<number, KafkaAddress>
  readonly topics: ReadonlyMap<string, TopicMetadata>
}

interface ClusterTimeouts extends Timeouts {
  /** How long a request is retried. */
  readonly retryMs: number
}

const TIMEOUTS: ClusterTimeouts = { connectMs: 10_000, requestMs: 60_000, retryMs: 30_000 }
const BACKOFF_MIN_MS = 50
const BACKOFF_MAX_MS = 2_000
/**
 * Codes that are retried whatever Vltava's own table says: UNKNOWN_TOPIC_OR_PARTITION, BROKER_NOT_AVAILABLE, REPLICA_NOT_AVAILABLE,
 * NETWORK_EXCEPTION, LISTENER_NOT_FOUND, UNSTABLE_OFFSET_COMMIT and THROTTLING_QUOTA_EXCEEDED.
 */
const ALSO_RETRIABLE: ReadonlySet<number> = new Set([3, 8, 9, 13, 72, 88, 89])

export class KafkaCluster {
  readonly endpoint: Endpoint
  readonly #signal: AbortSignal
  readonly #timeouts: ClusterTimeouts
  readonly #connections = new Map<string, { connection: KafkaConnection; ready: Promise<void> }>()
  #metadata: ClusterMetadata = { clusterId: null, controllerId: -1, brokers: new Map(), topics: new Map() }
  #refreshing: Promise<void> | null = null
  #lastResponder: KafkaAddress | null = null
  #isClosed = false

  /** Call `refresh` first, and `close` at the end. */
  constructor(endpoint: Endpoint, signal: AbortSignal, timeouts: ClusterTimeouts = TIMEOUTS) {
    this.endpoint = endpoint
    this.#signal = signal
    this.#timeouts = timeouts
    signal.addEventListener('abort', this.close)
  }

  get metadata(): ClusterMetadata {
    return this.#metadata
  }

  /** What error messages call the cluster, such as "the source". */
  get name(): string {
    return this.endpoint.names.cluster
  }

  readonly close = (): void => {
    this.#isClosed = true
    this.#signal.removeEventListener('abort', this.close)
    for (const { connection } of this.#connections.values()) connection.close()
  }

  /**
   * Fetches the metadata. It tries each known broker only once, so that a wrong address fails at once. Concurrent callers share one
   * request.
   */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#fetchMetadata().finally(() => {
      this.#refreshing = null
    })
    return this.#refreshing
  }

  /** Sends one request to a broker. With a null `brokerId`, it goes to the broker that last sent the metadata. */
  async send<Api extends KafkaApi>(
    brokerId: number | null,
    call: Call<Api>,
    request: Request<Api>,
  ): Promise<Response<Api>> {
    const address = brokerId === null ? this.#lastResponder : this.#metadata.brokers.get(brokerId)
    if (address) return await (await this.#connect(address)).send(call, request)
    throw new VltavaError('LEADER_NOT_AVAILABLE', `broker ${brokerId} of ${this.name} is offline.`)
  }

  leaderOf(topic: string, partition: number): number {
    const leader = this.#metadata.topics.get(topic)?.leaders[partition] ?? -1
    if (leader >= 0) return leader
    throw new VltavaError('LEADER_NOT_AVAILABLE', `${topic}/${partition} has no leader on ${this.name}.`)
  }

  /** Repeats `attempt` with new metadata after a retriable error. */
  async retrying<T>(attempt: () => Promise<T>): Promise<T> {
    let deadlineMs: number | null = null
    for (let backoffMs = BACKOFF_MIN_MS; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MAX_MS)) {
      try {
        return await attempt()
      } catch (error) {
        deadlineMs ??= performance.now() + this.#timeouts.retryMs
        if (!(error instanceof VltavaError && error.retriable) || performance.now() >= deadlineMs) throw error
      }
      await delay(backoffMs, undefined, { signal: this.#signal })
      // If the cluster stays unreachable, the next attempt reports it.
      await this.refresh().catch(() => {})
    }
  }

  /** Throws for an error code in a response. `action` completes "failed to ...". */
  check(
    { errorCode, errorMessage }: { errorCode: number; errorMessage?: string | null },
    action: string,
  ): void {
    if (errorCode === 0) return
    const name = errorNameForCode(errorCode)
    const label = ERRORS[name].code === errorCode ? name : `error ${errorCode}`
    const remedy = name.endsWith('AUTHORIZATION_FAILED') ? ' Connect as a user with that permission.' : ''
    const detail = errorMessage ? `: ${errorMessage.replace(/\.?$/, '.')}` : '.'
    throw new VltavaError(name, `${this.name} failed to ${action} (${label})${detail}${remedy}`, {
      retriable: ERRORS[name].retriable || ALSO_RETRIABLE.has(errorCode),
    })
  }

  async #fetchMetadata(): Promise<void> {
    const known = [
      this.#lastResponder ?? [],
      this.endpoint.bootstrap,
      [...this.#metadata.brokers.values()],
    ].flat()
    let failure: unknown
    for (const address of new Map(known.map((one) => [formatKafkaAddress(one), one])).values()) {
      try {
        const connection = await this.#connect(address)
        const request = { topics: null, allowAutoTopicCreation: false }
        this.#metadata = toClusterMetadata(await connection.send([metadataApi, 4, 12], request))
        this.#lastResponder = address
        return
      } catch (error) {
        if (!(error instanceof VltavaError && error.retriable)) throw error
        failure ??= error
      }
    }
    throw failure
  }

  async #connect(address: KafkaAddress): Promise<KafkaConnection> {
    this.#signal.throwIfAborted()
    if (this.#isClosed) throw new VltavaError('CLOSED')
    const key = formatKafkaAddress(address)
    let entry = this.#connections.get(key)
    if (entry === undefined || !entry.connection.isOpen) {
      const connection = new KafkaConnection(address, this.endpoint, this.#timeouts)
      entry = { connection, ready: this.#handshake(connection) }
      this.#connections.set(key, entry)
    }
    await entry.ready
    return entry.connection
  }

  async #handshake(connection: KafkaConnection): Promise<void> {
    try {
      await connection.negotiateVersions()
      if (this.endpoint.sasl !== null) await logIn(connection, this.endpoint.sasl)
    } catch (error) {
      connection.close()
      throw error
    }
  }
}

function toClusterMetadata(response: Response<typeof metadataApi>): ClusterMetadata {
  const topics = response.topics.map(
    ({ name, topicId, isInternal, partitions }): TopicMetadata => ({
      name: name ?? '',
      id: topicId,
      isInternal,
      // A partition has additional replicas while it is being reassigned.
      replicationFactor: partitions.reduce((min, one) => Math.min(min, one.replicaNodes.length), Infinity),
      leaders: partitions
        .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
        .map(({ leaderId }) => leaderId),
    }),
  )
  return {
    clusterId: response.clusterId,
    controllerId: response.controllerId,
    brokers: new Map(response.brokers.map(({ nodeId, host, port }) => [nodeId, { host, port }])),
    topics: new Map(topics.map((topic) => [topic.name, topic])),
  }
}

/** Splits a list into the parts that go into one request each. */
export function chunksOf<T>(items: readonly T[], size: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  )
}
