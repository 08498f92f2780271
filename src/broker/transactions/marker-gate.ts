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
  readonly waiting: object[]
}

export class MarkerGate {
  readonly #clock: Clock
  #hold: Hold | null = null
  /** The decisions that may have some of their markers. */
  readonly #inFlight = new Set<object>()
  /** Those that have outlasted a lease. Until they end, another hold would stop all other transactions in vain. */
  readonly #stuck = new Set<object>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** null unless markers are held. */
  get whenReleased(): Promise<void> | null {
    return this.#hold?.released.promise ?? null
  }

  /** Call as soon as a decision is made or loaded. Await the result before its first marker, and before `leave`. */
  enter(decision: object): Promise<void> | null {
    if (this.#hold === null) this.#inFlight.add(decision)
    else this.#hold.waiting.push(decision)
    return this.whenReleased
  }

  leave(decision: object): void {
    this.#inFlight.delete(decision)
    this.#stuck.delete(decision)
    if (this.#inFlight.size === 0) this.#hold?.drained.resolve(true)
  }

  /** Resolves once the earlier decisions have all their markers. Holds never overlap, so one lease bounds a transaction's delay. */
  async hold(holdId: string, leaseMs: number): Promise<void> {
    if (this.#hold !== null) throw new VltavaError('SERVER_BUSY', 'Markers are already held for another cut.')
    if (this.#stuck.size > 0) throw markersPendingError()
    const lease = this.#clock.setTimer(leaseMs, () => {
      for (const decision of this.#inFlight) this.#stuck.add(decision)
      this.release(holdId)
    })
    const drained = deferred<boolean>()
    this.#hold = { holdId, lease, drained, released: deferred(), waiting: [] }
    if (this.#inFlight.size > 0 && !(await drained.promise)) throw markersPendingError()
  }

  /** Returns whether the hold lasted until now. */
  release(holdId: string): boolean {
    const hold = this.#hold
    if (hold?.holdId !== holdId) return false
    this.#hold = null
    for (const decision of hold.waiting) this.#inFlight.add(decision)
    hold.lease.cancel()
    hold.drained.resolve(false)
    hold.released.resolve()
    return true
  }

  stop(): void {
    if (this.#hold !== null) this.release(this.#hold.holdId)
  }
}

function markersPendingError(): VltavaError {
  return new VltavaError(
    'CONCURRENT_TRANSACTIONS',
    'A transaction is still waiting for its markers. `vltava transaction list` shows it.',
  )
}
