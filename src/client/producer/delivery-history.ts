import { VltavaError } from '../../model/errors.ts'
import { stripPeriod } from '../common/options.ts'
import type { TopicPartition } from '../common/topic-partition.ts'

const NO_BROKERS: readonly string[] = []

/**
 * Tracks the delivery attempts of one batch and builds its final error. An error is definite only if no broker can have appended
 * the batch (CHK-0).
 */
export class DeliveryHistory {
  #attempts = 0
  #isInFlight = false
  #maybeAppended = false
  #lastError: VltavaError | null = null
  #unreachableBrokers = NO_BROKERS

  copy(): DeliveryHistory {
    const copy = new DeliveryHistory()
    copy.#attempts = this.#attempts
    copy.#isInFlight = this.#isInFlight
    copy.#maybeAppended = this.#maybeAppended
    copy.#lastError = this.#lastError
    copy.#unreachableBrokers = this.#unreachableBrokers
    return copy
  }

  get attempts(): number {
    return this.#attempts
  }

  get lastError(): VltavaError | null {
    return this.#lastError
  }

  get isDefinitelyNotAppended(): boolean {
    return !this.#maybeAppended && !this.#isInFlight
  }

  attemptStarted(): void {
    this.#attempts++
    this.#isInFlight = true
  }

  attemptFailed(error: VltavaError): void {
    this.#isInFlight = false
    this.#lastError = error
    if (!error.definite) this.#maybeAppended = true
  }

  attemptSucceeded(): void {
    this.#isInFlight = false
    this.#maybeAppended = true
  }

  recordFailureBeforeSend(error: VltavaError, unreachableBroker?: string): void {
    this.#lastError = error
    if (unreachableBroker !== undefined) this.addUnreachableBroker(unreachableBroker)
  }

  addUnreachableBroker(broker: string): void {
    if (!this.#unreachableBrokers.includes(broker))
      this.#unreachableBrokers = [...this.#unreachableBrokers, broker]
  }

  timeoutError(target: TopicPartition, deliveryTimeoutMs: number): VltavaError {
    const attempts = this.#attempts === 1 ? '1 attempt' : `${this.#attempts} attempts`
    const last = this.#lastError
    const parts = [
      `${describeTarget(target)}: not acknowledged within ${deliveryTimeoutMs} ms (deliveryTimeoutMs), after ${attempts}`,
      last === null ? 'no broker answered' : `the last error was ${last.code}: ${stripPeriod(last.message)}`,
    ]
    if (this.#unreachableBrokers.length > 0)
      parts.push(`not reachable: ${this.#unreachableBrokers.join(', ')}`)
    parts.push(this.#describeOutcome())
    const options = { definite: this.isDefinitelyNotAppended, cause: last ?? undefined }
    return new VltavaError('DELIVERY_TIMEOUT', `${parts.join('; ')}.`, options)
  }

  /** Wraps the error that permanently failed the batch with its partition and whether the outcome is known. */
  finalError(target: TopicPartition, error: VltavaError): VltavaError {
    const outcome = this.isDefinitelyNotAppended ? '' : ` (${this.#describeOutcome()})`
    const detail = `${describeTarget(target)}: ${stripPeriod(error.message)}${outcome}.`
    const options = { definite: this.isDefinitelyNotAppended, retriable: error.retriable, cause: error }
    return new VltavaError(error.code, detail, options)
  }

  #describeOutcome(): string {
    if (!this.isDefinitelyNotAppended) return 'the outcome is unknown: it was sent and may still appear'
    if (this.#attempts === 0) return 'the outcome is definite: never sent'
    return 'the outcome is definite: every attempt was refused'
  }
}

function describeTarget(target: TopicPartition): string {
  return `Topic "${target.topic}" partition ${target.partition}`
}
