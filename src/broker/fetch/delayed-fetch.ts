import { CoalescedTask } from '../../base/async/coalesced-task.ts'
import { deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ParkedFetch, ParkedFetches } from '../partition/delayed-requests.ts'
import type { FetchConnection } from './response-memory-budget.ts'

export interface DelayedFetchOptions {
  readonly clock: Clock
  readonly connection: Pick<FetchConnection, 'onClose'>
  readonly maxWaitMs: number
  /** The lists that the fetch joins while it waits. A partition wakes the fetches in its list when it changes. */
  readonly waitLists: readonly ParkedFetches[]
  /** Skips the first attempt. Set it if the caller has just found that the request cannot complete, and has not awaited anything since. */
  readonly isJustChecked?: boolean
}

/** A parked request, like Kafka's delayed operations. It fails with CONNECTION_LOST if its connection closes. */
export class DelayedFetch<Result> implements ParkedFetch {
  readonly #result = deferred<Result>()
  readonly result = this.#result.promise
  /** Whether `maxWaitMs` is over, so that `tryComplete` must complete the request. */
  isExpired = false
  isDone = false
  readonly #waitLists: readonly ParkedFetches[]
  readonly #tryComplete: (delayed: DelayedFetch<Result>) => void
  readonly #timer: Timer
  readonly #retry = new CoalescedTask(() => this.tryNow())
  #removeCloseListener: () => void = () => {}

  /** `tryComplete` is called now, after partitions change, and at the timeout. If it throws, the request fails. */
  constructor(options: DelayedFetchOptions, tryComplete: (delayed: DelayedFetch<Result>) => void) {
    this.#waitLists = options.waitLists
    this.#tryComplete = tryComplete
    this.#timer = options.clock.setTimer(options.maxWaitMs, () => {
      this.isExpired = true
      this.tryNow()
    })
    for (let i = 0; i < this.#waitLists.length; i++) this.#waitLists[i]!.add(this)
    this.#removeCloseListener = options.connection.onClose(() => {
      this.fail(new VltavaError('CONNECTION_LOST', 'The reader has gone.'))
    })
    if (this.isDone) this.#removeCloseListener()
    // Try once now: a partition may have changed while the caller was reading files.
    if (options.isJustChecked !== true) this.tryNow()
  }

  /**
   * Schedules a retry instead of running it now. One produce request, write or fetch changes many partitions in one loop, and a retry after
   * that loop puts them all in one response.
   */
  wake(): void {
    this.#retry.schedule()
  }

  tryNow(): void {
    if (this.isDone) return
    try {
      this.#tryComplete(this)
    } catch (error) {
      this.fail(error)
    }
  }

  /** Unparks the request first, so that the side effects of `buildResult` cannot wake it. */
  complete(buildResult: () => Result): void {
    this.#unpark()
    this.#result.resolve(buildResult())
  }

  fail(error: unknown): void {
    if (!this.isDone) this.#unpark()
    this.#result.reject(error)
  }

  #unpark(): void {
    this.isDone = true
    this.#timer.cancel()
    this.#removeCloseListener()
    for (let i = 0; i < this.#waitLists.length; i++) this.#waitLists[i]!.remove(this)
  }
}
