// Sends requests to other brokers, or to this one: by broker id, to a partition's leader, or to a coordinator. Each call makes
// one attempt. The caller decides whether to retry, because some requests, such as those for transaction markers and for the
// state of queues, carry epochs and sequence numbers that a retry must renew. `PeerRequestBatcher` combines small requests into one.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { groupBy } from '../../base/collections.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import { type AnyApi, fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import { produce } from '../../formats/protocol/produce.ts'
import type { Connection, ReceivedMessage, RequestOptions } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import { PEER_REQUEST_ITEMS_MAX, PEER_REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { ConnectPeer } from '../common/broker-environment.ts'
import { type CoordinatorTopic, coordinatorIn, type FoundCoordinator } from './coordinator-topic.ts'

/** Added to a timeout that the other broker enforces, so that its error, which names the cause, arrives first. */
export const RESPONSE_GRACE_MS = 500

export interface PeerRequestOptions extends RequestOptions {
  /** For a request that waits for a write: the timeout grows while that broker is slow to respond to this API. */
  readonly isAdaptive?: boolean
}

interface PeerWrite extends TopicPartition {
  readonly batch: Uint8Array
}

type Received<A extends AnyApi> = Promise<ReceivedMessage<ResponseOf<A>>>

export class Peers {
  readonly #clock: Clock
  readonly #connectPeer: ConnectPeer
  /** The source of all addresses and leaders. */
  readonly #newestImage: () => ClusterImage
  readonly #inFlight = new Set<(error: unknown) => void>()
  /** The adaptive timeouts, one for each pair of broker and API. */
  readonly #timeouts = new Map<string, AdaptiveTimeout>()
  #isClosed = false

  constructor(clock: Clock, connectPeer: ConnectPeer, newestImage: () => ClusterImage) {
    this.#clock = clock
    this.#connectPeer = connectPeer
    this.#newestImage = newestImage
  }

  /**
   * Returns the shared connection to a broker. Replication needs it, because its sessions and notifications belong to one
   * connection.
   */
  readonly connect = (brokerId: NodeId): Promise<Connection> =>
    this.#connectPeer(brokerId, this.#newestImage().brokers.get(brokerId)?.url ?? null)

  /** The timeouts include connecting. A request that timed out before it was sent is never sent. */
  toBroker<A extends AnyApi>(
    brokerId: NodeId,
    api: A,
    body: RequestOf<A>,
    options: PeerRequestOptions,
  ): Received<A> {
    if (this.#isClosed) return Promise.reject(new VltavaError('SHUTTING_DOWN', 'The broker is stopping.'))
    const clock = this.#clock
    if (options.isAdaptive) {
      const key = `${brokerId}/${api.key}`
      const timeout = this.#timeouts.get(key) ?? new AdaptiveTimeout(clock)
      this.#timeouts.set(key, timeout)
      return timeout.run(options.timeoutMs, (grownMs) =>
        this.toBroker(brokerId, api, body, { ...options, timeoutMs: grownMs, isAdaptive: false }),
      )
    }
    // `timeoutMs` does not count the transfer time on a slow network. `limitMs` is a hard limit that does.
    const { timeoutMs, limitMs = Number.POSITIVE_INFINITY } = options
    const startedAtMs = clock.monotonicMs()
    return new Promise((resolve, reject) => {
      let connectTimer: Timer | null = null
      let isConnecting = true
      const endConnecting = (): void => {
        isConnecting = false
        connectTimer?.cancel()
      }
      const fail = (error: unknown): void => {
        endConnecting()
        this.#inFlight.delete(fail)
        reject(error)
      }
      this.#inFlight.add(fail)
      this.connect(brokerId).then((connection) => {
        if (!isConnecting) return
        endConnecting()
        const spentMs = Math.min(Math.floor(clock.monotonicMs() - startedAtMs), timeoutMs - 1)
        const remaining = { ...options, timeoutMs: timeoutMs - spentMs, limitMs: limitMs - spentMs }
        connection.request(api, body, remaining).then((response) => {
          this.#inFlight.delete(fail)
          resolve(response)
        }, fail)
      }, fail)
      // If the connection is already open, the request is sent before this microtask runs, and no timer is needed.
      queueMicrotask(() => {
        if (!isConnecting) return
        const detail = `Broker ${brokerId} did not accept a connection within ${Math.round(timeoutMs)} ms.`
        connectTimer = clock.setTimer(timeoutMs, () => fail(new VltavaError('CONNECTION_FAILED', detail)))
      })
    })
  }

  async toLeader<A extends AnyApi>(
    target: TopicPartition,
    api: A,
    body: RequestOf<A>,
    options: PeerRequestOptions,
  ): Received<A> {
    const leader = this.#leaderOf(target)
    if (leader === null) throw new VltavaError('LEADER_NOT_AVAILABLE')
    return await this.toBroker(leader, api, body, options)
  }

  async toCoordinator<A extends AnyApi>(
    { topic, key }: { readonly topic: CoordinatorTopic; readonly key: string },
    api: A,
    body: RequestOf<A>,
    options: PeerRequestOptions,
  ): Received<A> {
    return await this.toBroker(this.coordinatorOf(topic, key).brokerId, api, body, options)
  }

  /** @throws VltavaError COORDINATOR_NOT_AVAILABLE */
  coordinatorOf(topic: CoordinatorTopic, key: string): FoundCoordinator {
    return coordinatorIn(this.#newestImage(), topic, key)
  }

  /** Sends a one-way message, which may be lost. */
  notifyLeader<A extends AnyApi>(target: TopicPartition, api: A, body: RequestOf<A>): void {
    const leader = this.#leaderOf(target)
    if (leader !== null) this.notifyBroker(leader, api, body)
  }

  /** Sends a one-way message, which may be lost. */
  notifyBroker<A extends AnyApi>(brokerId: NodeId, api: A, body: RequestOf<A>): void {
    if (this.#isClosed) return
    this.connect(brokerId).then(
      (connection) => connection.notify(api, body),
      () => {},
    )
  }

  /** Writes with acks=all, in one request for each leader. Resolves to the error of each write, in their order. */
  async produce(
    writes: readonly PeerWrite[],
    { timeoutMs, transactionalId }: Pick<RequestOf<typeof produce>, 'timeoutMs' | 'transactionalId'>,
  ): Promise<readonly (VltavaError | null)[]> {
    const errors = new Map<PeerWrite, VltavaError | null>()
    const send = async (led: readonly PeerWrite[]): Promise<void> => {
      const partitions = led.map(({ batch, topicId, partition }) => ({
        topicId,
        partition,
        currentLeaderEpoch: partitionOf(this.#newestImage(), { topicId, partition })?.leaderEpoch ?? -1,
        batchesBytes: batch.length,
        // True would say that an earlier batch of the same producer is still in flight.
        pipelined: false,
      }))
      const options = { timeoutMs: timeoutMs + RESPONSE_GRACE_MS, payload: led.map(({ batch }) => batch) }
      try {
        const request = { acks: -1, timeoutMs, partitions, transactionalId } as const
        const { body } = await this.toLeader(led[0]!, produce, request, options)
        for (const [i, write] of led.entries()) {
          const { error } = body.partitions[i]!
          errors.set(write, error && fromWireError(error))
        }
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        for (const write of led) errors.set(write, error)
      }
    }
    await Promise.all([...groupBy(writes, (write) => this.#leaderOf(write)).values()].map(send))
    return writes.map((write) => errors.get(write)!)
  }

  /** Fails the requests in flight and all later ones. The connections stay open, because a controller on this node shares them. */
  close(): void {
    this.#isClosed = true
    for (const fail of this.#inFlight)
      fail(
        new VltavaError('CONNECTION_LOST', 'The broker is stopping; its request may still be carried out.'),
      )
  }

  #leaderOf(target: TopicPartition): NodeId | null {
    return partitionOf(this.#newestImage(), target)?.leader ?? null
  }
}

interface PeerRequestBatcherOptions<Item, Result, Peer> {
  /** Resolves to the result of each item, in their order. */
  readonly send: (peer: Peer, items: readonly Item[]) => Promise<readonly Result[]>
  /** The most requests in flight to each peer. Default: PEER_REQUESTS_IN_FLIGHT_MAX. */
  readonly inFlightMax?: number
  /** The most items in one request. Default: PEER_REQUEST_ITEMS_MAX. */
  readonly itemsMax?: number
  /** Limits the bytes of a request, for items of very different sizes. A request still has at least one item. */
  readonly sizeLimit?: { readonly sizeOf: (item: Item) => number; readonly maxBytes: number }
}

interface PeerQueue<Item, Result> {
  readonly waiting: { readonly item: Item; readonly result: Deferred<Result> }[]
  inFlightCount: number
}

/**
 * Combines small requests to the same broker into one, and limits how many requests are in flight. They share a connection with
 * replication, which a flood of them would delay.
 */
export class PeerRequestBatcher<Item, Result, Peer = NodeId> {
  readonly #options: PeerRequestBatcherOptions<Item, Result, Peer>
  readonly #queues = new Map<Peer, PeerQueue<Item, Result>>()

  constructor(options: PeerRequestBatcherOptions<Item, Result, Peer>) {
    this.#options = options
  }

  /** Rejects if the item's request fails as a whole. */
  send(peer: Peer, item: Item): Promise<Result> {
    const queue = this.#queues.get(peer) ?? { waiting: [], inFlightCount: 0 }
    this.#queues.set(peer, queue)
    const result = deferred<Result>()
    if (queue.waiting.push({ item, result }) === 1) queueMicrotask(() => this.#drain(peer, queue))
    return result.promise
  }

  #countToSend({ waiting }: PeerQueue<Item, Result>): number {
    const { itemsMax = PEER_REQUEST_ITEMS_MAX, sizeLimit } = this.#options
    const countMax = Math.min(waiting.length, itemsMax)
    if (sizeLimit === undefined) return countMax
    const { sizeOf, maxBytes } = sizeLimit
    let sizeBytes = 0
    for (let count = 0; count < countMax; count++) {
      sizeBytes += sizeOf(waiting[count]!.item)
      if (sizeBytes > maxBytes) return Math.max(count, 1)
    }
    return countMax
  }

  #drain(peer: Peer, queue: PeerQueue<Item, Result>): void {
    const { send, inFlightMax = PEER_REQUESTS_IN_FLIGHT_MAX } = this.#options
    while (queue.waiting.length > 0 && queue.inFlightCount < inFlightMax) {
      const sent = queue.waiting.splice(0, this.#countToSend(queue))
      queue.inFlightCount++
      send(
        peer,
        sent.map(({ item }) => item),
      )
        .then((results) => {
          if (results.length < sent.length) throw new VltavaError('PROTOCOL_VIOLATION')
          for (const [index, { result }] of sent.entries()) result.resolve(results[index]!)
        })
        .finally(() => {
          queue.inFlightCount--
          this.#drain(peer, queue)
        })
        .catch((error: unknown) => {
          for (const { result } of sent) result.reject(error)
        })
    }
  }
}
