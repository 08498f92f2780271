// The jobs of all scenarios, and the proof that each was processed.
import { deferred } from '../../dist/base/async/promises.js'

/** About 60 bytes as JSON. */
export interface Job {
  readonly id: number
  readonly to: string
  readonly template: string
}

export const GROUP = 'workers'

export function jobWithId(id: number): Job {
  return { id, to: 'ada@example.com', template: 'welcome' }
}

/** Whether each job has an id of its own, or that of a job which has finished. */
export type JobIds = 'new' | 'reused'

/** Twice the largest backlog, so that the earlier job with an id has finished. */
const REUSED_IDS = 12_000

export function idOf({ id }: Job, ids: JobIds): string {
  return `job-${ids === 'new' ? id : id % REUSED_IDS}`
}

export function jobsFrom(firstId: number, count: number): Job[] {
  return Array.from({ length: count }, (_, i) => jobWithId(firstId + i))
}

/** Counts the processed jobs, whose ids run from 0. Nothing fails in these scenarios, so a second delivery is an error. */
export class Tally {
  count = 0
  /** When the first job was processed. */
  firstMs = Number.NaN
  #seen = new Uint8Array(1 << 16)
  #repeats = 0
  #waiters: { readonly count: number; readonly resolve: () => void }[] = []

  add(id: number): void {
    if (id >= this.#seen.length) {
      const grown = new Uint8Array(2 * id)
      grown.set(this.#seen)
      this.#seen = grown
    }
    if (this.#seen[id] === 1) {
      this.#repeats++
      return
    }
    this.#seen[id] = 1
    if (this.count++ === 0) this.firstMs = performance.now()
    while (this.#waiters.length > 0 && this.#waiters[0]!.count <= this.count) this.#waiters.shift()!.resolve()
  }

  /** Resolves when this many different jobs were processed. Successive calls must not ask for fewer. */
  async reach(count: number): Promise<void> {
    if (this.count >= count) return
    const { promise, resolve } = deferred<void>()
    this.#waiters.push({ count, resolve })
    await promise
  }

  /** @throws Error unless exactly the first `count` jobs were processed, each of them once */
  verify(count: number): void {
    const processed = this.#seen.subarray(0, count).reduce((sum, seen) => sum + seen, 0)
    if (processed < count || this.count > count || this.#repeats > 0)
      throw new Error(
        `of ${count} jobs, ${count - processed} were not processed; ${this.#repeats} deliveries were repeated, and ${this.count - processed} were of other jobs`,
      )
  }
}
