// Holds the promises of the active controller's linearizable reads. A controller may have been replaced without knowing it, so such a read
// waits until a majority has confirmed that this node still leads (RAFT-31). Raft knows each read by a number, and reports the confirmed
// ones to `resolve`.
import type { Clock, Timer } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'

interface PendingRead {
  readonly timer: Timer
  resolve(): void
  reject(error: VltavaError): void
}

export class PendingReads {
  readonly #clock: Clock
  readonly #unconfirmedReads = new Map<number, PendingRead>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when the read is confirmed. Every error is safe to retry, since a read changes nothing. */
  wait(read: number, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(timeoutMs, () => {
        this.#unconfirmedReads.delete(read)
        const detail = `No majority of the voters confirmed this controller within ${timeoutMs} ms.`
        reject(new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true }))
      })
      this.#unconfirmedReads.set(read, { timer, resolve, reject })
    })
  }

  resolve(reads: readonly number[]): void {
    for (const read of reads) this.#removeRead(read)?.resolve()
  }

  failAll(): void {
    for (const read of [...this.#unconfirmedReads.keys()]) {
      this.#removeRead(read)?.reject(
        new VltavaError('NOT_CONTROLLER', 'This node is no longer the active controller.'),
      )
    }
  }

  #removeRead(read: number): PendingRead | undefined {
    const waiting = this.#unconfirmedReads.get(read)
    this.#unconfirmedReads.delete(read)
    waiting?.timer.cancel()
    return waiting
  }
}
