import { deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ParkedFetch, ParkedFetches } from '../partition/delayed-requests.ts'
import type { FetchConnection } from './response-memory-budget.ts'

export interface DelayedFetchOptions {
  readonly clock: Clock
  readonly connection: Pick<FetchConnection, 'onClose'>
  readonly maxWaitMs: number
  readonly waitLists: readonly ParkedFetches[]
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
  #removeCloseListener: () => void = () => {}

  /** `tryComplete` is called now, whenever a partition changes, and at the timeout. If it throws, the request fails. */
  constructor(options: DelayedFetchOptions, tryComplete: (delayed: DelayedFetch<Result>) => void) {
    this.#waitLists = options.waitLists
    this.#tryComplete = tryComplete
    this.#timer = options.clock.setTimer(options.maxWaitMs, () => {
      this.isExpired = true
      this.wake()
    })
    for (const waitList of this.#waitLists) waitList.add(this)
    this.#removeCloseListener = options.connection.onClose(() => {
      this.fail(new VltavaError('CONNECTION_LOST', 'The reader has gone.'))
    })
    if (this.isDone) this.#removeCloseListener()
    // Try once now: a partition may have changed while the caller was reading files.
    this.wake()
  }

  wake(): void {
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
    for (const waitList of this.#waitLists) waitList.remove(this)
  }
}
