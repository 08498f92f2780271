import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { transactionalIdValidationError } from '../../model/transactions/transaction.ts'
import type { Connection } from '../../net/connection.ts'
import type { Api, RequestOf } from '../../protocol/api.ts'
import {
  abortTransaction,
  describeTransaction,
  listHangingTransactions,
  listTransactions,
} from '../../protocol/transactions/transaction-admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ClusterRequests } from '../cluster/cluster-calls.ts'
import { COORDINATOR_TIMEOUT_MS, Coordinator } from '../cluster/coordinator.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import {
  requireNonNegativeInteger,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { type AdminCall, queryBroker, remainingMs, startCall } from './admin-call.ts'
import type { TimeoutOptions } from './admin-options.ts'
import {
  type HangingTransaction,
  LIST_TRANSACTIONS_OPTIONS,
  type ListTransactionsOptions,
  type TransactionDescription,
  type TransactionList,
  type TransactionListing,
} from './transaction-types.ts'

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
    const responses = await askAllBrokers(
      startCall(this.#context, { timeoutMs, signal }, 'transactions.list'),
      {
        api: listTransactions,
        request,
        isComplete: (all) => {
          const covered = new Set(all.flatMap(({ statePartitions }) => statePartitions))
          return all.every(({ statePartitionCount }) => covered.size >= statePartitionCount)
        },
      },
    )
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
    const { context, deadlineMs } = startCall(this.#context, options, 'transactions.describe')
    const coordinator = coordinatorOf(context, transactionalId, 'transactions.describe')
    const { body } = await coordinator.send(
      (connection, timeoutMs) => connection.request(describeTransaction, { transactionalId }, { timeoutMs }),
      deadlineMs,
    )
    const partitions = body.partitions.toSorted((a, b) =>
      a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
    )
    return { ...body.transaction, coordinator: coordinator.brokerId!, partitions, mayAbort: body.mayAbort }
  }

  /**
   * Aborts the open transaction of an id, as its timeout would. The producer's commit then fails.
   * @returns false if the id has no transaction, or its outcome is already decided
   * @throws VltavaError as `describe` does. After an error that is not `definite`, the transaction may have been aborted.
   */
  async abort(transactionalId: string, options: TimeoutOptions = {}): Promise<boolean> {
    const { context, calls, deadlineMs } = startCall(this.#context, options, 'transactions.abort')
    return await coordinatorOf(context, transactionalId, 'transactions.abort').send(
      async (connection, timeoutMs) => {
        // A stale or loading coordinator fails here, where a retry is still harmless.
        await connection.request(describeTransaction, { transactionalId }, { timeoutMs })
        return await sendAbort(calls, connection, { type: 'id', transactionalId }, timeoutMs)
      },
      deadlineMs,
    )
  }

  /**
   * Lists the transactions that are open in a partition but unknown to their coordinator, oldest first. An unclean election can
   * cause them, and they never time out. Partitions without a leader and topics that ACLs hide are left out.
   * @throws VltavaError as `list` does
   */
  async listHanging(options: TimeoutOptions = {}): Promise<TransactionList<HangingTransaction>> {
    const call = startCall(this.#context, options, 'transactions.listHanging')
    const responses = await askAllBrokers(call, {
      api: listHangingTransactions,
      request: {},
      isComplete: () => true,
    })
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
    const call = 'transactions.abortHanging'
    const { topic, partition, firstOffset } = requireObject(transaction, call)
    requireTopicName(topic, call)
    requireNonNegativeInteger(partition, `${call}: the partition`)
    requireNonNegativeInteger(firstOffset, `${call}: firstOffset`)
    const { calls, deadlineMs } = startCall(this.#context, options, call)
    return await calls.sendToLeader({
      topic,
      partition,
      deadlineMs,
      request: (connection, { topicId, timeoutMs }) =>
        sendAbort(calls, connection, { type: 'hanging', topicId, partition, firstOffset }, timeoutMs),
    })
  }
}

function coordinatorOf(context: ClientContext, transactionalId: string, call: string): Coordinator {
  const problem =
    typeof transactionalId === 'string'
      ? transactionalIdValidationError(transactionalId)
      : `needs a transactional id, got ${showValue(transactionalId)}.`
  if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}`)
  return new Coordinator(context, transactionalId, { create: false, type: 'transaction' })
}

/** An abort with an unknown outcome is not retried: the retry would report that nothing was open, or hit the next transaction. */
async function sendAbort(
  calls: ClusterRequests,
  connection: Connection,
  target: RequestOf<typeof abortTransaction>['target'],
  timeoutMs: number,
): Promise<boolean> {
  try {
    return (await calls.abort.change(() => connection.request(abortTransaction, { target }, { timeoutMs })))
      .body.aborted
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.definite || !cause.retriable) throw cause
    const detail = `${cause.message} The abort was not confirmed. Check whether the transaction is still open before you try again.`
    throw new VltavaError(cause.code, detail, { cause, definite: false, retriable: false })
  }
}

/** Repeats the request at all unfenced brokers until each has responded. A release without transactions has none to report. */
async function askAllBrokers<Request, Response>(
  { context, calls, deadlineMs }: AdminCall,
  query: {
    readonly api: Api<Request, Response>
    readonly request: NoInfer<Request>
    readonly isComplete: (responses: readonly Response[]) => boolean
  },
): Promise<readonly (Response & { readonly brokerId: NodeId })[]> {
  for (let failures = 1; ; failures++) {
    const brokers = (await calls.metadata([], deadlineMs)).brokers.filter(({ fenced }) => !fenced)
    const attempt = { ...query, deadlineMs: Math.min(deadlineMs, calls.deadlineMs(COORDINATOR_TIMEOUT_MS)) }
    const results = await Promise.all(brokers.map((broker) => queryBroker(context, broker, attempt)))
    const responses: (Response & { readonly brokerId: NodeId })[] = []
    let error: VltavaError | null = null
    for (const [i, result] of results.entries()) {
      if (!(result instanceof VltavaError)) responses.push({ ...result, brokerId: brokers[i]!.brokerId })
      else if (result.code !== 'UNSUPPORTED_VERSION') error = result
    }
    if (error === null && brokers.length > 0 && query.isComplete(responses)) return responses
    const detail = `A partition of ${TRANSACTIONS_TOPIC} has no leader, or is still loading. "vltava cluster health" shows what is missing.`
    error ??= new VltavaError('COORDINATOR_NOT_AVAILABLE', detail)
    const pauseMs = Math.max(1, retryDelayMs(failures, context.settings, context.environment.random))
    if (!error.retriable || pauseMs >= remainingMs(context, deadlineMs)) throw error
    await calls.pause(pauseMs)
  }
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
