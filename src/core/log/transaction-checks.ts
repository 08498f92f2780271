// What a leader checks before it appends a marker (the control batch that ends a transaction), or a batch of a producer that uses
// transactions. Followers check nothing.
import { VltavaError } from '../../model/errors.ts'
import { OPEN_TRANSACTIONS_PER_PARTITION_MAX } from '../../model/limits.ts'
import type { TransactionMarker, TransactionVersion } from '../../model/transactions/transaction.ts'
import type { ProducerEntry } from './producer-table.ts'
import type { OpenTransaction, TransactionState } from './transaction-state.ts'

/**
 * A log may have this number of open transactions even if the memory budget is used up, so that one topic cannot stop the transactions of
 * all others.
 */
export const OPEN_TRANSACTIONS_GUARANTEED = 100

/**
 * Refuses a marker of an earlier transaction, or of a replaced coordinator. `entry` is what the log knows of the producer, and `open` is
 * the producer's open transaction.
 * @throws VltavaError INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED
 */
export function checkMarker(
  { producerId, producerEpoch, coordinatorEpoch }: TransactionMarker,
  { entry, open }: { readonly entry: ProducerEntry | undefined; readonly open: OpenTransaction | undefined },
  version: TransactionVersion,
): void {
  // `epochMin` is the lowest producer epoch that the marker may have. Without an open transaction, that is the producer's last known epoch.
  // Otherwise it follows from the transaction's own epoch, because the producer's entry may have the epoch of a marker that was truncated
  // (TX-22). In transaction version 2 (KIP-890), a marker has a higher epoch than its transaction, so one with the same epoch is a late
  // copy of the previous transaction's marker (TX-05).
  const epochMin = open === undefined ? (entry?.epoch ?? 0) : open.producerEpoch + (version === 2 ? 1 : 0)
  if (producerEpoch < epochMin) {
    throw new VltavaError(
      'INVALID_PRODUCER_EPOCH',
      `The marker of producer ${producerId} has epoch ${producerEpoch}, but the log needs ${epochMin} or more. It belongs to an earlier transaction; do not send it again.`,
    )
  }
  const knownEpoch = entry?.coordinatorEpoch ?? -1
  // An operator's marker has no coordinator epoch.
  if (coordinatorEpoch !== -1 && coordinatorEpoch < knownEpoch) {
    throw new VltavaError(
      'TRANSACTION_COORDINATOR_FENCED',
      `The marker of producer ${producerId} has coordinator epoch ${coordinatorEpoch}, but the log has ${knownEpoch} already. The newer coordinator ends the transaction.`,
    )
  }
}

/**
 * Refuses a plain batch of a producer whose transaction is open, and a batch that would open a transaction beyond the limits.
 * @throws VltavaError INVALID_TXN_STATE, POLICY_VIOLATION
 */
export function checkDataBatch(
  transactions: TransactionState,
  batch: { readonly producerId: number; readonly isTransactional: boolean },
  isOverBudget: boolean,
): void {
  const open = transactions.openOf(batch.producerId)
  if (open !== undefined && !batch.isTransactional) {
    throw new VltavaError(
      'INVALID_TXN_STATE',
      `The batch of producer ${batch.producerId} is not transactional, but its transaction from offset ${open.firstOffset} is open. Commit or abort that first.`,
    )
  }
  if (open !== undefined || !batch.isTransactional) return
  if (transactions.hasOpenAtLeast(OPEN_TRANSACTIONS_PER_PARTITION_MAX)) {
    throw new VltavaError(
      'POLICY_VIOLATION',
      `The partition has ${OPEN_TRANSACTIONS_PER_PARTITION_MAX} open transactions, which is the limit. Try again when some have ended, or use fewer producers.`,
    )
  }
  if (isOverBudget && transactions.hasOpenAtLeast(OPEN_TRANSACTIONS_GUARANTEED)) {
    throw new VltavaError(
      'POLICY_VIOLATION',
      'The broker has no memory for another open transaction in this partition. Try again when some have ended, or raise log.producer.state.bytes.',
    )
  }
}
