import type { NodeId, Offset } from '../../model/ids.ts'
import { TRANSACTIONAL_ID_MAX_CHARACTERS, TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import type { TransactionState } from '../../model/transactions/transaction.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
} from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { TIMEOUT_OPTIONS } from './admin-options.ts'

const idTextOption = customOption<string>({
  fallback: '',
  allowed: `text of at most ${TRANSACTIONAL_ID_MAX_CHARACTERS} characters`,
  check: (value) => typeof value === 'string' && value.length <= TRANSACTIONAL_ID_MAX_CHARACTERS,
})

export const LIST_TRANSACTIONS_OPTIONS = {
  /** Lists every transactional id, sorted by id. Default false: only the open transactions, oldest first. */
  all: booleanOption(false),
  /** Lists only the ids that begin with this text. Default: any. */
  prefix: idTextOption,
  /** Lists only the ids that sort after this one. With `all`, pass the last id of a page to get the next. Default: any. */
  after: idTextOption,
  /** Maximum number of results. 1 to 1,000, default 1,000. */
  limit: integerOption({
    min: 1,
    max: TRANSACTIONS_PER_RESPONSE_MAX,
    fallback: TRANSACTIONS_PER_RESPONSE_MAX,
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `transactions.list`. */
export type ListTransactionsOptions = OptionsInput<typeof LIST_TRANSACTIONS_OPTIONS>

export const ABORT_TRANSACTION_OPTIONS = {
  /** A result of `list` or `describe`. If that transaction has ended, nothing is aborted. Default: whichever transaction is open. */
  only: customOption<TransactionListing | null>({
    fallback: null,
    allowed: 'a transaction from transactions.list or transactions.describe, or null',
    check: (value) => {
      if (value === null) return true
      const { producerId, producerEpoch, startedAtMs = 0 } = value as TransactionListing
      return [producerId, producerEpoch, startedAtMs].every(isNonNegativeInteger)
    },
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `transactions.abort`. */
export type AbortTransactionOptions = OptionsInput<typeof ABORT_TRANSACTION_OPTIONS>

/** A transactional id and the state of its latest transaction. */
export interface TransactionListing {
  /** The id that the application chose, or that its client generated. */
  readonly transactionalId: string
  /** The producer id in the batches of this transactional id. */
  readonly producerId: number
  /** The current epoch of the producer. */
  readonly producerEpoch: number
  /** `ongoing`: undecided. `prepare-commit` and `prepare-abort`: decided, but a partition lacks its marker. Otherwise not open. */
  readonly state: TransactionState
  /** The age at which the coordinator aborts a transaction of this id. */
  readonly transactionTimeoutMs: number
  /** How long the transaction has been open; null if none is. */
  readonly ageMs: number | null
  /** When the open transaction began, in milliseconds since 1970. Absent if none is open. */
  readonly startedAtMs?: number | undefined
  /** When the state last changed, in milliseconds since 1970. */
  readonly updatedAtMs: number
  /** The broker that coordinates the id. */
  readonly coordinator: NodeId
}

/** The result of `transactions.describe`. */
export interface TransactionDescription extends TransactionListing {
  /** The partitions of the open transaction, sorted. Topics that ACLs hide are left out. */
  readonly partitions: readonly TopicPartition[]
  /** Whether ACLs allow this client to abort the transactions of this id. */
  readonly mayAbort: boolean
  /** Present if ACLs hide some of the partitions. */
  readonly hidesTopics?: true
}

/** A transaction that is open in a partition, but that no coordinator will end. */
export interface HangingTransaction extends TopicPartition {
  /** The producer id in its batches. */
  readonly producerId: number
  /** The epoch of that producer. */
  readonly producerEpoch: number
  /** The offset of its first record, where `read_committed` consumers stop. */
  readonly firstOffset: Offset
  /** How long it has been open. */
  readonly ageMs: number
}

/** The result of `transactions.list` and `transactions.listHanging`. */
export interface TransactionList<Entry = TransactionListing> {
  /** At most 1,000. */
  readonly transactions: readonly Entry[]
  /** Whether the limit left some out. */
  readonly hasMore: boolean
}
