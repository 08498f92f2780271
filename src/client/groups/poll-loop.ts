// Implements one `for await` loop over a GroupConsumer. A record counts as processed when the loop requests the next (TXN-12).
import type { IteratorSource } from '../consumer/record-delivery.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import type { PendingDelivery } from './owned-partition.ts'

export interface PollLoopOptions<T> {
  readonly take: () => PendingDelivery<T> | null
  /** Tries to finish the delivery and to reuse it for the next record, which is cheaper than `take`. */
  readonly advance: (delivery: PendingDelivery<T>, nowMs: number) => boolean
  /** Whether the consumer has finished closing. If the consumer failed, throws its error, which ends the `for await` loop. */
  readonly hasEnded: () => boolean
  readonly onEnded: () => void
}

export class PollLoop<T> implements IteratorSource<T> {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #options: PollLoopOptions<T>
  #currentDelivery: PendingDelivery<T> | null = null
  /** An error caught in `nextIfReady`, which must not throw; `next` rethrows it. */
  #failure: { readonly error: unknown } | null = null

  constructor(context: GroupContext, assignment: Assignment, options: PollLoopOptions<T>) {
    this.#context = context
    this.#assignment = assignment
    this.#options = options
    // A loop processes one delivery at a time, and takes no records ahead of it.
    assignment.beginReading(false, null)
  }

  /** The record or batch that the loop body is processing; null while the loop waits. */
  get current(): PendingDelivery<T> | null {
    return this.#currentDelivery
  }

  nextIfReady(): T | null {
    // Read the clock for every record: any one of them may be the first that blocks the event loop for long.
    const nowMs = this.#context.clock.monotonicMs()
    const current = this.#currentDelivery
    try {
      const mayDeliver =
        this.#failure === null && !this.#options.hasEnded() && this.#assignment.mayDeliverBeforeYield(nowMs)
      if (mayDeliver && current !== null && this.#options.advance(current, nowMs)) return current.value
      this.#endCurrentDelivery(true)
      if (mayDeliver) this.#currentDelivery = this.#options.take()
    } catch (error) {
      this.#endCurrentDelivery(true)
      this.#failure = { error }
    }
    if (this.#currentDelivery === null) return null
    this.#assignment.startDelivery(this.#currentDelivery, nowMs)
    return this.#currentDelivery.value
  }

  async next(): Promise<T | null> {
    for (;;) {
      const value = this.nextIfReady()
      if (this.#failure !== null) throw this.#failure.error
      if (value !== null || this.#options.hasEnded()) return value
      await this.#context.changeNotifier.next()
    }
  }

  onEnd(): void {
    this.#endCurrentDelivery(false)
    this.#assignment.endReading()
    this.#options.onEnded()
  }

  #endCurrentDelivery(isProcessed: boolean): void {
    if (this.#currentDelivery !== null) this.#assignment.endDelivery(this.#currentDelivery, isProcessed)
    this.#currentDelivery = null
  }
}
