// Tells which batches of a read belong to aborted transactions, given the entries of the aborted-transaction index for that read.

import {
  baseOffsetOf,
  batchSizeOf,
  isControl,
  isTransactional,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import type { AbortedTransaction } from './aborted-index.ts'

/** Ask about batches in offset order. */
export class AbortedBatches {
  /** The newest first, so that passed transactions are popped. Those of one producer never overlap. */
  readonly #byProducer = new Map<number, AbortedTransaction[]>()

  constructor(aborted: readonly AbortedTransaction[] = []) {
    for (const transaction of aborted.toSorted((a, b) => b.lastOffset - a.lastOffset)) {
      const own = this.#byProducer.get(transaction.producerId)
      if (own === undefined) this.#byProducer.set(transaction.producerId, [transaction])
      else own.push(transaction)
    }
  }

  /** The aborted transaction that this batch has records or the marker of. */
  transactionOf(bytes: Uint8Array, at: number): AbortedTransaction | undefined {
    if (!isTransactional(bytes, at) || isEmptyBatch(bytes, at)) return undefined
    const own = this.#byProducer.get(producerIdOf(bytes, at))
    if (own === undefined) return undefined
    while (own.length > 0 && own.at(-1)!.lastOffset < baseOffsetOf(bytes, at)) own.pop()
    const next = own.at(-1)
    return next !== undefined && next.firstOffset < nextOffsetOf(bytes, at) ? next : undefined
  }

  /** Whether the batch has no record for the application. */
  isHidden(bytes: Uint8Array, at: number): boolean {
    return isControl(bytes, at) || isEmptyBatch(bytes, at) || this.transactionOf(bytes, at) !== undefined
  }
}

/** Markers count as transactional. */
export function hasTransactionalBatch(parts: readonly Uint8Array[]): boolean {
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) if (isTransactional(part, at)) return true
  return false
}

/**
 * The transactions with a record or their marker in these batches, in the order of their first appearance. kafkajs takes one
 * entry per record without sorting, so any other list makes it deliver aborted records or drop committed ones (TX-16).
 */
export function abortedInBatches(
  parts: readonly Uint8Array[],
  candidates: readonly AbortedTransaction[],
): readonly AbortedTransaction[] {
  if (candidates.length === 0) return candidates
  const aborted = new AbortedBatches(candidates)
  const found = new Set<AbortedTransaction>()
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      const transaction = aborted.transactionOf(part, at)
      if (transaction !== undefined) found.add(transaction)
    }
  return [...found]
}
