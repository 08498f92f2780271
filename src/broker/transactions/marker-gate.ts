// Lets a backup hold the markers of new decisions. While every coordinator holds, each transaction has all of its markers or none.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'

interface Hold {
  readonly holdId: string
  readonly lease: Timer
  /** Resolves to false if the hold ends first. */
  readonly drained: Deferred<boolean>
  readonly released: Deferred<void>
  waitingCount: number
}

export class MarkerGate {
  readonly #clock: Clock
  #hold: Hold | null = null
  /** The decisions that may have some of their markers. */
  #inFlightCount = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** null unless markers are held. */
  get whenReleased(): Promise<void> | null {
    return this.#hold?.released.promise ?? null
  }

  /** Call as soon as a decision is made or loaded. Await the result before its first marker, and before `leave`. */
  enter(): Promise<void> | null {
    if (this.#hold === null) this.#inFlightCount++
    else this.#hold.waitingCount++
    return this.whenReleased
  }

  leave(): void {
    if (--this.#inFlightCount === 0) this.#hold?.drained.resolve(true)
  }

  /** Resolves once the earlier decisions have all their markers. Holds never overlap, so one lease bounds a transaction's delay. */
  async hold(holdId: string, leaseMs: number): Promise<void> {
    if (this.#hold !== null) throw new VltavaError('SERVER_BUSY', 'Markers are already held for another cut.')
    const lease = this.#clock.setTimer(leaseMs, () => this.release(holdId))
    const drained = deferred<boolean>()
    this.#hold = { holdId, lease, drained, released: deferred(), waitingCount: 0 }
    if (this.#inFlightCount === 0 || (await drained.promise)) return
    throw new VltavaError(
      'CONCURRENT_TRANSACTIONS',
      `A transaction did not get its markers within ${leaseMs} ms. \`vltava transaction list\` shows it.`,
    )
  }

  /** Returns whether the hold lasted until now. */
  release(holdId: string): boolean {
    const hold = this.#hold
    if (hold?.holdId !== holdId) return false
    this.#hold = null
    this.#inFlightCount += hold.waitingCount
    hold.lease.cancel()
    hold.drained.resolve(false)
    hold.released.resolve()
    return true
  }

  stop(): void {
    if (this.#hold !== null) this.release(this.#hold.holdId)
  }
}
