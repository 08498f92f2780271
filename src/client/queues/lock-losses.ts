// Explains why a queue's worker has lost the lock of a record, and reports that to `onFailure` and to the log. A worker must renew each
// lock before it expires, or the record is delivered again, unless that was its last attempt.
import { VltavaError } from '../../model/errors.ts'
import { stripPeriod } from '../common/options.ts'
import type { Delivery, RecordLock } from './delivery.ts'
import type { QueueContext } from './queue-context.ts'

/** One incident ends many locks, at slightly different times. It is logged once. */
const LOG_INTERVAL_MS = 1_000

const REDELIVERY_NOTE = 'The record is delivered again, unless that was its last attempt.'

export function lockLostError(reason: string, cause?: VltavaError): VltavaError {
  return new VltavaError(
    'LOCK_LOST',
    `The worker lost a record's lock: ${stripPeriod(reason)}. ${REDELIVERY_NOTE}`,
    {
      cause,
    },
  )
}

/** @param refusal the broker's error; null if the lock ran out by the consumer's own clock. */
export function endedLockError(lock: RecordLock, refusal: VltavaError | null): VltavaError {
  const { durationMs, lateMs, renewalError } = lock
  // `lateMs` is how late this process was for a renewal. Such a delay is the likely cause, whatever the broker has responded.
  if (lateMs >= durationMs / 3) {
    return lockLostError(
      `the event loop was blocked or the process was suspended for at least ${Math.round(lateMs)} ms, so the lock of ${durationMs} ms ` +
        'was not renewed in time. Handlers that compute one after another add up. Move long synchronous work to a worker thread, ' +
        'lower the option concurrency, or raise the option lockDuration',
    )
  }
  if (refusal !== null) return lockLostError(refusal.message, refusal)
  const why = renewalError === null ? 'the broker did not respond' : renewalError.message
  return lockLostError(
    `it expired after ${durationMs} ms without a renewal: ${why}`,
    renewalError ?? undefined,
  )
}

export class LockLosses {
  readonly #context: QueueContext
  #loggedAtMs = Number.NEGATIVE_INFINITY

  constructor(context: QueueContext) {
    this.#context = context
  }

  /**
   * Reports a delivery whose lock is lost. `onFailure` is called only if the handler had started, because only then has an attempt failed.
   */
  report(delivery: Delivery, error: VltavaError): void {
    if (delivery.isCancelled) return
    const { clock, log, options } = this.#context
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#loggedAtMs >= LOG_INTERVAL_MS) {
      this.#loggedAtMs = nowMs
      const { topic, partition, offset } = delivery.record
      log.warn('lock-lost', { group: options.group, topic, partition, offset, detail: error.message })
    }
    if (delivery.startedAtMs !== null)
      options.onFailure(delivery, error, 'lock-lost').catch(this.#context.fail)
  }
}
