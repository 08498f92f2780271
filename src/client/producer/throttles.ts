// Honors brokers' throttle times. Records stay in the producer's buffer meanwhile, which applies backpressure.
import type { ErrorName } from '../../model/error-codes.ts'
import type { Connection } from '../../net/connection.ts'
import { produce } from '../../protocol/produce.ts'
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
  untilMs: number
  readonly stop: () => void
}

export class Throttles {
  readonly #environment: ClientEnvironment
  readonly #onChange: () => void
  readonly #stateByConnection = new Map<Connection, ThrottleState>()

  constructor(environment: ClientEnvironment, onChange: () => void) {
    this.#environment = environment
    this.#onChange = onChange
  }

  /** The maximum bytes in flight on this connection; 0 while it is throttled. */
  allowedBytes(connection: Connection, nowMs: number): number {
    const { untilMs } = this.#stateByConnection.get(connection) ?? this.#listenForThrottles(connection)
    if (nowMs < untilMs) return 0
    return nowMs < untilMs + POST_THROTTLE_COOLDOWN_MS
      ? COOLDOWN_IN_FLIGHT_MAX_BYTES
      : Number.POSITIVE_INFINITY
  }

  nextEndMs(nowMs: number): number {
    let endMs = Number.POSITIVE_INFINITY
    for (const { untilMs } of this.#stateByConnection.values())
      if (untilMs > nowMs) endMs = Math.min(endMs, untilMs)
    return endMs
  }

  /**
   * Restarts a partition's delivery timeout from the end of the last throttle time, unless its first batch has had an error
   * unrelated to throttling. Sending a full buffer takes five minutes at 100 KiB/s, so a quota would otherwise fail most records.
   */
  extendDeadlines({ batches }: PartitionQueue, deliveryTimeoutMs: number): void {
    let deadlineMs = Number.NEGATIVE_INFINITY
    for (const { untilMs } of this.#stateByConnection.values())
      deadlineMs = Math.max(deadlineMs, untilMs + deliveryTimeoutMs)
    const first = batches[0]!
    const { lastError } = first.history
    if (deadlineMs <= first.deadlineMs || (lastError !== null && !THROTTLE_ERRORS.has(lastError.code))) return
    for (const batch of batches) batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs)
  }

  close(): void {
    for (const { stop } of this.#stateByConnection.values()) stop()
  }

  #listenForThrottles(connection: Connection): ThrottleState {
    const { clock, log } = this.#environment
    const stopListening = connection.onThrottle((apiKey, throttleMs) => {
      if (apiKey !== produce.key) return
      const nowMs = clock.monotonicMs()
      if (nowMs >= state.untilMs + POST_THROTTLE_COOLDOWN_MS)
        log.info('producer-throttled', { remoteAddress: connection.remoteAddress, throttleMs })
      state.untilMs = nowMs + throttleMs
      this.#onChange()
    })
    const stopWaiting = connection.onClose(() => {
      if (this.allowedBytes(connection, clock.monotonicMs()) === 0) this.#onChange()
      this.#stateByConnection.delete(connection)
    })
    const stop = (): void => {
      stopListening()
      stopWaiting()
    }
    const state: ThrottleState = { untilMs: Number.NEGATIVE_INFINITY, stop }
    this.#stateByConnection.set(connection, state)
    return state
  }
}
