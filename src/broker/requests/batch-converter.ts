// Lets a feature take over the appends to one of its topics, so that the produce path need not know the feature. The topic's limits
// name the converter. It checks each produced batch, changes it into the form that the topic stores, and appends it. The only
// converter is that of the timer topic.
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import type { TransactionVersion } from '../../model/transactions/transaction.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

export interface ConverterAppend {
  /** The producer's permissions. A record can name another topic, as a timer names its target, and the converter must authorize that. */
  readonly permissions: Permissions
  readonly principal: string
  readonly batches: Uint8Array
  readonly acks: -1 | 0 | 1
  /** Whether the producer sent these batches while earlier ones were still unacknowledged. The log needs it to check their sequence. */
  readonly isPipelined: boolean
  readonly transactionVersion: TransactionVersion | undefined
  /** Throws if the leadership or the transaction has ended. Call it immediately before the append. */
  readonly requireWritable: () => void
}

export interface BatchConverter {
  /** Appends in the order of the calls, even if it returns a promise. */
  append(role: LeaderRole, append: ConverterAppend): LeaderAppendResult | Promise<LeaderAppendResult>
}
