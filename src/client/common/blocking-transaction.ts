import type { Offset } from '../../model/ids.ts'

/** The open transaction that a `read_committed` consumer waits for. */
export interface BlockingTransaction {
  /** Its transactional id; null if ACLs hide it, its coordinator did not respond, or the transaction is hanging. */
  readonly transactionalId: string | null
  /** The producer id in its batches. */
  readonly producerId: number
  /** The offset of its first record. No record from there on is delivered until it ends. */
  readonly firstOffset: Offset
  /** How long it has been open. */
  readonly ageMs: number
}

/** For example: `transaction "billing-1", open for 42 s at offset 17`. */
export function describeBlockingTransaction(transaction: BlockingTransaction): string {
  const { transactionalId, producerId, firstOffset, ageMs } = transaction
  const name =
    transactionalId === null
      ? `a transaction of producer ${producerId}`
      : `transaction ${JSON.stringify(transactionalId)}`
  return `${name}, open for ${Math.round(ageMs / 1_000)} s at offset ${firstOffset}`
}
