// The options of `Consumer.waitForTransactions`.

import { SIGNAL_OPTION } from '../common/abort.ts'
import type { OptionsInput } from '../common/options.ts'
import { TRANSACTION_WAIT_OPTION } from '../reads/transaction-wait.ts'

export const WAIT_FOR_TRANSACTIONS_OPTIONS = {
  /** Milliseconds to wait; 0 only checks. 0 to 3,600,000, default 5,000. */
  timeoutMs: TRANSACTION_WAIT_OPTION,
  /** Aborting it makes the call throw ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `consumer.waitForTransactions()`. All are optional. */
export type WaitForTransactionsOptions = OptionsInput<typeof WAIT_FOR_TRANSACTIONS_OPTIONS>
