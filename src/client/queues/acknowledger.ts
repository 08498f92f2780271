// Sends a queue consumer's acknowledgements to one broker, and reports whether the broker stored them. An acknowledgement carries a
// *verdict* on a delivered record: accept, release, reject or return. A `return` gives the record back without counting an attempt.
// Consecutive records with the same verdict are sent as one range. A *lock* is the consumer's exclusive right to records that it has
// fetched.
//
// A request that may have arrived is never repeated. The broker would refuse the repetition of a stored acknowledgement, so the outcome
// would stay unknown.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import { type Delivery, type DeliveryRange, toRanges, toWireAcknowledgement } from './delivery.ts'
import type { LockKeeper, SendAcknowledgements } from './lock-keeper.ts'
import { endedLockError, type LockLosses } from './lock-losses.ts'
import type { AcknowledgementResult, QueueContext } from './queue-context.ts'

/** Verdicts beyond this many requests wait and share a later one. */
const REQUESTS_IN_FLIGHT_MAX = 64
/** With the longest error texts, this many ranges still fit into a request. */
const RANGES_PER_REQUEST_MAX = 1_000
/**
 * A request may allow the broker to delay storing its accepts, but only while at most this many records are unconfirmed. That bounds how
 * many jobs run again after a crash of the broker, and keeps a backlog flowing.
 */
const DELAYED_RECORDS_MAX = 16

type Outcome = Omit<AcknowledgementResult, 'type'>

const CONFIRMED: Outcome = { outcome: 'confirmed', error: null }

export interface AcknowledgerParts {
  readonly locks: LockKeeper
  readonly losses: LockLosses
  readonly send: SendAcknowledgements
}

export class Acknowledger {
  readonly #context: QueueContext
  readonly #parts: AcknowledgerParts
  readonly #requestsInFlight = new Set<readonly DeliveryRange[]>()
  /** The records with a verdict that are in no range yet. */
  #decided: Delivery[] = []
  /** The ranges that wait for a request, including those that a busy broker has turned away. */
  #unsent: DeliveryRange[] = []
  #notBeforeMs = 0
  #unconfirmedCount = 0
  #allowsDelays: boolean

  constructor(context: QueueContext, parts: AcknowledgerParts) {
    this.#context = context
    this.#parts = parts
    // The application may be waiting for `onAcknowledged`, so the broker must then not delay its writes.
    this.#allowsDelays = context.options.onAcknowledged === null
  }

  get unconfirmedCount(): number {
    return this.#unconfirmedCount
  }

  /** Whether the broker is so far behind that no more records should be fetched from it. */
  get isBacklogged(): boolean {
    return this.#unconfirmedCount >= SHARE_LOCKS_MAX || this.#decided.length + this.#unsent.length > 0
  }

  add(delivery: Delivery): void {
    this.#decided.push(delivery)
    this.#unconfirmedCount++
    delivery.lock.unconfirmedCount++
  }

  flush(nowMs: number): void {
    if (nowMs < this.#notBeforeMs) {
      this.#context.wakeAt(this.#notBeforeMs)
      return
    }
    while (this.#requestsInFlight.size < REQUESTS_IN_FLIGHT_MAX) {
      if (this.#unsent.length === 0) this.#unsent = this.#takeDecided()
      if (this.#unsent.length === 0) return
      this.#send(this.#unsent.splice(0, RANGES_PER_REQUEST_MAX), nowMs)
    }
  }

  /** Asks the broker to store the delayed accepts now. If that fails, it stores them when the delay is over. */
  endDelays(): void {
    if (this.#allowsDelays && this.#requestsInFlight.size > 0)
      this.#parts.send([], this.#context.client.settings.requestTimeoutMs).catch(() => {})
    this.#allowsDelays = false
  }

  /** Reports all acknowledgements that have no response yet. */
  close(reason: VltavaError): void {
    for (const range of [...this.#unsent.splice(0), ...this.#takeDecided()]) this.#refuse(range, reason)
    for (const ranges of this.#requestsInFlight) this.#reportUnknown(ranges, reason)
    this.#requestsInFlight.clear()
  }

  #takeDecided(): DeliveryRange[] {
    const decided = this.#decided
    if (decided.length === 0) return []
    this.#decided = []
    decided.sort(
      ({ lock: a, record: x }, { lock: b, record: y }) =>
        a.lockId - b.lockId || a.partition.partition - b.partition.partition || x.offset - y.offset,
    )
    return toRanges(decided, haveSameVerdict)
  }

  #send(ranges: readonly DeliveryRange[], nowMs: number): void {
    const { locks, send } = this.#parts
    for (const { lock, deliveries } of ranges) {
      // Record by how much the consumer has missed the time to renew this lock, as when a handler blocks the event loop.
      lock.lateMs = Math.max(lock.lateMs, nowMs - lock.renewAtMs)
      for (const delivery of deliveries) if (delivery.status === 'decided') locks.end(delivery)
    }
    this.#requestsInFlight.add(ranges)
    const entries = ranges.map((range) => toWireAcknowledgement(range, range.deliveries[0]!.verdict))
    send(entries, this.#context.client.settings.requestTimeoutMs, this.#mayWait(ranges))
      .then(
        (errors) => this.#handleResponse(ranges, errors),
        (thrown: unknown) => this.#handleFailure(ranges, toVltavaError(thrown)),
      )
      .then(this.#context.wake, this.#context.fail)
  }

  /**
   * Whether the broker may delay storing these verdicts. It may not for a redelivered record. That may be the record's last allowed
   * attempt, during which the worker pauses its other jobs until the verdict is confirmed.
   */
  #mayWait(ranges: readonly DeliveryRange[]): boolean {
    return (
      this.#allowsDelays &&
      this.#unconfirmedCount <= DELAYED_RECORDS_MAX &&
      ranges.every(({ deliveries }) => deliveries.every(({ attempt }) => attempt === 1))
    )
  }

  #handleResponse(ranges: readonly DeliveryRange[], errors: readonly (VltavaError | null)[]): void {
    if (!this.#requestsInFlight.delete(ranges)) return
    const unknown: DeliveryRange[] = []
    let unknownReason: VltavaError | null = null
    for (const [i, range] of ranges.entries()) {
      const error = errors[i] ?? null
      if (error === null) this.#settle(range, CONFIRMED)
      else if (error.code === 'INVALID_RECORD_STATE') this.#refuse(range, error)
      else {
        unknown.push(range)
        unknownReason ??= error
      }
    }
    if (unknownReason !== null) this.#reportUnknown(unknown, unknownReason)
  }

  #handleFailure(ranges: readonly DeliveryRange[], error: VltavaError): void {
    const { client, clock } = this.#context
    if (!this.#requestsInFlight.delete(ranges)) return
    if (error.code === 'SERVER_BUSY') {
      this.#unsent.push(...ranges)
      this.#notBeforeMs = clock.monotonicMs() + client.settings.retryBackoffMs
    } else if (error.definite) {
      for (const range of ranges) this.#refuse(range, error)
    } else {
      this.#reportUnknown(ranges, error)
    }
  }

  /** Settles a range that the broker has certainly not stored. */
  #refuse(range: DeliveryRange, refusal: VltavaError): void {
    const error = endedLockError(range.lock, refusal)
    // Tell the application that the lock was lost if the handler had succeeded, or had asked for a delay. If the handler had failed, the
    // application has heard of that attempt already.
    for (const delivery of range.deliveries)
      if (delivery.verdict.type === 'accept' || delivery.verdict.delayMs !== undefined)
        this.#parts.losses.report(delivery, error)
    this.#settle(range, { outcome: 'refused', error })
  }

  #reportUnknown(ranges: readonly DeliveryRange[], cause: VltavaError): void {
    const { log, options } = this.#context
    const detail = `The broker did not confirm an acknowledgement, so the record may be delivered again. ${cause.message}`
    const error = new VltavaError(cause.code, detail, { cause, definite: false })
    const records = ranges
      .flatMap(({ deliveries }) => deliveries)
      .filter(({ verdict }) => verdict.type !== 'return').length
    if (records > 0) log.warn('acknowledgement-unknown', { group: options.group, records, detail })
    for (const range of ranges) this.#settle(range, { outcome: 'unknown', error })
  }

  #settle({ lock, deliveries }: DeliveryRange, { outcome, error }: Outcome): void {
    const { onAcknowledged } = this.#context.options
    const { type } = deliveries[0]!.verdict
    this.#unconfirmedCount -= deliveries.length
    lock.unconfirmedCount -= deliveries.length
    if (onAcknowledged === null || type === 'return') return
    const result = { type, outcome, error }
    for (const delivery of deliveries) onAcknowledged(delivery, result)
  }
}

function haveSameVerdict({ verdict: a }: Delivery, { verdict: b }: Delivery): boolean {
  return (
    a === b ||
    (a.type === b.type &&
      a.error === b.error &&
      a.cause === b.cause &&
      a.delayMs === b.delayMs &&
      a.backoffMs === b.backoffMs &&
      a.backoffMaxMs === b.backoffMaxMs &&
      a.retryAfterMs === b.retryAfterMs)
  )
}
