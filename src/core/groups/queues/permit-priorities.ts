// Orders the partitions that wait for permits by the priorities of their workers. While a limit is reached, workers have free slots,
// so their own order decides nothing. As in a worker, the most urgent go first, and the others get a tenth (JOB-23).
import { SHARE_PRIORITY_RATIO } from '../../../model/limits.ts'

export class PermitPriorities {
  /** The permits that went ahead of other waiting partitions. Negative if those have had more than their part. */
  #overtakenCount = 0
  /** The most urgent priority that waits; null unless another waits too. */
  #first: number | null = null

  /** Splits the waiting partitions into those whose turn it is, and those that get what is left. */
  rank<T>(waiting: readonly T[], priorityOf: (one: T) => number): readonly (readonly T[])[] {
    const first = waiting.reduce((min, one) => Math.min(min, priorityOf(one)), Number.POSITIVE_INFINITY)
    const others = waiting.filter((one) => priorityOf(one) > first)
    this.#first = others.length === 0 ? null : first
    if (others.length === 0) return [waiting]
    const urgent = waiting.filter((one) => priorityOf(one) === first)
    return this.#owesOthers ? [others, urgent] : [urgent, others]
  }

  /** Call after `rank`. What was left over does not count, which bounds the balance. */
  onGranted(priority: number, count: number): void {
    if (this.#first === null) return
    if (priority === this.#first && !this.#owesOthers) this.#overtakenCount += count
    else if (priority > this.#first && this.#owesOthers) this.#overtakenCount -= count * SHARE_PRIORITY_RATIO
  }

  get #owesOthers(): boolean {
    return this.#overtakenCount >= SHARE_PRIORITY_RATIO
  }
}
