// One call of `run`: starts up to `concurrency` handlers on the jobs of job-queue.ts, and winds down after a failure.
import { Attempts, type Failure, type Outcome } from './attempts.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import type { Holdings } from './holdings.ts'
import type { Job } from './job.ts'
import { JobQueue } from './job-queue.ts'
import type { RecordHandler, ResolvedRunOptions } from './run-options.ts'

export interface ReadingParts extends ConsumerParts {
  readonly holdings: Holdings
  /** Whether the consumer has finished closing. @throws the error that ends the reading. */
  readonly hasEnded: () => boolean
}

export class HandlerPool {
  readonly #parts: ReadingParts
  readonly #options: ResolvedRunOptions
  readonly #attempts: Attempts
  readonly #queue: JobQueue
  #runningCount = 0
  /** In the partition that failed first, the failure with the lowest offset. */
  #failure: Failure | null = null
  #hasFinished = false

  constructor(parts: ReadingParts, handler: RecordHandler, options: ResolvedRunOptions) {
    this.#parts = parts
    this.#options = options
    this.#attempts = new Attempts(parts, handler, options.retry)
    this.#queue = new JobQueue(parts, parts.holdings, options)
  }

  /** Resolves when the consumer has closed. After an error it waits for the running handlers, then rejects. */
  async run(): Promise<void> {
    const { changes, holdings, hasEnded } = this.#parts
    holdings.isConcurrent = this.#options.concurrency > 1
    holdings.feeds.ahead = this.#queue.readAhead
    try {
      if (this.#options.retry.deadLetterTopic !== null)
        await changes.unless(hasEnded, this.#attempts.checkDeadLetterTopic())
      while (!hasEnded() && this.#failure === null) {
        // Asked for first, because a handler can cause a change before it returns.
        const changed = changes.next()
        this.#startHandlers()
        await changed
      }
    } finally {
      await this.#finish()
    }
    if (this.#failure === null) return
    this.#failure.held.failedOffset = this.#failure.mark.offset
    throw this.#attempts.errorOf(this.#failure)
  }

  /**
   * The records before a failed one are still handled, so that the position reaches it and skipping it loses no other. They
   * start during the first half of `revokeTimeoutMs`, which leaves the last of them time to finish.
   */
  async #finish(): Promise<void> {
    const { context, options, changes, holdings } = this.#parts
    const { clock } = context.environment
    const lastStartMs = clock.monotonicMs() + options.revokeTimeoutMs / 2
    this.#attempts.stop()
    this.#queue.drain()
    await changes.until(() => {
      const mayStart =
        this.#failure !== null && this.#failure.held.phase !== 'gone' && clock.monotonicMs() < lastStartMs
      if (mayStart) this.#startHandlers()
      return (
        !(mayStart && this.#queue.hasDue) && [...holdings.inHand].every(({ held }) => held.phase === 'gone')
      )
    }, options.revokeTimeoutMs)
    this.#hasFinished = true
    holdings.feeds.ahead = { reservedBytes: 0, bytes: 0 }
    holdings.rewind()
    await this.#attempts.close()
  }

  #startHandlers(): void {
    const { context, holdings } = this.#parts
    for (;;) {
      // In every round, because the handler that was just started may have called `seek`.
      this.#queue.removeObsolete()
      if (this.#runningCount >= this.#options.concurrency) return
      const nowMs = context.environment.clock.monotonicMs()
      const job = holdings.mayStart(nowMs) ? this.#queue.next() : null
      if (job === null) return
      if (this.#failure === null || isBefore(job, this.#failure)) this.#start(job, nowMs)
      else this.#queue.end(job, false)
    }
  }

  #start(job: Job, nowMs: number): void {
    const { holdings, fail } = this.#parts
    this.#runningCount++
    if (job.mark.startedAtMs === null) holdings.start(job, nowMs)
    this.#attempts.attempt(job, job.value!).then((outcome) => this.#settle(job, outcome), fail)
  }

  #settle(job: Job, outcome: Outcome): void {
    this.#runningCount--
    if (this.#hasFinished) {
      // The queue must not throttle the partitions of the next `run`.
      this.#parts.holdings.settle(job, false)
    } else if (outcome === 'retry') {
      this.#queue.retry(job, this.#attempts.backoffMs(job.attempt))
    } else {
      const hasFailed = typeof outcome === 'object' && job.mark.status === 'open'
      if (hasFailed && (this.#failure === null || isBefore(job, this.#failure))) this.#failure = outcome
      this.#queue.end(job, outcome === 'processed')
    }
  }
}

function isBefore({ held, mark }: Job, failure: Failure): boolean {
  return held === failure.held && mark.offset < failure.mark.offset
}
