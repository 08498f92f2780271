// Takes records from the reader and decides which may start next. A job waits for earlier records of its key, for its backoff
// and, with `causal`, for the records that it depends on. None of these waits takes a concurrency slot.
import type { Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { parseDependencies } from '../consumer/causal-order.ts'
import { murmur2 } from '../producer/partitioner.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import type { HeldPartition } from './held-partition.ts'
import type { Holdings } from './holdings.ts'
import type { Job } from './job.ts'
import { ReadAhead } from './read-ahead.ts'
import type { ResolvedRunOptions } from './run-options.ts'

export class JobQueue {
  readonly readAhead: ReadAhead
  readonly #parts: ConsumerParts
  readonly #holdings: Holdings
  readonly #isConcurrent: boolean
  /** The jobs of each key, in order. Only the first one is due, running or in its backoff. */
  readonly #lanes = new Map<number, Job[]>()
  /** Jobs that only wait for a free handler. */
  readonly #due: Job[] = []
  readonly #backoffs = new Map<Job, Timer>()
  /** With `causal`: jobs whose causes are unfinished. Each is the newest of its partition, and is not in its lane yet. */
  readonly #blocked = new Set<Job>()
  /** Evicted records that are being fetched again. */
  readonly #refetching = new WeakMap<HeldPartition, { readonly offset: Offset; readonly attempt: number }>()
  #seenRevision: number
  #isDraining = false

  constructor(
    parts: ConsumerParts,
    holdings: Holdings,
    { concurrency, maxAheadRecords }: ResolvedRunOptions,
  ) {
    const { maxBufferedBytes, causal } = parts.options
    const isConcurrent = concurrency > 1
    this.#parts = parts
    this.#holdings = holdings
    this.#isConcurrent = isConcurrent
    this.#seenRevision = holdings.revision
    this.readAhead = new ReadAhead(holdings, {
      maxBufferedBytes,
      maxAheadRecords,
      isConcurrent,
      mayEvict: !causal,
    })
  }

  get hasDue(): boolean {
    return this.#due.length > 0
  }

  /** @returns a job with its record; null if none may start now. @throws VltavaError of a partition */
  next(): Job | null {
    for (;;) {
      const job = this.#due.shift()
      if (job === undefined) {
        if (this.#isDraining || !this.#take()) return null
      } else if (!this.#isObsolete(job) && job.value !== null) {
        return job
      } else {
        if (!this.#isObsolete(job))
          this.#refetching.set(job.held, { offset: job.mark.offset, attempt: job.attempt })
        this.end(job, false)
      }
    }
  }

  /** The job becomes due again after the backoff. Later records of its key wait with it. */
  retry(job: Job, backoffMs: number): void {
    const { context, changes } = this.#parts
    job.attempt++
    if (this.#isDraining || this.#isObsolete(job)) {
      this.end(job, false)
      return
    }
    const timer = context.environment.clock.setTimer(backoffMs, () => {
      this.#backoffs.delete(job)
      this.#due.push(job)
      changes.notify()
    })
    this.#backoffs.set(job, timer)
    for (const delayed of job.lane === null ? [job] : this.#lanes.get(job.lane)!)
      this.readAhead.delay(delayed)
    changes.notify()
  }

  /** @param isProcessed false: the position stays at the record, unless a seek has passed it. */
  end(job: Job, isProcessed: boolean): void {
    this.#holdings.settle(job, isProcessed)
    this.readAhead.remove(job)
    const lane = job.lane === null ? undefined : this.#lanes.get(job.lane)
    if (lane?.[0] !== job) return
    lane.shift()
    if (lane.length === 0) this.#lanes.delete(job.lane!)
    else this.#due.push(lane[0]!)
  }

  /** Ends the jobs that a seek or a handover has dropped, so that they hold up neither their key nor the handover. */
  removeObsolete(): void {
    if (this.#seenRevision === this.#holdings.revision) return
    this.#seenRevision = this.#holdings.revision
    for (const lane of this.#lanes.values()) {
      for (const job of lane.splice(1)) {
        if (this.#isObsolete(job)) this.end(job, false)
        else lane.push(job)
      }
    }
    for (const job of [...this.#backoffs.keys(), ...this.#blocked])
      if (this.#isObsolete(job)) this.#cancel(job)
    for (const held of this.#holdings.feeds.all()) if (held.isThrottled) this.readAhead.updateThrottle(held)
  }

  /** No more records are taken, and none is retried. */
  drain(): void {
    this.#isDraining = true
    for (const job of [...this.#backoffs.keys(), ...this.#blocked]) this.#cancel(job)
  }

  #cancel(job: Job): void {
    this.#backoffs.get(job)?.cancel()
    this.#backoffs.delete(job)
    this.#blocked.delete(job)
    this.end(job, false)
  }

  #isObsolete({ value, held, mark, attempt }: Job): boolean {
    // An evicted job has no open mark. The reader waits at its record, unless a seek has moved it.
    if (value === null) return held.phase !== 'reading' || held.state.position.offset !== mark.offset
    // A retry must not hold up a handover or a shutdown.
    return mark.status !== 'open' || (attempt > 1 && held.phase !== 'reading')
  }

  /** Puts one more job in line. @returns false when there is none, or none may follow yet. */
  #take(): boolean {
    if (this.#blocked.size > 0 && this.#unblock()) return true
    if (!this.readAhead.hasRoom || (this.#blocked.size > 0 && this.#backoffs.size === 0)) return false
    const work = this.#holdings.takeRecord()
    if (work === null) return false
    const { value, held, mark } = work
    const lane = this.#isConcurrent && value.key !== null ? murmur2(value.key) : null
    const job: Job = {
      value,
      held,
      mark,
      lane,
      attempt: this.#firstAttempt(held, mark.offset),
      bytes: 0,
      isDelayed: false,
    }
    this.readAhead.add(job)
    if (this.#hasUnfinishedCause(job)) this.#blocked.add(job)
    else this.#enqueue(job)
    return true
  }

  #firstAttempt(held: HeldPartition, offset: Offset): number {
    const evicted = this.#refetching.get(held)
    if (evicted === undefined) return 1
    this.#refetching.delete(held)
    return evicted.offset === offset ? evicted.attempt : 1
  }

  #enqueue(job: Job): void {
    const lane = job.lane === null ? undefined : this.#lanes.get(job.lane)
    if (lane === undefined) {
      if (job.lane !== null) this.#lanes.set(job.lane, [job])
      this.#due.push(job)
      return
    }
    lane.push(job)
    if (lane[0]!.attempt > 1) this.readAhead.delay(job)
  }

  /**
   * A cause usually finishes soon, and the whole intake waits for it, which is cheaper than stopping a partition. While a
   * retry is pending, only the partition of the blocked job stops.
   * @returns whether a job was put in line.
   */
  #unblock(): boolean {
    for (const job of this.#blocked) {
      if (!this.#hasUnfinishedCause(job)) {
        this.#blocked.delete(job)
        this.readAhead.release(job)
        this.#enqueue(job)
        return true
      }
      if (this.#backoffs.size > 0) this.readAhead.block(job)
    }
    return false
  }

  /** The reader hands out a cause first, but its handler must also have finished. Only older jobs count, so no cycle can form. */
  #hasUnfinishedCause({ value, mark }: Job): boolean {
    const { context, options } = this.#parts
    if (!options.causal || mark.status !== 'open') return false
    const causes = parseDependencies(value!, context.environment.cpu)
    if (causes instanceof VltavaError) return false
    return causes.some((cause) => {
      const oldest = this.#holdings.feeds.ofMark(cause)?.oldestUnfinished ?? null
      return oldest !== null && oldest.sequence < mark.sequence && oldest.offset < cause.offset
    })
  }
}
