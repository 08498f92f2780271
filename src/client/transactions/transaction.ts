// The public types of transactions, and the options of `client.transaction()`.
import type { Duration } from '../../base/units.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { TRANSACTIONAL_ID_MAX_CHARACTERS } from '../../model/limits.ts'
import { transactionalIdValidationError } from '../../model/transactions.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  customOption,
  integerOption,
  nestedOptions,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../common/options.ts'
import type { OnSettled, ProducerRecord, Receipt, TopicPartition } from '../common/records.ts'
import {
  type ProducerOptions,
  type ResolvedProducerOptions,
  resolveProducerOptions,
} from '../producer/producer-options.ts'
import type { Delayed as LooselyDelayed, TimerAddress } from '../producer/timer-record.ts'

/**
 * The same type as `T`. TypeScript before 5.4 lacks the built-in `NoInfer`, and with skipLibCheck reads it as `any`. Only then does `[1]`
 * extend `[NoInfer<0>]`, and the plain `T` is used.
 */
// biome-ignore lint/style/noRestrictedGlobals: Only a type is taken from it.
type NoInfer<T> = [1] extends [globalThis.NoInfer<0>] ? T : globalThis.NoInfer<T>

/**
 * The options of a delayed send, which must certainly have `delay` or `at`: `{ delay: '1h' }` compiles, and a value of the type
 * `{ delay?: number }` must not. With exactOptionalPropertyTypes, TypeScript accepts that value for `LooselyDelayed`, so the second union
 * refuses it. NoInfer keeps TypeScript from merging the two unions.
 */
type Delayed = NoInfer<LooselyDelayed> &
  NoInfer<{ readonly delay: Duration } | { readonly at: Date | number }>

/** An offset for `tx.commitOffsets()`. */
export interface OffsetToCommit extends TopicPartition {
  /** The next offset to process. */
  readonly offset: Offset
  /** The leader epoch of the record before `offset`. Default: unknown. */
  readonly leaderEpoch?: LeaderEpoch | undefined
}

/**
 * The argument of the callback of `client.transaction()`. Its calls need not be awaited: the commit waits for them. If one fails,
 * the transaction aborts, even if you catch the error. Once the callback has ended, calls fail with INVALID_TXN_STATE.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await client.transaction(async (tx) => {
 *   await tx.send({ topic: 'orders', key: 'ada', value: 'two coffees' })
 *   await tx.send({ topic: 'payments', key: 'ada', value: '7.00' })
 * })
 * ```
 */
export interface Transaction {
  /** The id under which `vltava transaction list` shows the transaction. */
  readonly transactionalId: string
  /** Like a delayed `producer.send`. The delay counts from this call, not from the commit. */
  send(record: ProducerRecord, options: Delayed): Promise<string>
  /** Like `producer.send`. The receipt and its token count only once the transaction has committed. */
  send(record: ProducerRecord): Promise<Receipt>
  /** Like `producer.cancelTimer`. The timer waits for the outcome of the transaction, even beyond its due time. */
  cancelTimer(timer: TimerAddress): Promise<void>
  /** Like `producer.enqueue`, except that it throws if the transaction has failed or ended. */
  enqueue(record: ProducerRecord, onSettled: OnSettled): boolean
  /** Like `producer.writable`. */
  writable(): Promise<void>
  /**
   * Commits offsets of a group with the transaction, for a consumer that is not a member. Only a `transactionalId` fences such a
   * consumer. A member calls `consumer.commit({ tx })` instead.
   */
  commitOffsets(group: string, offsets: readonly OffsetToCommit[]): Promise<void>
}

/** The work of one transaction. */
export type TransactionCallback<T> = (tx: Transaction) => T | PromiseLike<T>

/** The output of one attempt of an `exactlyOnce` handler. Pass it to typed topics as `{ tx }`. */
export interface WorkerTransaction {
  /** Buffers a delayed record, and returns its timer id. The delay counts from when it is written. */
  send(record: ProducerRecord, options: Delayed): Promise<string>
  /**
   * Checks and buffers a record, which is written only if the attempt succeeds. If the call fails, so does the attempt, even if you
   * catch the error or do not await it.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, RECORD_TOO_LARGE, INVALID_RECORD, INVALID_ARGUMENT; BUFFER_FULL if the attempt
   * sends too much; INVALID_TXN_STATE once the handler has ended
   */
  send(record: ProducerRecord): Promise<void>
  /** Buffers the cancellation of a timer, which is written only if the attempt succeeds. */
  cancelTimer(timer: TimerAddress): Promise<void>
}

/** The `tx` of `client.transaction()` or of an `exactlyOnce` handler, for a function that serves both. */
export type AnyTransaction = Transaction | WorkerTransaction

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
