// A cut, for a backup or a standby, must not split a transaction. So during the cut every coordinator starts a hold: the markers of new
// decisions (commits and aborts) wait, and those of earlier decisions are finished. While every coordinator holds, each transaction has all
// of its markers or none. A hold ends by itself after a time limit, its lease.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'

interface Hold {
  readonly holdId: string
  readonly lease: Timer
  /** Resolves to true once the earlier decisions have all their markers; to false if the hold ends first. */
  readonly drained: Deferred<boolean>
  readonly released: Deferred<void>
  /** The decisions that have entered during the hold. This broker writes their markers only when the hold has ended. */
  readonly waiting: object[]
  readonly omitted: ReadonlySet<PartitionKey>
}

export class MarkerGate {
  readonly #clock: Clock
  #hold: Hold | null = null
  /** The decisions that may have some of their markers. */
  readonly #inFlight = new Set<object>()
  /** The decisions that were still in flight when a hold expired. Until they end, another hold would stop all transactions in vain. */
  readonly #stuck = new Set<object>()
  /** For each decision, the partitions that still lack its marker. A decision that `awaits` has not reported yet counts as lacking all. */
  readonly #unmarked = new Map<object, ReadonlySet<TopicPartition>>()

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

  /** Reports the partitions that still lack the marker of a decision that is safely stored. */
  awaits(decision: object, unmarked: ReadonlySet<TopicPartition>): void {
    this.#unmarked.set(decision, unmarked)
    this.#checkDrained()
  }

  /** Call when no more markers of the decision will be written. */
  leave(decision: object): void {
    this.#inFlight.delete(decision)
    this.#stuck.delete(decision)
    this.#unmarked.delete(decision)
    this.#checkDrained()
  }

  /**
   * Resolves once the earlier decisions have all their markers. Holds never overlap, so one lease bounds a transaction's delay.
   * @param omitted the partitions that the backup leaves out, and whose markers it does not wait for
   */
  async hold(holdId: string, leaseMs: number, omitted: ReadonlySet<PartitionKey> = new Set()): Promise<void> {
    if (this.#hold !== null) throw new VltavaError('SERVER_BUSY', 'Markers are already held for another cut.')
    if (this.#lacksMarkers(this.#stuck, omitted)) throw markersPendingError()
    const lease = this.#clock.setTimer(leaseMs, () => {
      for (const decision of this.#inFlight) this.#stuck.add(decision)
      this.release(holdId)
    })
    const drained = deferred<boolean>()
    this.#hold = { holdId, lease, drained, released: deferred(), waiting: [], omitted }
    if (this.#lacksMarkers(this.#inFlight, omitted) && !(await drained.promise)) throw markersPendingError()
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

  #checkDrained(): void {
    const hold = this.#hold
    if (hold !== null && !this.#lacksMarkers(this.#inFlight, hold.omitted)) hold.drained.resolve(true)
  }

  #lacksMarkers(decisions: ReadonlySet<object>, omitted: ReadonlySet<PartitionKey>): boolean {
    for (const decision of decisions) {
      const unmarked = this.#unmarked.get(decision)
      if (unmarked === undefined) return true
      for (const { topicId, partition } of unmarked)
        if (!omitted.has(partitionKey(topicId, partition))) return true
    }
    return false
  }
}

function markersPendingError(): VltavaError {
  return new VltavaError(
    'CONCURRENT_TRANSACTIONS',
    'A transaction is still waiting for its markers. `vltava transaction list` shows it.',
  )
}
