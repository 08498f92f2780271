// Cancels the running handler of a replayed dead letter if the original record, its "source", is erased meanwhile (ADR 117).
// A replay is a copy in the queue's retry topic. That topic's leader does not learn of the erasure, so it cannot notify the worker, and the
// worker polls instead. The cancelled job returns to the queue without losing an attempt. The check before its next attempt
// (replay-check.ts) then finishes it without calling the handler.
import type { Timer } from '../../../base/clock.ts'
import { retryDelayMs } from '../../cluster/retry.ts'
import type { Delivery } from '../../queues/delivery.ts'
import { RENEWALS_PER_LOCK } from '../../queues/share-session.ts'
import { type ErasureScope, isErased } from './replay-check.ts'
import type { WorkerHandler } from './worker-handler.ts'

export class ReplayWatch {
  readonly #scope: ErasureScope
  readonly #delivery: Delivery
  #timer: Timer | null = null
  #isStopped = false

  /** Checks as often as the lock is renewed, until `stop` is called or the delivery's signal aborts. */
  constructor(scope: ErasureScope, delivery: Delivery) {
    this.#scope = scope
    this.#delivery = delivery
    delivery.signal.addEventListener('abort', this.stop)
    this.#schedule()
  }

  readonly stop = (): void => {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Returns a handler that checks once more before its failure is reported, or its result is stored. */
  wrap(
    handler: WorkerHandler<unknown, unknown>,
    { storesResult }: { readonly storesResult: boolean },
  ): WorkerHandler<unknown, unknown> {
    return async (record) => {
      let result: unknown
      try {
        result = await handler(record)
      } catch (thrown) {
        await this.#checkUntilKnown()
        throw thrown
      }
      if (storesResult) await this.#checkUntilKnown()
      return result
    }
  }

  #schedule(): void {
    if (this.#isStopped) return
    const intervalMs = Math.ceil(this.#delivery.lock.durationMs / RENEWALS_PER_LOCK)
    this.#timer = this.#scope.context.environment.clock.setTimer(intervalMs, () => {
      this.#check().then(() => this.#schedule(), this.stop)
    })
  }

  /** Waits out an outage of the source for as long as the job is locked, because giving up would run the handler again. */
  async #checkUntilKnown(): Promise<void> {
    const { backoffSleeper, settings, environment } = this.#scope.context
    for (let failures = 1; !this.#isStopped && !(await this.#check()); failures++) {
      if (backoffSleeper.isStopped) return this.#delivery.cancel()
      await backoffSleeper.sleep(retryDelayMs(failures, settings, environment.random))
    }
  }

  /** Resolves to whether the source has responded. */
  async #check(): Promise<boolean> {
    const erased = await isErased(this.#scope, this.#delivery.record).catch(() => null)
    if (erased === true) this.#delivery.cancel()
    return erased !== null
  }
}
