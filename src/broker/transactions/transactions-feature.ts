import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import { addTransactionAdminHandlers } from './admin-handlers.ts'
import { abortHangingTransaction } from './hanging-transactions.ts'
import { MarkerWriter, type MarkerWriterOptions } from './marker-writer.ts'
import { addTransactionHandlers } from './native-transactions.ts'
import { TransactionCoordinator, type TransactionCoordinatorOptions } from './transaction-coordinator.ts'

export interface TransactionsFeature extends BrokerFeature {
  readonly transactions: TransactionCoordinator
  readonly markers: MarkerWriter
  readonly abortHangingTransaction: (
    target: TopicPartition & { readonly firstOffset: Offset },
  ) => Promise<boolean>
}

export function transactionsFeature(
  context: FeatureContext,
  parts: Pick<TransactionCoordinatorOptions, 'producerIds'> &
    Pick<MarkerWriterOptions, 'groups' | 'onAppended'>,
): TransactionsFeature {
  const options = { ...context, ...parts, settings: context.settings.transactions }
  const transactions = new TransactionCoordinator(options)
  const markers = new MarkerWriter(options)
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
