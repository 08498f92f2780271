// `client.admin.transactions`. Lists are gathered from all brokers, because each coordinates only the ids in the *state partitions* that it
// leads, the partitions of the coordinators' internal topic. A list is complete once the responses cover all of those.
import type { Api, RequestOf } from '../../formats/protocol/api.ts'
import {
  abortTransaction,
  describeTransaction,
  listHangingTransactions,
  listTransactions,
} from '../../formats/protocol/transactions.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset } from '../../model/ids.ts'
import { TRANSACTIONAL_ID_MAX_CHARACTERS, TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { type TransactionState, transactionalIdValidationError } from '../../model/transactions.ts'
import { type Attempt, type Call, fetchMetadata, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { COORDINATOR_TIMEOUT_MS, Coordinator } from '../cluster/coordinator.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
  requireNonNegativeInteger,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { queryBroker, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from './admin-call.ts'

const idTextOption = customOption<string>({
  fallback: '',
  allowed: `text of at most ${TRANSACTIONAL_ID_MAX_CHARACTERS} characters`,
  check: (value) => typeof value === 'string' && value.length <= TRANSACTIONAL_ID_MAX_CHARACTERS,
})

const LIST_TRANSACTIONS_OPTIONS = {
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

const ABORT_TRANSACTION_OPTIONS = {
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

/**
 * Inspects and aborts transactions: `client.admin.transactions`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { transactions } = await client.admin.transactions.list()
 * for (const { transactionalId, ageMs } of transactions) console.log(`${transactionalId}: open for ${ageMs} ms`)
 * ```
 */
export class TransactionAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Lists the open transactions, oldest first, or with `all` every transactional id. Ids that ACLs hide are left out.
   * @throws VltavaError COORDINATOR_NOT_AVAILABLE or a connection error if a coordinator fails until `timeoutMs`; INVALID_ARGUMENT
   */
  async list(options: ListTransactionsOptions = {}): Promise<TransactionList> {
    const { timeoutMs, signal, ...request } = resolveOptions(
      LIST_TRANSACTIONS_OPTIONS,
      options,
      'transactions.list',
    )
    const call = startCall(this.#context, { timeoutMs, signal }, 'transactions.list')
    const responses = await askAllBrokers(call, listTransactions, request, (all) => {
      const covered = new Set(all.flatMap(({ statePartitions }) => statePartitions))
      return all.every(({ statePartitionCount }) => covered.size >= statePartitionCount)
    })
    // Two brokers may report an id while its coordinator changes. The later state wins.
    const latest = new Map<string, TransactionListing>(
      responses
        .flatMap(({ brokerId, transactions }) =>
          transactions.map((one) => ({ ...one, coordinator: brokerId })),
        )
        .toSorted((a, b) => a.updatedAtMs - b.updatedAtMs)
        .map((one) => [one.transactionalId, one]),
    )
    const sorted = [...latest.values()].sort(
      (a, b) =>
        (request.all ? 0 : (b.ageMs ?? 0) - (a.ageMs ?? 0)) ||
        (a.transactionalId < b.transactionalId ? -1 : 1),
    )
    return firstPage(sorted, request.limit, responses)
  }

  /**
   * Describes a transactional id, with the partitions of its open transaction.
   * @throws VltavaError TRANSACTIONAL_ID_NOT_FOUND, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, INVALID_ARGUMENT
   */
  async describe(transactionalId: string, options: TimeoutOptions = {}): Promise<TransactionDescription> {
    const call = startCall(this.#context, options, 'transactions.describe')
    const coordinator = coordinatorOf(this.#context, transactionalId, 'transactions.describe')
    const body = await call.send(describeTransaction, { transactionalId }, coordinator)
    const partitions = body.partitions.toSorted((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    )
    return {
      ...body.transaction,
      coordinator: coordinator.brokerId!,
      partitions,
      mayAbort: body.mayAbort,
      ...(body.hidesTopics && { hidesTopics: true }),
    }
  }

  /**
   * Aborts the open transaction of an id, as its timeout would. The producer's commit then fails.
   * A producer can begin its next transaction at any moment, so pass the one that you have inspected as `only`.
   * @returns false if the id has no transaction, its outcome is already decided, or it is another one than `only`
   * @throws VltavaError as `describe` does; UNSUPPORTED_VERSION for `only` at a broker of 0.6.0. After an error that is not `definite`,
   * the transaction may have been aborted.
   */
  async abort(transactionalId: string, options: AbortTransactionOptions = {}): Promise<boolean> {
    const method = 'transactions.abort'
    const { only, ...timeout } = resolveOptions(ABORT_TRANSACTION_OPTIONS, options, method)
    return await startCall(this.#context, timeout, method).run((call) =>
      call.exchange(coordinatorOf(this.#context, transactionalId, method), async ({ send }) => {
        // A stale or loading coordinator fails here, where a retry is still harmless.
        const { transaction } = await send(describeTransaction, { transactionalId })
        if (only === null) return await sendAbort(send, { type: 'id', transactionalId })
        if (only.ageMs === null || transaction.ageMs === null) return false
        const { producerId, producerEpoch, startedAtMs } = only
        if (startedAtMs === undefined || transaction.startedAtMs === undefined) throw inexactAbortError()
        return await sendAbort(send, {
          type: 'exact',
          transactionalId,
          producerId,
          producerEpoch,
          startedAtMs,
        })
      }),
    )
  }

  /**
   * Lists the transactions that are open in a partition but unknown to their coordinator, oldest first. An unclean election can
   * cause them, and they never time out. Partitions without a leader and topics that ACLs hide are left out.
   * @throws VltavaError as `list` does
   */
  async listHanging(options: TimeoutOptions = {}): Promise<TransactionList<HangingTransaction>> {
    const call = startCall(this.#context, options, 'transactions.listHanging')
    const responses = await askAllBrokers(call, listHangingTransactions, {}, () => true)
    const sorted = responses.flatMap(({ transactions }) => transactions).sort((a, b) => b.ageMs - a.ageMs)
    return firstPage(sorted, TRANSACTIONS_PER_RESPONSE_MAX, responses)
  }

  /**
   * Aborts a hanging transaction in one partition. Its records there are never delivered, even if it committed elsewhere.
   * @param transaction an entry of `listHanging`
   * @returns false if no open transaction begins at `firstOffset`
   * @throws VltavaError INVALID_TXN_STATE if a coordinator has the transaction; COORDINATOR_NOT_AVAILABLE if that cannot be
   * checked; CLUSTER_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION, INVALID_ARGUMENT
   */
  async abortHanging(
    transaction: Pick<HangingTransaction, 'topic' | 'partition' | 'firstOffset'>,
    options: TimeoutOptions = {},
  ): Promise<boolean> {
    const method = 'transactions.abortHanging'
    const { topic, partition, firstOffset } = requireObject(transaction, method)
    requireTopicName(topic, method)
    requireNonNegativeInteger(partition, `${method}: the partition`)
    requireNonNegativeInteger(firstOffset, `${method}: firstOffset`)
    return await startCall(this.#context, options, method).run((call) =>
      call.exchange(toLeader(topic, partition), ({ target: { topicId }, send }) =>
        sendAbort(send, { type: 'hanging', topicId, partition, firstOffset }),
      ),
    )
  }
}

function coordinatorOf(context: ClientContext, transactionalId: string, method: string): Coordinator {
  const problem =
    typeof transactionalId === 'string'
      ? transactionalIdValidationError(transactionalId)
      : `needs a transactional id, got ${showValue(transactionalId)}.`
  if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${method}: ${problem}`)
  return new Coordinator(context, transactionalId, { create: false, type: 'transaction' })
}

function inexactAbortError(): VltavaError {
  return new VltavaError(
    'UNSUPPORTED_VERSION',
    'A coordinator of 0.6.0 cannot tell this transaction from a later one. Upgrade the brokers, or abort whichever transaction is open with "vltava transaction abort" and the id alone.',
  )
}

/** An abort with an unknown outcome is not retried: the retry would report that nothing was open, or hit the next transaction. */
async function sendAbort(
  send: Attempt['send'],
  target: RequestOf<typeof abortTransaction>['target'],
): Promise<boolean> {
  try {
    return (await send(abortTransaction, { target })).aborted
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.definite || !cause.retriable) throw cause
    const detail = `${cause.message} The abort was not confirmed. Check whether the transaction is still open before you try again.`
    throw new VltavaError(cause.code, detail, { cause, definite: false, retriable: false })
  }
}

/** Sends the request to all brokers that may lead. It repeats the whole round until all respond in one, and `isComplete` accepts that. */
function askAllBrokers<Request, Response>(
  call: Call,
  api: Api<Request, Response>,
  request: NoInfer<Request>,
  isComplete: (responses: readonly Response[]) => boolean,
): Promise<readonly (Response & { readonly brokerId: NodeId })[]> {
  return call.retry(async () => {
    const brokers = (await fetchMetadata(call, [])).brokers.filter(
      ({ fenced, isStandby }) => !fenced && !isStandby,
    )
    const attempt = call.within(COORDINATOR_TIMEOUT_MS)
    const results = await Promise.all(brokers.map((broker) => queryBroker(attempt, broker, api, request)))
    const responses: (Response & { readonly brokerId: NodeId })[] = []
    let error: VltavaError | null = null
    for (const [i, result] of results.entries()) {
      if (!(result instanceof VltavaError)) responses.push({ ...result, brokerId: brokers[i]!.brokerId })
      else error = result
    }
    if (error === null && brokers.length > 0 && isComplete(responses)) return responses
    const detail = `A partition of ${TRANSACTIONS_TOPIC} has no leader, or is still loading. "vltava cluster health" shows what is missing.`
    return error ?? new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
  })
}

function firstPage<Entry>(
  sorted: readonly Entry[],
  limit: number,
  responses: readonly { readonly hasMore: boolean }[],
): TransactionList<Entry> {
  return {
    transactions: sorted.slice(0, limit),
    hasMore: sorted.length > limit || responses.some(({ hasMore }) => hasMore),
  }
}
