import { TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { identifyTransactions } from '../../protocol/transactions/transaction-admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'

const LOOKUP_TIMEOUT_MS = 3_000

/**
 * Returns the transactional id of each open transaction, or null where it is unknown. The ids only add to a diagnosis, so a
 * failed lookup is no error, and only the first 1,000 are looked up.
 * @throws VltavaError ABORTED
 */
export async function findTransactionalIds(
  { calls }: ClientContext,
  transactions: RequestOf<typeof identifyTransactions>['transactions'],
  deadlineMs: number = Number.POSITIVE_INFINITY,
): Promise<readonly (string | null)[]> {
  if (transactions.length === 0) return []
  const request = {
    transactions: transactions.slice(0, TRANSACTIONS_PER_RESPONSE_MAX),
    statePartitions: null,
  }
  const response = await calls
    .sendToAny(
      (connection, timeoutMs) => connection.request(identifyTransactions, request, { timeoutMs }),
      Math.min(deadlineMs, calls.deadlineMs(LOOKUP_TIMEOUT_MS)),
    )
    .catch(() => null)
  calls.abort.throwIfAborted()
  return transactions.map((_, i) => response?.body.transactionalIds[i] ?? null)
}
