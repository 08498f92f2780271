// Serves Kafka's DescribeTransactions and ListTransactions, for the transactional ids that this broker coordinates.
import { findTopic } from '../../core/metadata/cluster-image.ts'
import { describeTransactionsApi, listTransactionsApi } from '../../formats/kafka-wire/apis/transactions.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { checkTransactionalId, type TransactionState } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { groupRowsByTopic, processEntries } from '../admin/entries.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type Policy, perRequest, policy, splitAuthorized } from '../serving/policy.ts'
import { compileRegex, loadRegexEngine } from '../serving/regex.ts'

type ListResponse = ResponseOf<typeof listTransactionsApi>
type ListedTransaction = NonNullable<ListResponse['transactionStates']>[number]

const STATE_NAMES: Readonly<Record<TransactionState, string>> = {
  empty: 'Empty',
  ongoing: 'Ongoing',
  'prepare-commit': 'PrepareCommit',
  'prepare-abort': 'PrepareAbort',
  'complete-commit': 'CompleteCommit',
  'complete-abort': 'CompleteAbort',
}
/** Dead and PrepareEpochFence exist only in the memory of Kafka's coordinator. Here they are valid filters that match nothing. */
const STATE_FILTERS: ReadonlySet<string> = new Set([
  ...Object.values(STATE_NAMES),
  'Dead',
  'PrepareEpochFence',
])

/** A listing yields to the event loop after this long, because a broker can have millions of ids to match. */
const LISTING_SLICE_MS = 10

export function addDescribeTransactionHandlers(router: KafkaRouter): void {
  router.handle(describeTransactionsApi, describeTransactionsPolicy, describeTransactions)
  // The handler omits the ids that the client may not describe, before it matches them against a pattern.
  router.handle(listTransactionsApi, perRequest(ACTIONS.anyone), listTransactions)
}

/** The handler omits the topics that the client may not describe. */
const describeTransactionsPolicy: Policy<typeof describeTransactionsApi> = policy(
  ACTIONS.describeTransaction,
  async ({ request, check, serve }) => {
    const [transactionalIds, denied] = splitAuthorized(
      new Set(request.transactionalIds),
      check,
      (transactionalId, { errorCode }) => ({ transactionalId, errorCode }),
    )
    const { transactionStates = [] } = await serve({ transactionalIds })
    return { transactionStates: [...transactionStates, ...denied] }
  },
)

async function describeTransactions({
  broker: { transactions },
  request,
  permissions,
}: KafkaCall<typeof describeTransactionsApi>): Promise<ResponseOf<typeof describeTransactionsApi>> {
  const describe = async (transactionalId: string) => {
    const view = await transactions.describe(checkTransactionalId(transactionalId))
    return {
      transactionState: STATE_NAMES[view.state],
      transactionTimeoutMs: view.timeoutMs,
      transactionStartTimeMs: view.startedAtMs,
      producerId: view.producerId,
      producerEpoch: view.producerEpoch,
      topics: groupRowsByTopic(view.partitions)
        .filter(({ name }) => permissions.mayDescribe(name))
        .map(({ name, partitions }) => ({
          topic: name,
          partitions: partitions.map(({ partition }) => partition),
        })),
    }
  }
  const transactionStates = await processEntries(
    [...new Set(request.transactionalIds)],
    (transactionalId) => ({ transactionalId }),
    (transactionalId) => describe(transactionalId).catch((thrown: unknown) => toKafkaError(thrown, 'group')),
  )
  return { transactionStates }
}

/** Lists the ids that this broker coordinates; clients ask every broker. */
async function listTransactions(call: KafkaCall<typeof listTransactionsApi>): Promise<ListResponse> {
  try {
    return {
      unknownStateFilters: call.request.stateFilters.filter((name) => !STATE_FILTERS.has(name)),
      transactionStates: await matchingTransactions(call),
    }
  } catch (thrown) {
    const { errorCode } = toKafkaError(thrown, 'group')
    // A partial list would hide open transactions, and this is the only error on which Java's admin client asks again.
    const isTransient =
      errorCode === KAFKA_ERRORS.NOT_COORDINATOR || errorCode === KAFKA_ERRORS.COORDINATOR_NOT_AVAILABLE
    return { errorCode: isTransient ? KAFKA_ERRORS.COORDINATOR_LOAD_IN_PROGRESS : errorCode }
  }
}

async function matchingTransactions({
  broker,
  request,
  permissions,
  connection,
}: KafkaCall<typeof listTransactionsApi>): Promise<ListedTransaction[]> {
  const { clock } = broker.environment
  const { durationFilter, transactionalIdPattern: regex } = request
  const states = new Set(request.stateFilters)
  const producerIds = new Set(request.producerIdFilters)
  const pattern = regex ? compileRegex(await loadRegexEngine(), regex, 'transactional ids') : null
  const matches: ListedTransaction[] = []
  let sliceStartMs = clock.monotonicMs()
  for (const { partition, leader } of findTopic(broker.newestImage, TRANSACTIONS_TOPIC)?.partitions ?? []) {
    if (leader !== broker.nodeId) continue
    for (const { transactionalId, producerId, state, startedAtMs } of await broker.transactions.list(
      partition,
    )) {
      const isMatch =
        (states.size === 0 || states.has(STATE_NAMES[state])) &&
        (producerIds.size === 0 || producerIds.has(producerId)) &&
        (durationFilter < 0 || (startedAtMs >= 0 && clock.wallMs() - startedAtMs > durationFilter)) &&
        permissions.may('describe', 'transactional-id', transactionalId) &&
        (pattern?.testExact(transactionalId) ?? true)
      if (isMatch) matches.push({ transactionalId, producerId, transactionState: STATE_NAMES[state] })
      if (clock.monotonicMs() - sliceStartMs < LISTING_SLICE_MS) continue
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
      if (!connection.isOpen) return []
      sliceStartMs = clock.monotonicMs()
    }
  }
  return matches
}
