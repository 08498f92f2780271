import { type Caller, FairSet } from '../../base/fair-set.ts'

/** The most names that a caller has. */
const LEVELS_MAX = 4

/** Runs a limited number of tasks at a time. The callers who wait take turns. */
export class FairTurns<T> {
  readonly waiting = new FairSet<T>()
  /** A change applies when the next task ends. */
  countMax: number
  readonly #running = new FairSet<T>()
  readonly #run: (task: T) => Promise<unknown>
  /** The running tasks that have no spare turn. Counting the others too would let new callers keep the waiting ones out. */
  #regularCount = 0

  constructor(countMax: number, run: (task: T) => Promise<unknown>) {
    this.countMax = countMax
    this.#run = run
  }

  /**
   * Slow tasks can hold all turns, so a caller who has none gets a spare one. Each outer level of names has an eighth of the turns more
   * to spare, so that invented inner names cannot take them all.
   */
  add(task: T, caller: Caller): void {
    const level = this.#running.firstNewLevel(caller) ?? LEVELS_MAX
    const sparesMax = (LEVELS_MAX - level) * Math.ceil(this.countMax / 8)
    if (this.#regularCount < this.countMax && this.waiting.size === 0) this.#start(task, caller, true)
    else if (this.#running.size - this.#regularCount < sparesMax) this.#start(task, caller, false)
    else this.waiting.add(task, caller)
  }

  #start(task: T, caller: Caller, isRegular: boolean): void {
    this.#running.add(task, caller)
    if (isRegular) this.#regularCount++
    const end = (): void => {
      this.#running.delete(task)
      if (isRegular) this.#regularCount--
      while (this.waiting.size > 0 && this.#regularCount < this.countMax)
        this.#start(...this.waiting.takeNext(), true)
    }
    this.#run(task).then(end, end)
  }
}
