// Builds the transaction coordinator and the writer of markers. It also has the native protocol's handlers for transactions: those of
// producers, and the verifications and markers that brokers send each other.

import type { WireError } from '../../formats/protocol/api.ts'
import { verifyTransactions, writeMarkers } from '../../formats/protocol/peer/transactions.ts'
import {
  endTransaction,
  findTransactionCoordinator,
  initTransactions,
} from '../../formats/protocol/transactions.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { VerifyRequest } from '../coordinator-runtime/transaction-verifier.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import type { GroupCoordinator } from '../groups/group-coordinator.ts'
import type { ProducerIdAllocator } from '../requests/producer-ids.ts'
import { addTransactionAdminHandlers } from './admin-handlers.ts'
import { abortHangingTransaction } from './hanging-transactions.ts'
import { type MarkerListener, MarkerWriter } from './marker-writer.ts'
import { TransactionCoordinator } from './transaction-coordinator.ts'

export interface TransactionsFeature extends BrokerFeature {
  readonly transactions: TransactionCoordinator
  readonly markers: MarkerWriter
  readonly abortHangingTransaction: (
    target: TopicPartition & { readonly firstOffset: Offset },
  ) => Promise<boolean>
}

export function transactionsFeature(
  context: FeatureContext,
  producerIds: ProducerIdAllocator,
  groups: GroupCoordinator,
  onAppended: MarkerListener,
): TransactionsFeature {
  const transactions = new TransactionCoordinator(context, producerIds)
  const markers = new MarkerWriter(context, groups, onAppended)
  const admin = { ...context, transactions, markers }
  return {
    transactions,
    markers,
    abortHangingTransaction: (target) => abortHangingTransaction(admin, target),
    addHandlers(router) {
      addTransactionHandlers(router, transactions, markers)
      addTransactionAdminHandlers(router, admin)
    },
    onImage: () => transactions.onMetadataImageApplied(),
    stop: () => transactions.stop(),
    memory: () => ({ transactions: transactions.memory }),
  }
}

function addTransactionHandlers(
  router: AuthorizingRouter,
  coordinator: TransactionCoordinator,
  markers: MarkerWriter,
): void {
  router.handle(
    findTransactionCoordinator,
    perRequest(ACTIONS.findTransactionCoordinator, ({ transactionalId }) => transactionalId),
    async ({ body }) => ({
      body: {
        ...(await coordinator.find(body.transactionalId, body)),
        leaders: coordinator.partitionLeaders,
      },
    }),
  )
  router.handle(
    initTransactions,
    perRequest(ACTIONS.writeTransaction, ({ transactionalId }) => transactionalId),
    async ({ body }) => ({ body: await coordinator.initProducer(body) }),
  )
  router.handle(
    endTransaction,
    perRequest(ACTIONS.writeTransaction, ({ transactionalId }) => transactionalId),
    async ({ body }) => {
      const next = await coordinator.end({ ...body, version: 2 })
      // Wait briefly for the markers, so that a read after the response normally sees the outcome. The producer's next transaction would
      // have to wait for them anyway.
      await coordinator.waitForMarkers(body.transactionalId)
      return { body: next }
    },
  )
  router.handle(verifyTransactions, async ({ body }) => {
    const errors = groupAdditions(body.partitions).map(async (entries): Promise<(WireError | null)[]> => {
      const error = await coordinator.verify(entries[0]!, entries).then(() => null, toPartitionError)
      return entries.map(() => error)
    })
    return { body: { errors: (await Promise.all(errors)).flat() } }
  })
  router.handle(writeMarkers, async ({ body, connection }) => ({
    body: await markers.handle(body, connection.identity!.nodeId),
  }))
}

/**
 * Groups adjacent entries of one transaction, because each addition of partitions stores the transaction's whole list again. Only entries
 * of transaction version 2 (KIP-890) add a partition. Those of version 1 merely check one, and stay alone.
 */
function groupAdditions(entries: readonly VerifyRequest[]): VerifyRequest[][] {
  const fields = ['transactionalId', 'producerId', 'producerEpoch', 'version', 'coordinatorEpoch'] as const
  const groups: VerifyRequest[][] = []
  for (const entry of entries) {
    const last = groups.at(-1)
    if (last && entry.version === 2 && fields.every((field) => last[0]![field] === entry[field]))
      last.push(entry)
    else groups.push([entry])
  }
  return groups
}
