import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'

interface BufferSpaceWaiter {
  /** Tries to claim buffer space; returns false while there is not enough. */
  readonly attempt: () => boolean
  readonly fail: (error: VltavaError) => void
  readonly timer: Timer
}

export interface BufferWaitersOptions extends Pick<ResolvedProducerOptions, 'maxBlockMs' | 'bufferBytes'> {
  readonly clock: Clock
}

export class BufferWaiters {
  readonly #options: BufferWaitersOptions
  readonly #waiters = new Set<BufferSpaceWaiter>()

  constructor(options: BufferWaitersOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0
  }

  /**
   * Queues the call until `attempt` returns true, or `fail` is called on timeout or close.
   * @returns a function that removes the call from the queue
   */
  add(attempt: () => boolean, fail: (error: VltavaError) => void): () => void {
    const { clock, maxBlockMs, bufferBytes } = this.#options
    const timer = clock.setTimer(maxBlockMs, () => {
      this.#waiters.delete(waiter)
      const detail = `The buffer of ${bufferBytes} bytes (bufferBytes) was full for ${maxBlockMs} ms (maxBlockMs).`
      fail(new VltavaError('BUFFER_FULL', detail))
    })
    const waiter = { attempt, fail, timer }
    this.#waiters.add(waiter)
    return () => {
      timer.cancel()
      this.#waiters.delete(waiter)
    }
  }

  /** Retries the waiters in order, stopping at the first that does not fit. */
  wake(): void {
    for (const waiter of this.#waiters) {
      if (!waiter.attempt()) return
      waiter.timer.cancel()
      this.#waiters.delete(waiter)
    }
  }

  close(error: VltavaError): void {
    for (const waiter of [...this.#waiters]) {
      this.#waiters.delete(waiter)
      waiter.timer.cancel()
      waiter.fail(error)
    }
  }
}
