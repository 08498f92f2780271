// A typed topic writes in two ways: plain sends go through a producer, and appends through the key client. Its WriteLine (write-line.ts)
// keeps the two in order. It *holds* a write while an earlier write of the same key is still in progress the other way, and then *submits*
// it.
//
// This class decides which later writes must wait behind a held one. A write follows the held writes of its keys. A plain send also follows
// the held plain sends of its partitions, because a producer keeps that order. The exception is a held send whose key waits for a
// transaction. Later sends may pass it, because the transaction may itself be waiting for one of them.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import { WakeTimer } from '../../../base/async/wake-timer.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import type { ClientContext } from '../../cluster/client-context.ts'

/** How often held sends are checked for waiting on a transaction. Most transactions end sooner, and then no send overtakes another. */
const TRANSACTION_CHECK_INTERVAL_MS = 250

/** Stands for an unknown partition: that of a record without a key, and of every record until the topic's metadata is known. */
export const ANY_PARTITION = -1

export interface HeldWrite {
  readonly isPlainSend: boolean
  /** The keys of the write's records, as strings that can index a map. */
  readonly orderKeys: readonly string[]
  /** For each of `orderKeys`, the write that was the last one of that key. */
  readonly predecessors: (HeldWrite | undefined)[]
  /** Resolves when this write and the earlier writes of its keys are submitted or have failed. */
  readonly released: Deferred<void>
  /** Resolves when later sends to the same partition may go ahead: once this write is released, or is found to wait for a transaction. */
  readonly passable: Deferred<void>
  isSubmitted: boolean
}

export class HeldWrites {
  readonly #clock: ClientContext['environment']['clock']
  readonly #waitsForTransaction: (orderKey: string) => boolean
  readonly #timer: WakeTimer
  /** In the order of the calls. */
  readonly #all = new Set<HeldWrite>()
  readonly #lastByKey = new Map<string, HeldWrite>()
  /** Each promise resolves when all sends to its partition so far are passable. The entry of ANY_PARTITION is older than all others. */
  readonly #lastByPartition = new Map<PartitionIndex, Promise<unknown>>()

  constructor({ environment: { clock } }: ClientContext, waitsForTransaction: (orderKey: string) => boolean) {
    this.#clock = clock
    this.#waitsForTransaction = waitsForTransaction
    this.#timer = new WakeTimer(clock, () => this.#checkTransactions())
  }

  get isEmpty(): boolean {
    return this.#all.size === 0
  }

  whenReleased(): Promise<unknown> {
    return Promise.all(Array.from(this.#all, ({ released }) => released.promise))
  }

  /**
   * Registers a write that is being held.
   * @param partitions those of a plain send; empty for an append
   * @returns the write, and `earlier`, which resolves when it may go on; `earlier` is null if it need not wait
   */
  add(
    orderKeys: readonly string[],
    partitions: ReadonlySet<PartitionIndex>,
  ): { readonly held: HeldWrite; readonly earlier: Promise<unknown> | null } {
    const held: HeldWrite = {
      isPlainSend: partitions.size > 0,
      orderKeys,
      predecessors: orderKeys.map((key) => this.#lastByKey.get(key)),
      released: deferred(),
      passable: deferred(),
      isSubmitted: false,
    }
    this.#all.add(held)
    for (const key of orderKeys) this.#lastByKey.set(key, held)
    const earlier = new Set([
      ...held.predecessors.flatMap((one) => one?.released.promise ?? []),
      ...this.#joinPartitions(held, partitions),
    ])
    return { held, earlier: earlier.size === 0 ? null : Promise.all(earlier) }
  }

  release(held: HeldWrite): void {
    this.#all.delete(held)
    for (const key of held.orderKeys) if (this.#lastByKey.get(key) === held) this.#lastByKey.delete(key)
    held.predecessors.length = 0
    held.released.resolve()
    held.passable.resolve()
    if (!this.isEmpty) return
    this.#lastByPartition.clear()
    this.#timer.cancel()
  }

  /** Call it when a write begins to wait for the appends of its keys. */
  watchTransactions(): void {
    this.#timer.arm(this.#clock.monotonicMs() + TRANSACTION_CHECK_INTERVAL_MS)
  }

  /** Makes the send the last one of its partitions, and returns the earlier sends that it must wait for. */
  #joinPartitions({ passable }: HeldWrite, partitions: ReadonlySet<PartitionIndex>): Promise<unknown>[] {
    if (partitions.size === 0) return []
    const last = this.#lastByPartition
    const isAnywhere = partitions.has(ANY_PARTITION)
    const own = isAnywhere ? [ANY_PARTITION] : [...partitions]
    const earlier = isAnywhere
      ? [...last.values()]
      : own.flatMap((partition) => last.get(partition) ?? last.get(ANY_PARTITION) ?? [])
    if (isAnywhere) last.clear()
    const all = Promise.all([...earlier, passable.promise])
    for (const partition of own) last.set(partition, all)
    const forget = (): void => {
      for (const partition of own) if (last.get(partition) === all) last.delete(partition)
    }
    all.then(forget, forget)
    return earlier
  }

  /** Lets later sends pass each held send that waits for a transaction, and each held write that follows such a send in one of its keys. */
  #checkTransactions(): void {
    const blockedKeys = new Set<string>()
    for (const { isPlainSend, isSubmitted, orderKeys, passable } of this.#all) {
      const isBlocked = (key: string): boolean =>
        blockedKeys.has(key) || (isPlainSend && this.#waitsForTransaction(key))
      if (isSubmitted || !orderKeys.some(isBlocked)) continue
      for (const key of orderKeys) blockedKeys.add(key)
      passable.resolve()
    }
    if (!this.isEmpty) this.watchTransactions()
  }
}
