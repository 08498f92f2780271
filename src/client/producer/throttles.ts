// Honors brokers' throttle times. Records stay in the producer's buffer meanwhile, which applies backpressure.

import { produce } from '../../formats/protocol/produce.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { PartitionQueue } from './topic-queue.ts'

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

export class Throttles {
  readonly #environment: ClientEnvironment
  readonly #apiKey: number
  readonly #onChange: () => void
  readonly #stateByConnection = new Map<Connection, ThrottleState>()

  constructor(environment: ClientEnvironment, onChange: () => void, apiKey: number = produce.key) {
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
