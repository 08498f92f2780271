// Decides which partitions get permits first when a queue is at its concurrency limit or rate limit. A permit allows a partition's leader
// to deliver one job.
//
// Workers can give their topics priorities; a lower number is more urgent. At a limit, the workers have free slots and take any job that
// they get, so the coordinator has to apply the priorities. As in a worker, the most urgent partitions go first, and the others together
// get a tenth of the permits, so that they do not starve (JOB-23).
import { SHARE_PRIORITY_RATIO } from '../../../model/limits.ts'

export class PermitPriorities {
  /**
   * How many permits the most urgent partitions got while others waited. At SHARE_PRIORITY_RATIO (9), it is the others' turn. Each permit
   * that they get then subtracts 9, so the count is negative if they have had more than their part.
   */
  #overtakenCount = 0
  /** The most urgent priority among the waiting partitions; null unless they have several priorities. */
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

  /** Counts a grant; call it after `rank`. Permits that a partition got out of turn, as leftovers, do not count, which bounds the count. */
  onGranted(priority: number, count: number): void {
    if (this.#first === null) return
    if (priority === this.#first && !this.#owesOthers) this.#overtakenCount += count
    else if (priority > this.#first && this.#owesOthers) this.#overtakenCount -= count * SHARE_PRIORITY_RATIO
  }

  get #owesOthers(): boolean {
    return this.#overtakenCount >= SHARE_PRIORITY_RATIO
  }
}
