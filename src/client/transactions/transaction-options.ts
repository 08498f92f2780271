import { TRANSACTIONAL_ID_MAX_CHARACTERS } from '../../model/limits.ts'
import { transactionalIdValidationError } from '../../model/transactions/transaction.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  customOption,
  integerOption,
  nestedOptions,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../common/options.ts'
import {
  type ProducerOptions,
  type ResolvedProducerOptions,
  resolveProducerOptions,
} from '../producer/producer-options.ts'

const NOT_NESTED = ['acks', 'idempotence'] as const

/** Shorter than a plain producer's: no notification ends the backoff of a batch whose leader waits for a new coordinator. */
const RETRY_BACKOFF_MAX_MS = 200

export const TRANSACTION_OPTIONS = {
  /**
   * Kafka's `transactional.id`. A client's first write with it aborts the open transaction of the previous client with this id, and
   * fences that client. Transactions with one id run one after the other. Default: an id from the client's pool.
   */
  transactionalId: customOption<string | null>({
    fallback: null,
    allowed: `1 to ${TRANSACTIONAL_ID_MAX_CHARACTERS} characters without control characters, or null`,
    check: (value) =>
      value === null || (typeof value === 'string' && transactionalIdValidationError(value) === null),
  }),
  /**
   * The transaction aborts this long after its first write, so this is how long a crash can hold up consumers. Kafka's
   * `transaction.timeout.ms`. From 100 ms to the brokers' `transaction.max.timeout.ms`, default 60,000, which grows on a slow cluster.
   */
  timeoutMs: integerOption({ min: 100, max: 2 ** 31 - 1, fallback: 60_000 }),
  /**
   * A call waits while its `transactionalId`, or every id of the pool, is in use. It fails with CONCURRENT_TRANSACTIONS if none of
   * those transactions ends for this long. 0 to 86,400,000 ms, default 10,000.
   */
  maxWaitMs: integerOption({ min: 0, max: 86_400_000, fallback: 10_000 }),
  /** Aborts the transaction, which rejects with ABORTED, or with TRANSACTION_OUTCOME_UNKNOWN during its commit. Default: none. */
  signal: SIGNAL_OPTION,
  /** Options of `client.producer()` except `acks` and `idempotence`, such as `compression`. `retryBackoffMaxMs` defaults to 200. */
  producer: nestedOptions<Omit<ProducerOptions, (typeof NOT_NESTED)[number]>>(NOT_NESTED),
} as const

/** The options of `client.transaction()`. All are optional. */
export type TransactionOptions = OptionsInput<typeof TRANSACTION_OPTIONS>

export type ResolvedTransactionOptions = Omit<ResolvedOptions<typeof TRANSACTION_OPTIONS>, 'producer'> & {
  readonly producer: ResolvedProducerOptions
}

export function resolveTransactionOptions(given: TransactionOptions): ResolvedTransactionOptions {
  const options = resolveOptions(TRANSACTION_OPTIONS, given, 'transaction')
  const { retryBackoffMaxMs = RETRY_BACKOFF_MAX_MS } = options.producer
  return { ...options, producer: resolveProducerOptions({ ...options.producer, retryBackoffMaxMs }) }
}
