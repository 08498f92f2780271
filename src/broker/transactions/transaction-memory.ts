// Limits the memory that the transaction coordinator uses for transactional ids. It only rejects growth: stored ids always load, and an
// open transaction can always end.
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import type { TransactionView } from '../../core/transactions/transactional-id.ts'
import { VltavaError } from '../../model/errors.ts'
import { TRANSACTIONAL_IDS_PER_PARTITION_MAX } from '../../model/limits.ts'
import { budgetBytes, MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'

/** Existing producers may add partitions up to this multiple of the budget, so that abandoned ids cannot stop them. */
const EXISTING_IDS_BUDGET_FACTOR = 2

export class TransactionMemory implements MemoryUse {
  readonly limitBytes: number
  usedBytes = 0
  readonly #warnings: RateLimitedLog

  constructor(environment: Pick<BrokerEnvironment, 'clock' | 'log' | 'process'>) {
    this.limitBytes = budgetBytes('transactions', environment.process.memoryMaxBytes)
    this.#warnings = new RateLimitedLog(environment)
  }

  /**
   * Checks that a change of a transactional id fits into the budget. `before` is undefined for a new id.
   * @throws VltavaError POLICY_VIOLATION
   */
  admit(before: TransactionView | undefined, after: TransactionView, idsInShard: number): void {
    const remedy = 'Reuse transactional ids, or lower transactional.id.expiration.ms'
    if (before !== undefined) {
      if (
        after.partitions.length > before.partitions.length &&
        this.usedBytes >= EXISTING_IDS_BUDGET_FACTOR * this.limitBytes
      )
        throw this.#exhaustedError(
          'The coordinator has too many open transactions for its memory. Commit sooner, or give the brokers more memory.',
        )
    } else if (this.usedBytes >= this.limitBytes) {
      throw this.#exhaustedError(
        `The coordinator's transactional ids use up its memory budget of ${this.limitBytes} bytes. ${remedy}, or give the brokers more memory.`,
      )
    } else if (idsInShard >= TRANSACTIONAL_IDS_PER_PARTITION_MAX) {
      throw this.#exhaustedError(
        `A partition of ${TRANSACTIONS_TOPIC} has ${idsInShard} transactional ids, the most allowed. ${remedy}.`,
      )
    }
  }

  replace(before: TransactionView | undefined, after: TransactionView | undefined): void {
    this.usedBytes += sizeBytes(after) - sizeBytes(before)
  }

  /** Logs the reason too, because Kafka's responses have no error message field. */
  #exhaustedError(reason: string): VltavaError {
    this.#warnings.warn('memory-budget-exhausted', { budget: 'transactions', reason }, 'transactions')
    return new VltavaError('POLICY_VIOLATION', reason)
  }
}

function sizeBytes(transaction: TransactionView | undefined): number {
  if (transaction === undefined) return 0
  const { transactionalId, transactionPartition } = MEMORY_BYTES_PER_ITEM
  return (
    transactionalId +
    2 * transaction.transactionalId.length +
    transactionPartition * transaction.partitions.length
  )
}
