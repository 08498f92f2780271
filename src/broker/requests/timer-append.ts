// What the produce path needs from the timers: a batch for the timer topic is checked and converted before it is appended.

import type { LeaderAppendResult } from '../../io/storage/append/append-queue.ts'
import type { TransactionVersion } from '../../model/transactions/transaction.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

export interface TimerAppend {
  /** The targets of timers are named inside the batches, so the leader checks them. */
  readonly permissions: Permissions
  readonly principal: string
  readonly batches: Uint8Array
  readonly acks: -1 | 0 | 1
  readonly isPipelined: boolean
  readonly transactionVersion: TransactionVersion | undefined
  /** Throws if the leadership or the transaction has ended. Call it immediately before the append. */
  readonly requireWritable: () => void
}

export interface TimerAppends {
  /** Keeps the order of the calls, even if it returns a promise. */
  append(role: LeaderRole, append: TimerAppend): LeaderAppendResult | Promise<LeaderAppendResult>
}
