import type { RequestOf } from '../../formats/protocol/api.ts'
import { identifyTransactions } from '../../formats/protocol/transactions/transaction-admin.ts'
import type { TopicId } from '../../model/ids.ts'
import { TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import { ANY_BROKER, type Call } from '../cluster/call.ts'
import type { BlockedPartition } from './transaction-wait.ts'

const LOOKUP_TIMEOUT_MS = 3_000

/**
 * Returns the transactional id of each open transaction, or null where it is unknown. The ids only add to a diagnosis, so a
 * failed lookup is no error, and only the first 1,000 are looked up.
 * @throws VltavaError ABORTED
 */
export async function findTransactionalIds(
  call: Call,
  transactions: RequestOf<typeof identifyTransactions>['transactions'],
): Promise<readonly (string | null)[]> {
  if (transactions.length === 0) return []
  const request = {
    transactions: transactions.slice(0, TRANSACTIONS_PER_RESPONSE_MAX),
    statePartitions: null,
  }
  const response = await call
    .within(LOOKUP_TIMEOUT_MS)
    .send(identifyTransactions, request, ANY_BROKER)
    .catch(() => null)
  call.abort.throwIfAborted()
  return transactions.map((_, i) => response?.transactionalIds[i] ?? null)
}

/** Sorts the partitions, and adds the transactional ids that can be found. */
export async function withTransactionalIds(
  call: Call,
  topicId: TopicId,
  blocked: readonly BlockedPartition[],
): Promise<readonly BlockedPartition[]> {
  const open = blocked.flatMap(({ partition, blockedBy }) =>
    blockedBy === null ? [] : [{ ...blockedBy, topicId, partition }],
  )
  const found = await findTransactionalIds(call, open)
  const ids = new Map(open.map(({ partition }, i) => [partition, found[i]]))
  return blocked
    .map((one) => ({
      ...one,
      blockedBy: one.blockedBy && { ...one.blockedBy, transactionalId: ids.get(one.partition) ?? null },
    }))
    .sort((a, b) => a.partition - b.partition)
}
