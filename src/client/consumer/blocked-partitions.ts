// The options and the result of `Consumer.waitForTransactions`.

import type { TopicId } from '../../model/ids.ts'
import type { Call } from '../cluster/call.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import type { OptionsInput } from '../common/options.ts'
import { type BlockedPartition, TRANSACTION_WAIT_OPTION } from '../reads/transaction-wait.ts'
import { findTransactionalIds } from '../reads/transactional-ids.ts'

export const WAIT_FOR_TRANSACTIONS_OPTIONS = {
  /** Milliseconds to wait; 0 only checks. 0 to 3,600,000, default 5,000. */
  timeoutMs: TRANSACTION_WAIT_OPTION,
  /** Aborting it makes the call throw ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `consumer.waitForTransactions()`. All are optional. */
export type WaitForTransactionsOptions = OptionsInput<typeof WAIT_FOR_TRANSACTIONS_OPTIONS>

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
