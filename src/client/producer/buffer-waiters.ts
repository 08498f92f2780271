// The calls that wait because the producer's buffer is full. They get space in the order of their arrival, or fail after `maxBlockMs`.
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'

interface BufferSpaceWaiter {
  /** Tries to claim buffer space; returns false while there is not enough. */
  readonly attempt: () => boolean
  readonly fail: (error: VltavaError) => void
  readonly timer: Timer
  readonly topic: string | undefined
}

export interface BufferWaitersOptions extends Pick<ResolvedProducerOptions, 'maxBlockMs' | 'bufferBytes'> {
  readonly clock: Clock
}

export class BufferWaiters {
  readonly #options: BufferWaitersOptions
  readonly #waiters = new Set<BufferSpaceWaiter>()
  readonly #countsByTopic = new Map<string | undefined, number>()

  constructor(options: BufferWaitersOptions) {
    this.#options = options
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0
  }

  hasRecordsOf(topic: string): boolean {
    return this.#countsByTopic.has(topic)
  }

  /**
   * Queues the call until `attempt` returns true, or `fail` is called on timeout or close.
   * @param topic of the record that waits, if the call has one
   * @returns a function that removes the call from the queue
   */
  add(attempt: () => boolean, fail: (error: VltavaError) => void, topic?: string): () => void {
    const { clock, maxBlockMs, bufferBytes } = this.#options
    const timer = clock.setTimer(maxBlockMs, () => {
      this.#remove(waiter)
      const detail = `The buffer of ${bufferBytes} bytes (bufferBytes) was full for ${maxBlockMs} ms (maxBlockMs).`
      fail(new VltavaError('BUFFER_FULL', detail))
    })
    const waiter = { attempt, fail, timer, topic }
    this.#waiters.add(waiter)
    this.#countsByTopic.set(topic, (this.#countsByTopic.get(topic) ?? 0) + 1)
    return () => this.#remove(waiter)
  }

  /** Retries the waiters in order, stopping at the first that does not fit. */
  wake(): void {
    for (const waiter of this.#waiters) {
      if (!waiter.attempt()) return
      this.#remove(waiter)
    }
  }

  close(error: VltavaError): void {
    for (const waiter of [...this.#waiters]) {
      this.#remove(waiter)
      waiter.fail(error)
    }
  }

  #remove(waiter: BufferSpaceWaiter): void {
    if (!this.#waiters.delete(waiter)) return
    waiter.timer.cancel()
    const count = this.#countsByTopic.get(waiter.topic)! - 1
    if (count === 0) this.#countsByTopic.delete(waiter.topic)
    else this.#countsByTopic.set(waiter.topic, count)
  }
}
