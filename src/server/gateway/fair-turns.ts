// Limits how many tasks, such as logins, the gateway runs at once, and shares those turns fairly among its callers. A caller is a path of
// names, from the outer to the inner level: for example an address, then a user, then one of that user's end users.
import { type Caller, FairSet } from '../../base/fair-set.ts'

/** The most names in a caller's path. */
const LEVELS_MAX = 4

/** Runs a limited number of tasks at a time. The callers who wait take turns. */
export class FairTurns<T> {
  readonly waiting = new FairSet<T>()
  /** The number of regular turns. A change applies when the next task ends. */
  countMax: number
  readonly #running = new FairSet<T>()
  readonly #run: (task: T) => Promise<unknown>
  /** The running tasks that have a regular turn. If spare turns counted too, new callers could keep the waiting ones out. */
  #regularCount = 0

  constructor(countMax: number, run: (task: T) => Promise<unknown>) {
    this.countMax = countMax
    this.#run = run
  }

  /**
   * Starts the task, or queues it. Slow tasks can hold all regular turns, so a caller with no running task gets a spare turn beyond the
   * limit. The further out the first new name in its path is, the more spare turns it may use: an eighth of `countMax` for each level. So a
   * caller that invents inner names cannot take them all. With a `countMax` of 32, a new first name starts while fewer than 16 spare turns
   * are in use, and a new fourth name while fewer than 4 are.
   */
  add(task: T, caller: Caller): void {
    const level = this.#running.firstNewLevel(caller) ?? LEVELS_MAX
    const sparesMax = (LEVELS_MAX - level) * Math.ceil(this.countMax / 8)
    if (this.#regularCount < this.countMax && this.waiting.size === 0) this.#start(task, caller, 'regular')
    else if (this.#running.size - this.#regularCount < sparesMax) this.#start(task, caller, 'spare')
    else this.waiting.add(task, caller)
  }

  #start(task: T, caller: Caller, turn: 'regular' | 'spare'): void {
    this.#running.add(task, caller)
    if (turn === 'regular') this.#regularCount++
    const end = (): void => {
      this.#running.delete(task)
      if (turn === 'regular') this.#regularCount--
      while (this.waiting.size > 0 && this.#regularCount < this.countMax)
        this.#start(...this.waiting.takeNext(), 'regular')
    }
    this.#run(task).then(end, end)
  }
}
