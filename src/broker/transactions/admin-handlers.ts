// The handlers of the native APIs that list, describe and abort transactions. A *hanging* transaction is open in a partition, but no
// coordinator will end it. To *identify* a transaction is to find its transactional id from the producer id that a partition knows. The
// state partitions are those of __transaction_state.
//
// `router.handle` takes an API, its ACL policy and its handler. In a policy, `check` returns the error for a denied resource or null, and
// `serve` calls the handler, optionally with a reduced request. Other nodes, and callers who need no authorization, skip the policy.

import { isOpen, type TransactionView } from '../../core/transactions/transactional-id.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import {
  abortTransaction,
  describeTransaction,
  identifyTransactions,
  listHangingTransactions,
  listTransactions,
} from '../../formats/protocol/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  authorizeEntriesByTopic,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import {
  abortHangingTransaction,
  findHangingTransactions,
  identifyInCluster,
  identifyLocally,
  statePartitionsIn,
  type TransactionAdminContext,
} from './hanging-transactions.ts'

/** A listing yields to the event loop after this many ids. */
const IDS_PER_TURN = 10_000

type ListResponse = ResponseOf<typeof listTransactions>

export function addTransactionAdminHandlers(
  router: AuthorizingRouter,
  context: TransactionAdminContext,
): void {
  const { transactions, environment } = context
  router.handle(
    listTransactions,
    // The handlers filter these lists before they apply the limit, or hidden entries would crowd out the others.
    perRequest(ACTIONS.anyone),
    async ({ body }, permissions) => ({
      body: await listLocalTransactions(context, body, permissions),
    }),
  )
  router.handle(
    describeTransaction,
    policy(ACTIONS.describeTransaction, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.transactionalId))
      const { transaction, partitions } = (await serve()).body
      const mayAbort = permissions.may('write', 'transactional-id', body.transactionalId)
      return {
        body: {
          transaction,
          partitions: partitions.filter(({ topic }) => permissions.mayDescribe(topic)),
          mayAbort,
          ...(partitions.some(({ topic }) => !permissions.mayDescribe(topic)) && { hidesTopics: true }),
        },
      }
    }),
    async ({ body }) => {
      const view = await transactions.describe(body.transactionalId)
      const transaction = summarize(view, environment.clock.wallMs())
      return { body: { transaction, partitions: view.partitions, mayAbort: true } }
    },
  )
  router.handle(
    abortTransaction,
    policy(ACTIONS.writeTransaction, ({ body: { target }, check, permissions, serve }) => {
      // A hanging transaction has no id. As for Kafka's WriteTxnMarkers, it takes `alter` on the cluster.
      throwIfDenied(
        target.type === 'hanging' ? ACTIONS.alterCluster.check(permissions) : check(target.transactionalId),
      )
      return serve()
    }),
    async ({ body: { target } }) => {
      // An `exact` target names one transaction of an id, as it was listed. Without that, the id's current transaction is aborted.
      const aborted =
        target.type === 'hanging'
          ? await abortHangingTransaction(context, target)
          : await transactions.abort(target.transactionalId, target.type === 'exact' ? target : null)
      return { body: { aborted } }
    },
  )
  router.handle(
    listHangingTransactions,
    // The handlers filter these lists before they apply the limit, or hidden entries would crowd out the others.
    perRequest(ACTIONS.anyone),
    async (_call, permissions) => ({
      body: await findHangingTransactions(context, (topic) => permissions.mayDescribe(topic)),
    }),
  )
  router.handle(
    identifyTransactions,
    policy(ACTIONS.describeTopic, async ({ body, check, permissions, serve }) => {
      // `merge` puts the results back into the order of the request, here with null for each entry of a denied topic.
      const { allowed, merge } = authorizeEntriesByTopic(check, body.transactions)
      const { transactionalIds } = (await serve({ ...body, transactions: allowed })).body
      const visible = transactionalIds.map((id) =>
        id !== null && permissions.may('describe', 'transactional-id', id) ? id : null,
      )
      return { body: { transactionalIds: merge(visible, () => null) } }
    }),
    // A request that names state partitions comes from another broker's `identifyInCluster`, and is for this coordinator alone.
    async ({ body: { transactions: wanted, statePartitions } }) => ({
      body:
        statePartitions === null
          ? await identifyInCluster(context, wanted)
          : { transactionalIds: identifyLocally(context, wanted, statePartitions) },
    }),
  )
}

/**
 * Lists the open transactions of this coordinator, oldest first, or with `all` its transactional ids in sorted order. It keeps only the
 * first ones in that order while it scans, so that its memory does not grow with the number of ids.
 */
async function listLocalTransactions(
  context: TransactionAdminContext,
  { all, prefix, after, limit }: RequestOf<typeof listTransactions>,
  permissions: Permissions,
): Promise<ListResponse> {
  const isVisible = (id: string): boolean => permissions.may('describe', 'transactional-id', id)
  const { transactions } = context
  const { clock } = context.environment
  const statePartitions = transactions.loadedPartitions()
  const statePartitionCount = statePartitionsIn(context.image()).length
  const compare = (a: TransactionView, b: TransactionView): number =>
    (all ? 0 : a.startedAtMs - b.startedAtMs) || (a.transactionalId < b.transactionalId ? -1 : 1)
  const kept: TransactionView[] = []
  let firstOmitted: TransactionView | undefined
  const trim = (): void => {
    firstOmitted = kept.sort(compare).splice(limit)[0] ?? firstOmitted
  }
  let scanned = 0
  const scan = async (views: Iterable<TransactionView>): Promise<void> => {
    for (const view of views) {
      const id = view.transactionalId
      const isCandidate = firstOmitted === undefined || compare(view, firstOmitted) < 0
      if (isCandidate && id > after && id.startsWith(prefix) && isVisible(id) && kept.push(view) > 2 * limit)
        trim()
      if (++scanned % IDS_PER_TURN === 0) await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
    }
  }
  if (all) for (const partition of statePartitions) await scan(await transactions.list(partition))
  else await scan([...transactions.openTransactions()])
  trim()
  const nowMs = clock.wallMs()
  return {
    transactions: kept.map((view) => summarize(view, nowMs)),
    hasMore: firstOmitted !== undefined,
    statePartitions,
    statePartitionCount,
  }
}

function summarize(view: TransactionView, nowMs: number): ListResponse['transactions'][number] {
  const { transactionalId, producerId, producerEpoch, state, timeoutMs, startedAtMs, updatedAtMs } = view
  return {
    transactionalId,
    producerId,
    producerEpoch,
    state,
    transactionTimeoutMs: timeoutMs,
    ageMs: isOpen(view) ? Math.max(0, Math.round(nowMs - startedAtMs)) : null,
    updatedAtMs: Math.max(0, Math.round(updatedAtMs)),
    ...(isOpen(view) && { startedAtMs }),
  }
}
