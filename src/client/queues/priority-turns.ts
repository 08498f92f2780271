// A queue worker can read several topics in order of priority. This file decides which priority gets the worker's free handler slots: the
// most urgent one that has records. But every tenth slot goes to the other priorities in turn, so that they do not starve (JOB-23). A slot
// counts only once a fetch has filled it.
import { SHARE_PRIORITY_RATIO } from '../../model/limits.ts'

export interface PriorityTurn {
  /** 0 is the most urgent. */
  readonly priority: number
  readonly maxRecords: number
  /** Call with the number of records that the turn's fetch has brought. */
  readonly settle: (recordCount: number) => void
}

export class PriorityTurns {
  /** How many urgent records went ahead of waiting ones. For every SHARE_PRIORITY_RATIO of them, the other priorities are owed one slot. */
  #overtakenCount = 0
  /** The less urgent priority that got the last owed slots. */
  #lastOther = 0

  /** Call while only one priority has records, so that an old debt does not delay the next urgent ones. */
  reset(): void {
    this.#overtakenCount = 0
  }

  /**
   * Chooses the priority of the next fetch. The slots that are owed go first, to the less urgent priorities in turn. Otherwise the most
   * urgent priority gets all free slots. If that one is `busy` and not `ready`, the result is null, and the slots wait for it.
   * `settle` keeps the account. Owed slots that their fetch did not fill are owed again. Urgent records add to the debt if others were
   * waiting. But records pay the debt off if they were fetched while a more urgent priority was `held`.
   * @param ready the priorities that have records and can be fetched now
   * @param busy the most urgent priority that can be fetched again after a response; Infinity if there is none
   * @param held the priorities whose records wait for the queue's concurrency limit or rate limit
   */
  next(
    ready: readonly number[],
    busy: number,
    freeSlots: number,
    held: readonly number[],
  ): PriorityTurn | null {
    const first = Math.min(busy, ...ready)
    const others = ready.filter((priority) => priority > first).sort((a, b) => a - b)
    const owedSlots = Math.min(freeSlots, Math.floor(this.#overtakenCount / SHARE_PRIORITY_RATIO))
    if (owedSlots > 0 && others.length > 0) {
      this.#lastOther = others.find((priority) => priority > this.#lastOther) ?? others[0]!
      this.#overtakenCount -= owedSlots * SHARE_PRIORITY_RATIO
      const settle = (recordCount: number): void => {
        this.#overtakenCount += (owedSlots - recordCount) * SHARE_PRIORITY_RATIO
      }
      return { priority: this.#lastOther, maxRecords: owedSlots, settle }
    }
    if (!ready.includes(first)) return null
    const settle = (recordCount: number): void => {
      if (held.some((priority) => priority < first))
        this.#overtakenCount = Math.max(0, this.#overtakenCount - recordCount * SHARE_PRIORITY_RATIO)
      else if (others.length > 0) this.#overtakenCount += recordCount
      // The other priorities wait for a limit of the queue, which the coordinator divides. One owed slot is enough to get them in line.
      else if (held.some((priority) => priority > first) && this.#overtakenCount < SHARE_PRIORITY_RATIO)
        this.#overtakenCount += recordCount
    }
    return { priority: first, maxRecords: freeSlots, settle }
  }
}
