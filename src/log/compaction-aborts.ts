// The aborted transactions of one range of offsets. A compaction loads one range after another, which bounds its memory.
import type { Offset } from '../model/ids.ts'

interface AbortedRange {
  readonly producerId: number
  readonly firstOffset: Offset
  /** The offset of the marker. */
  readonly lastOffset: Offset
}

export class AbortedBatches {
  /** The exclusive end of the range. */
  readonly endOffset: Offset
  /** For each producer, the transactions that the scan has not passed yet, the earliest last. */
  readonly #byProducer = new Map<number, AbortedRange[]>()

  constructor(transactions: readonly AbortedRange[], endOffset: Offset) {
    this.endOffset = endOffset
    for (const transaction of [...transactions].sort((a, b) => b.lastOffset - a.lastOffset)) {
      const known = this.#byProducer.get(transaction.producerId)
      if (known === undefined) this.#byProducer.set(transaction.producerId, [transaction])
      else known.push(transaction)
    }
  }

  /** Whether a transactional batch is aborted. Call in offset order. */
  has(producerId: number, baseOffset: Offset): boolean {
    const transactions = this.#byProducer.get(producerId) ?? []
    while (transactions.length > 0 && transactions.at(-1)!.lastOffset < baseOffset) transactions.pop()
    return transactions.length > 0 && transactions.at(-1)!.firstOffset <= baseOffset
  }
}
