// Decides how much a producer may have in flight, and which batches share a produce request. `InFlightRequests` limits the bytes and
// requests to each broker, and makes small batches wait briefly so that they can share a request. `Throttles` adds the limits of quotas.
//
// An *attempt* is one transmission of one batch, and a partition's `attempts` are those of its oldest batches. A broker is *distant* if
// even its fastest responses take long, and its usual ones not much longer.
import { ResponseTimes } from '../../base/pacing.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { ErrorName } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, TopicId } from '../../model/ids.ts'
import {
  BATCHES_IN_FLIGHT_MAX,
  DISTANT_BROKER_MIN_MS,
  PARTITIONS_PER_REQUEST_MAX,
} from '../../model/limits.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { PartitionQueue, SendAttempt } from './accumulator.ts'

export interface SentBatch {
  readonly attempt: SendAttempt
  /** Later batches of the partition, which the leader appends together with this one, or not at all. */
  readonly backlog: readonly SendAttempt[]
  /** The encoded size, including the backlog. */
  readonly sizeBytes: number
  readonly topicId: TopicId
  readonly leaderEpoch: LeaderEpoch
}

/**
 * Smaller batches share a request, because a request costs about as much as 64 KiB of data. Larger ones get their own, so that
 * the first is appended and replicated while the second is still arriving.
 */
const OWN_REQUEST_MIN_BATCH_BYTES = 64 * 1024

/** Groups batches of different partitions into requests. Only a single batch may exceed `maxRequestBytes`. */
export function groupBatchesIntoRequests(
  batches: readonly SentBatch[],
  maxRequestBytes: number,
): readonly (readonly SentBatch[])[] {
  const requests: SentBatch[][] = []
  let shared: SentBatch[] = []
  let sharedBytes = 0
  for (const batch of batches) {
    const length = batch.sizeBytes
    if (length >= OWN_REQUEST_MIN_BATCH_BYTES) {
      requests.push([batch])
      continue
    }
    const isFull = sharedBytes + length > maxRequestBytes || shared.length === PARTITIONS_PER_REQUEST_MAX
    if (isFull || shared.length === 0) {
      shared = []
      sharedBytes = 0
      requests.push(shared)
    }
    shared.push(batch)
    sharedBytes += length
  }
  return requests
}

/**
 * Maximum bytes in flight from one producer to one broker. 16 MiB keep a 10 Gbit/s link busy for 13 ms, longer than a broker
 * takes to respond; more would only queue up. Must stay below the connection's output buffer limit.
 */
const IN_FLIGHT_MAX_BYTES = 16 * 1024 * 1024
/** Far below the connection's request limit, which consumers and admin calls share. */
const IN_FLIGHT_MAX_REQUESTS = 128

/**
 * How long a partly filled batch waits for the response to its broker's latest request, so that all records that arrive meanwhile share the
 * next request. The limit keeps a distant broker or a stalled partition from delaying the records by a whole round trip.
 *
 * The wait grows with the number of partitions in the latest request, because each costs every replica an append.
 */
const REQUEST_SHARING_WAIT_MS = { first: 5, perFurtherPartition: 1, max: 500 } as const
/**
 * Unless the broker is distant, the wait lasts for at least this multiple of its usual response time. A cluster's work follows the number
 * of requests and not of records, so further small requests would only make a busy broker slower.
 */
const SHARING_WAIT_RESPONSE_TIMES = 3

interface InFlightRequest {
  readonly brokerId: NodeId
  readonly bytes: number
  readonly partitionCount: number
  readonly sentAtMs: number
}

interface BrokerInFlightTotals {
  bytes: number
  requestCount: number
  /** The request that was sent last; null once it has ended. */
  latest: InFlightRequest | null
  readonly responseTimes: ResponseTimes
}

export class InFlightRequests {
  readonly #totalsByBroker = new Map<NodeId, BrokerInFlightTotals>()

  /** Whether one more batch may be sent to the broker, on top of the `plannedBytes` that are selected but not yet sent. */
  hasCapacity(brokerId: NodeId, plannedBytes: number, quotaBytes: number = IN_FLIGHT_MAX_BYTES): boolean {
    const maxBytes = Math.min(quotaBytes, IN_FLIGHT_MAX_BYTES)
    const totals = this.#totalsByBroker.get(brokerId)
    if (totals === undefined) return plannedBytes < maxBytes
    return totals.bytes + plannedBytes < maxBytes && totals.requestCount < IN_FLIGHT_MAX_REQUESTS
  }

  isIdle(brokerId: NodeId): boolean {
    return (this.#totalsByBroker.get(brokerId)?.requestCount ?? 0) === 0
  }

  /**
   * The longest that a partly filled batch may linger while an earlier batch of its partition is in flight; Infinity for no extra limit. A
   * distant leader's acknowledgement is not worth waiting for, unless the leader is busy too.
   */
  pipelinedLingerMaxMs({ attempts, view }: PartitionQueue): number {
    const times =
      attempts.length === 0 ? undefined : this.#totalsByBroker.get(view?.leader ?? -1)?.responseTimes
    // `gapMs` is the time by which the usual response exceeds the fastest, which estimates the broker's work. It is at least so long that
    // no more than about IN_FLIGHT_MAX_REQUESTS fit into one round trip.
    return times?.isDistant(DISTANT_BROKER_MIN_MS)
      ? times.gapMs(IN_FLIGHT_MAX_REQUESTS)
      : Number.POSITIVE_INFINITY
  }

  /** Until when the partition's next batch waits to share a request with others; a past time means that it does not wait. */
  sharingWaitEndMs({ batches, attempts, retryState, view }: PartitionQueue): number {
    const next = batches[attempts.length]!
    const leader = view?.leader ?? null
    // Full batches, flushed batches and retries do not wait.
    if (next !== batches.at(-1) || next.isSealed || retryState.notBeforeMs !== 0) return 0
    if (leader === null || next.sizeBytes >= OWN_REQUEST_MIN_BATCH_BYTES) return 0
    const totals = this.#totalsByBroker.get(leader)
    if (!totals?.latest) return 0
    const { latest, responseTimes } = totals
    // The sharing wait counts from the latest request or from the batch's creation, whichever was earlier. At a distant broker, the spacing
    // of the batches can hold this one back for longer.
    return Math.max(
      Math.min(latest.sentAtMs, next.createdAtMs) + sharingWaitMs(latest, responseTimes),
      spacedSendAtMs(attempts, responseTimes),
    )
  }

  onRequestSent(request: InFlightRequest): void {
    const { brokerId, bytes } = request
    const totals = this.#totalsByBroker.get(brokerId)
    if (totals === undefined) {
      this.#totalsByBroker.set(brokerId, {
        bytes,
        requestCount: 1,
        latest: request,
        responseTimes: new ResponseTimes(),
      })
    } else {
      totals.bytes += bytes
      totals.requestCount++
      totals.latest = request
    }
  }

  onRequestSucceeded({ brokerId, sentAtMs }: InFlightRequest, nowMs: number): void {
    this.#totalsByBroker.get(brokerId)!.responseTimes.add(nowMs - sentAtMs)
  }

  onRequestEnded(request: InFlightRequest): void {
    const totals = this.#totalsByBroker.get(request.brokerId)!
    totals.bytes -= request.bytes
    totals.requestCount--
    if (totals.latest === request) totals.latest = null
  }
}

function sharingWaitMs({ partitionCount }: InFlightRequest, responseTimes: ResponseTimes): number {
  const { first, perFurtherPartition, max } = REQUEST_SHARING_WAIT_MS
  const isWorthWaiting =
    Number.isFinite(responseTimes.usualMs) && !responseTimes.isDistant(DISTANT_BROKER_MIN_MS)
  const forResponseMs = isWorthWaiting ? SHARING_WAIT_RESPONSE_TIMES * responseTimes.usualMs : 0
  return Math.min(max, Math.max(first + perFurtherPartition * (partitionCount - 1), forResponseMs))
}

/**
 * When a partition may fill its last in-flight slot at a distant broker: midway between the previous send and the expected acknowledgement
 * of the oldest batch. Under load that spaces the batches evenly. If all were sent at once, later records would wait for most of a round
 * trip.
 */
function spacedSendAtMs(attempts: readonly SendAttempt[], responseTimes: ResponseTimes): number {
  if (attempts.length < BATCHES_IN_FLIGHT_MAX - 1 || !responseTimes.isDistant(DISTANT_BROKER_MIN_MS)) return 0
  return (attempts.at(-1)!.sentAtMs + attempts[0]!.sentAtMs + responseTimes.shortestMs) / 2
}

/** For this long after a throttle time ends, bytes in flight are capped. More would queue at the broker and be rejected. */
const POST_THROTTLE_COOLDOWN_MS = 1_000
const COOLDOWN_IN_FLIGHT_MAX_BYTES = 1024 * 1024

/** A quota rejection, and the sequence error that it causes for the following batches. */
const THROTTLE_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'SERVER_BUSY',
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
])

interface ThrottleState {
  throttledUntilMs: number
  readonly removeListeners: () => void
}

/** Honors brokers' throttle times. Records stay in the producer's buffer meanwhile, which applies backpressure. */
export class Throttles {
  readonly #environment: ClientEnvironment
  readonly #apiKey: number
  readonly #onChange: () => void
  readonly #stateByConnection = new Map<Connection, ThrottleState>()

  constructor(environment: ClientEnvironment, onChange: () => void, apiKey: number) {
    this.#apiKey = apiKey
    this.#environment = environment
    this.#onChange = onChange
  }

  /** The maximum bytes in flight on this connection; 0 while it is throttled. */
  allowedInFlightBytes(connection: Connection, nowMs: number): number {
    const { throttledUntilMs } =
      this.#stateByConnection.get(connection) ?? this.#listenForThrottles(connection)
    if (nowMs < throttledUntilMs) return 0
    return nowMs < throttledUntilMs + POST_THROTTLE_COOLDOWN_MS
      ? COOLDOWN_IN_FLIGHT_MAX_BYTES
      : Number.POSITIVE_INFINITY
  }

  nextThrottleEndMs(nowMs: number): number {
    let endMs = Number.POSITIVE_INFINITY
    for (const { throttledUntilMs } of this.#stateByConnection.values())
      if (throttledUntilMs > nowMs) endMs = Math.min(endMs, throttledUntilMs)
    return endMs
  }

  /**
   * Restarts a partition's delivery timeout from the end of the last throttle time, unless its first batch has had an error
   * unrelated to throttling. Sending a full buffer takes five minutes at 100 KiB/s, so a quota would otherwise fail most records.
   */
  extendDeadlines({ batches }: PartitionQueue, deliveryTimeoutMs: number): void {
    let deadlineMs = Number.NEGATIVE_INFINITY
    for (const { throttledUntilMs } of this.#stateByConnection.values())
      deadlineMs = Math.max(deadlineMs, throttledUntilMs + deliveryTimeoutMs)
    const first = batches[0]!
    const { lastError } = first.history
    if (deadlineMs <= first.deadlineMs || (lastError !== null && !THROTTLE_ERRORS.has(lastError.code))) return
    for (const batch of batches) batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs)
  }

  close(): void {
    for (const { removeListeners } of this.#stateByConnection.values()) removeListeners()
  }

  #listenForThrottles(connection: Connection): ThrottleState {
    const { clock, log } = this.#environment
    const stopListening = connection.onThrottle((apiKey, throttleMs) => {
      if (apiKey !== this.#apiKey) return
      const nowMs = clock.monotonicMs()
      if (nowMs >= state.throttledUntilMs + POST_THROTTLE_COOLDOWN_MS)
        log.info('producer-throttled', { remoteAddress: connection.remoteAddress, throttleMs })
      state.throttledUntilMs = nowMs + throttleMs
      this.#onChange()
    })
    const stopWaiting = connection.onClose(() => {
      if (this.allowedInFlightBytes(connection, clock.monotonicMs()) === 0) this.#onChange()
      this.#stateByConnection.delete(connection)
    })
    const removeListeners = (): void => {
      stopListening()
      stopWaiting()
    }
    const state: ThrottleState = { throttledUntilMs: Number.NEGATIVE_INFINITY, removeListeners }
    this.#stateByConnection.set(connection, state)
    return state
  }
}
