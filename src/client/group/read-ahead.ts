// Limits the unfinished records of one `run`, and throttles the partitions that have their share.
//
// They get half of `maxBufferedBytes`. Jobs that a retry delays may stay for hours, so they are counted apart, and the other
// jobs get half of what they leave. Beyond a quarter of the buffer, the partitions with the most delayed bytes are throttled,
// and their newest record is evicted. So retries stop no other partition, however many records wait.
import type { HeldPartition } from './held-partition.ts'
import type { Holdings } from './holdings.ts'
import { copyRecord, type Job, recordBytes } from './job.ts'

export interface ReadAheadOptions {
  readonly maxBufferedBytes: number
  readonly maxAheadRecords: number
  readonly isConcurrent: boolean
  /** Not with `causal`: a record that depends on an evicted one would no longer find it unfinished. */
  readonly mayEvict: boolean
}

/** The delayed jobs of one partition. */
interface Delayed {
  count: number
  bytes: number
  /** No record may be taken after this job until it ends or is released. */
  barrier: Job | null
}

export class ReadAhead {
  readonly #holdings: Holdings
  readonly #options: ReadAheadOptions
  readonly #limitBytes: number
  readonly #delayed = new Map<HeldPartition, Delayed>()
  #activeBytes = 0
  #delayedBytes = 0

  constructor(holdings: Holdings, options: ReadAheadOptions) {
    this.#holdings = holdings
    this.#options = options
    this.#limitBytes = Math.floor(options.maxBufferedBytes / 2)
  }

  get bytes(): number {
    return this.#activeBytes + this.#delayedBytes
  }

  /** The part of the buffer that fetches must leave free. */
  get reservedBytes(): number {
    const activeBytes = this.#options.isConcurrent ? Math.floor(this.#limitBytes / 2) : 0
    return Math.min(this.#limitBytes, activeBytes + this.#delayedBytes)
  }

  get hasRoom(): boolean {
    if (this.#activeBytes === 0 && this.#options.mayEvict) return true
    return this.#activeBytes <= (this.#limitBytes - this.#delayedBytes) / 2
  }

  /** Without concurrency the reader stays at the record, so it needs no copy unless it is delayed. */
  add(job: Job): void {
    if (!this.#options.isConcurrent) return
    this.#copy(job)
    this.updateThrottle(job.held)
  }

  /** The job waits for a retry. It may be evicted. */
  delay(job: Job): void {
    const { held, mark } = job
    if (job.value === null || mark.status !== 'open') return
    const delayed = this.#countAsDelayed(job)
    const isOverLimit = this.#delayedBytes > this.#limitBytes || this.#isOverShare(delayed)
    // Going back for an older record would repeat the finished ones after it.
    const isNewest = held.newest === mark && delayed.barrier === null
    if (isOverLimit && isNewest && this.#options.mayEvict && held.phase === 'reading') {
      this.#holdings.unread(job)
      this.#delayedBytes -= job.bytes
      delayed.bytes -= job.bytes
      delayed.barrier = job
      job.bytes = 0
      job.value = null
    }
    this.updateThrottle(held)
  }

  /** Delays the job, and stops its partition until `release` or the end of the job. */
  block(job: Job): void {
    this.#countAsDelayed(job).barrier = job
    this.updateThrottle(job.held)
  }

  release(job: Job): void {
    const delayed = this.#delayed.get(job.held)
    if (delayed?.barrier === job) delayed.barrier = null
    this.updateThrottle(job.held)
  }

  remove(job: Job): void {
    const { held, bytes, isDelayed } = job
    if (isDelayed) {
      const delayed = this.#delayed.get(held)!
      this.#delayedBytes -= bytes
      delayed.bytes -= bytes
      if (--delayed.count === 0) this.#delayed.delete(held)
      this.release(job)
    } else {
      this.#activeBytes -= bytes
      if (held.isThrottled) this.updateThrottle(held)
    }
  }

  updateThrottle(held: HeldPartition): void {
    const { isConcurrent, maxAheadRecords } = this.#options
    const delayed = this.#delayed.get(held)
    const isHeldUp =
      delayed !== undefined && (!isConcurrent || delayed.barrier !== null || this.#isOverShare(delayed))
    // It resumes only at half of the limit, because the reader opens its batch anew after each stop.
    const isTooFar = held.isThrottled
      ? held.aheadCount > maxAheadRecords / 2
      : held.aheadCount >= maxAheadRecords
    const isThrottled = isHeldUp || (isConcurrent && isTooFar)
    if (isThrottled !== held.isThrottled) this.#holdings.throttle(held, isThrottled)
  }

  #isOverShare({ bytes }: Delayed): boolean {
    const sharedBytes = this.#limitBytes / 2
    return this.#delayedBytes > sharedBytes && bytes > sharedBytes / this.#delayed.size
  }

  #countAsDelayed(job: Job): Delayed {
    const delayed = this.#delayed.get(job.held) ?? { count: 0, bytes: 0, barrier: null }
    if (job.isDelayed) return delayed
    if (job.bytes === 0) this.#copy(job)
    job.isDelayed = true
    this.#activeBytes -= job.bytes
    this.#delayedBytes += job.bytes
    delayed.bytes += job.bytes
    delayed.count++
    this.#delayed.set(job.held, delayed)
    return delayed
  }

  #copy(job: Job): void {
    job.value = copyRecord(job.value!)
    job.bytes = recordBytes(job.value)
    this.#activeBytes += job.bytes
  }
}
