// Calls the handler once for a record, and decides what follows if it throws: a retry, a dead letter, or the end of `run`.
import { isError } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { showValue, withoutStop } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import { DeadLetters } from './dead-letters.ts'
import { describePartition, type HeldPartition, nameOf, signalOf, type WorkMark } from './held-partition.ts'
import type { Job } from './job.ts'
import type { RecordHandler, ResolvedRetryOptions } from './run-options.ts'

/** Keeps a long message from making the dead letter too large. */
const REASON_MAX_CHARACTERS = 1_000

/** A record that has failed its last attempt, and is not in a dead-letter topic. */
export interface Failure {
  readonly held: HeldPartition
  readonly mark: WorkMark
  readonly cause: unknown
  readonly deadLetterError: VltavaError | null
}

/** `unfinished`: the record is left to its next reader. */
export type Outcome = 'processed' | 'unfinished' | 'retry' | Failure

export class Attempts {
  readonly #parts: ConsumerParts
  readonly #handler: RecordHandler
  readonly #retry: ResolvedRetryOptions
  readonly #deadLetters: DeadLetters | null
  #isStopped = false

  constructor(parts: ConsumerParts, handler: RecordHandler, retry: ResolvedRetryOptions) {
    this.#parts = parts
    this.#handler = handler
    this.#retry = retry
    this.#deadLetters = retry.deadLetterTopic === null ? null : new DeadLetters(parts, retry.deadLetterTopic)
  }

  /** @throws VltavaError if the dead-letter topic cannot be used. */
  async checkDeadLetterTopic(): Promise<void> {
    await this.#deadLetters?.checkTopic()
  }

  /** Never rejects. */
  async attempt(job: Job, record: ConsumerRecord): Promise<Outcome> {
    const handler = this.#handler
    try {
      await handler(record, {
        attempt: job.attempt,
        get signal() {
          return signalOf(job)
        },
      })
      return 'processed'
    } catch (cause) {
      return await this.#failed(job, record, cause)
    }
  }

  /** The time to wait after this attempt has failed. */
  backoffMs(attempt: number): number {
    const { backoffMs, backoffMaxMs } = this.#retry
    const pauseMs = Math.max(backoffMs, Math.min(backoffMaxMs, backoffMs * 2 ** Math.min(attempt - 1, 30)))
    return pauseMs + this.#parts.context.environment.random.below(1 + Math.floor(pauseMs / 5))
  }

  /** The error for `run`. Call it when the position has stopped moving, because the advice depends on it. */
  errorOf({ held, mark: { offset }, cause, deadLetterError }: Failure): VltavaError {
    const position = held.phase === 'gone' ? null : held.processed!.offset
    const failed =
      `The handler failed at offset ${offset} of ${describePartition(held)}, in attempt ${this.#retry.attempts}: ` +
      `${withoutStop(reasonOf(cause))}. ${describePosition(position, offset)}`
    if (deadLetterError === null) {
      const skip = position === offset ? `, seek to offset ${offset + 1} to skip the record,` : ''
      return new VltavaError(
        'HANDLER_FAILED',
        `${failed} Fix the handler${skip} or set retry.deadLetterTopic.`,
        { cause },
      )
    }
    const { code, message, definite, retriable } = deadLetterError
    const detail = `${failed} The dead letter to "${this.#retry.deadLetterTopic}" failed too: ${message}`
    return new VltavaError(code, detail, { cause, definite, retriable })
  }

  /** No further dead letter is sent. */
  stop(): void {
    this.#isStopped = true
  }

  async close(): Promise<void> {
    await this.#deadLetters?.close()
  }

  async #failed({ held, mark, attempt }: Job, record: ConsumerRecord, cause: unknown): Promise<Outcome> {
    const { context, options } = this.#parts
    const { log } = context.environment
    const error = reasonOf(cause)
    const fields = { group: options.group, ...nameOf(held), offset: mark.offset, attempt }
    log.warn('handler-failed', { ...fields, reason: error, error: isError(cause) ? cause : error })
    if (mark.status !== 'open') return 'unfinished'
    if (attempt < this.#retry.attempts) return 'retry'
    if (this.#deadLetters === null) return { held, mark, cause, deadLetterError: null }
    if (this.#isStopped) return 'unfinished'
    try {
      await this.#deadLetters.send(record, { attempt, error })
      return 'processed'
    } catch (thrown) {
      const deadLetterError = toVltavaError(thrown)
      const deadLetterTopic = this.#deadLetters.topic
      log.warn('dead-letter-failed', { ...fields, deadLetterTopic, error: deadLetterError.message })
      return { held, mark, cause, deadLetterError }
    }
  }
}

/** @param position null if the consumer has given up the partition. */
function describePosition(position: number | null, failedOffset: number): string {
  if (position === null) return 'The next owner of the partition continues at the committed offset.'
  if (position === failedOffset) return 'The position stays there.'
  if (position > failedOffset) return `A seek has moved the position to offset ${position}.`
  return `Earlier records are unfinished too, so the position stays at offset ${position}.`
}

function reasonOf(thrown: unknown): string {
  const text = isError(thrown) ? `${thrown.name}: ${thrown.message}` : showValue(thrown)
  return text.slice(0, REASON_MAX_CHARACTERS)
}
