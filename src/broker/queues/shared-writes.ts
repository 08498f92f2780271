// Lets the partitions that one queue (share group) has at this broker store their states together. Writes that begin together share one
// request to the coordinator and one replicated append, which cost far more than their contents (docs/adr/0082-jobs-share-their-writes.md).
//
// So a write that is not urgent is delayed until another begins, at most for `WRITE_DELAY_MAX_MS`. A write is also a lease, without which a
// partition may not deliver records, so idle partitions of a busy queue join in to renew theirs.
import { WakeTimer } from '../../base/async/deadlines.ts'
import { type Clock, timeSkipsOf, untilNextTickMs } from '../../base/clock.ts'

/** How long a confirmed write allows a partition to deliver records, counted from the start of the write. */
export const LEASE_MS = 1_000
/** The longest delay of a write that only stores accepted jobs, and that nobody waits for. */
const WRITE_DELAY_MAX_MS = 100
/** Leases of this age are renewed, at most once in this interval. Two intervals, the delay above and a write must fit into a lease. */
const RENEWAL_INTERVAL_MS = 400
/** With more partitions, renewing all leases would cost more than the writes that it saves. */
const RENEWED_PARTITIONS_MAX = 64

export interface PartitionWriter {
  /** Starts a write of the partition's state, now or after the one in flight, even if nothing has changed. */
  requestWrite(): void
  /** Like `requestWrite`, for a write that nobody is in a hurry for. The coordinator may hold it briefly. */
  joinWrite(): void
  /** Resolves once all changes so far are stored, or their write has failed. It starts a write unless one has taken them already. */
  whenStored(): Promise<unknown>
  /** Starts a write unless one is pending, or has begun since that time. */
  renewLeaseBefore(timeMs: number): void
}

export class SharedWrites {
  readonly #clock: Clock
  readonly #onEmpty: () => void
  readonly #writers = new Set<PartitionWriter>()
  readonly #delayed = new Set<PartitionWriter>()
  readonly #timer: WakeTimer
  /** When the last write with changes began. */
  #changedAtMs = Number.NEGATIVE_INFINITY
  #renewedAtMs = Number.NEGATIVE_INFINITY
  #mayDelay: boolean

  constructor(clock: Clock, onEmpty: () => void) {
    this.#clock = clock
    this.#onEmpty = onEmpty
    // Only the clock of a test cluster can skip time. There, `whenIdle` would wait out each delay.
    this.#mayDelay = timeSkipsOf(clock) === undefined
    this.#timer = new WakeTimer(clock, () => this.startDelayed())
  }

  add(writer: PartitionWriter): void {
    this.#writers.add(writer)
  }

  /** Returns whether the writer had a delayed write. */
  remove(writer: PartitionWriter): boolean {
    this.#writers.delete(writer)
    if (this.#writers.size === 0) {
      this.#timer.cancel()
      this.#onEmpty()
    }
    return this.#delayed.delete(writer)
  }

  /** Starts the writer with the next write of any partition, or after a delay. */
  requestLater(writer: PartitionWriter): void {
    const clock = this.#clock
    if (this.#delayed.size === 0) {
      const nowMs = clock.monotonicMs()
      // In a quiet queue no other job would join the write.
      if (nowMs - this.#changedAtMs > WRITE_DELAY_MAX_MS || !this.#mayDelay) {
        writer.requestWrite()
        return
      }
      // By the wall clock, so that the writes of all leaders tend to reach the coordinator together.
      this.#timer.arm(nowMs + untilNextTickMs(clock.wallMs(), WRITE_DELAY_MAX_MS))
    }
    this.#delayed.add(writer)
  }

  /** For a shutdown: starts the delayed writes, returns their promises, and delays no later write. */
  endDelays(): Promise<unknown>[] {
    this.#mayDelay = false
    return [...this.#delayed].map((writer) => writer.whenStored())
  }

  /** Call before a write is sent, so that the delayed writes and renewals that it triggers get into the same request. */
  onWrite(writer: PartitionWriter, hasChanges: boolean, nowMs: number): void {
    this.#delayed.delete(writer)
    this.startDelayed()
    if (!hasChanges) return
    // Renew the other leases only in a busy queue, which is one with two changes within the time of a lease.
    const expectsJobs = nowMs - this.#changedAtMs < LEASE_MS
    this.#changedAtMs = nowMs
    const outdatedMs = nowMs - RENEWAL_INTERVAL_MS
    if (!expectsJobs || this.#renewedAtMs > outdatedMs || this.#writers.size > RENEWED_PARTITIONS_MAX) return
    this.#renewedAtMs = nowMs
    for (const other of this.#writers) other.renewLeaseBefore(outdatedMs)
  }

  startDelayed(): void {
    this.#timer.cancel()
    if (this.#delayed.size === 0) return
    for (const writer of this.#delayed) writer.joinWrite()
    this.#delayed.clear()
  }
}
