import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { initProducerIdApi } from '../../formats/kafka-wire/apis/produce.ts'
import {
  describeTransactionsApi,
  listTransactionsApi,
  writeTxnMarkersApi,
} from '../../formats/kafka-wire/apis/transaction-admin.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
} from '../../formats/kafka-wire/apis/transactions.ts'
import type { KafkaRouter } from '../serving/call.ts'
import { describeTransactions, listTransactions } from './describe-transactions.ts'
import { ProducerRequests } from './producer-requests.ts'
import { writeTxnMarkers } from './write-txn-markers.ts'

/** FindCoordinator and TxnOffsetCommit are among the group handlers. */
export function addTransactionHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const warnings = new RateLimitedLog(broker.environment)
  const producers = new ProducerRequests(broker, warnings)
  router.handle(initProducerIdApi, (call) => producers.initProducerId(call))
  router.handle(addPartitionsToTxnApi, (call) => producers.addPartitions(call))
  router.handle(addOffsetsToTxnApi, (call) => producers.addOffsets(call))
  router.handle(endTxnApi, (call) => producers.endTransaction(call))
  router.handle(describeTransactionsApi, (call) => describeTransactions(broker, call))
  router.handle(listTransactionsApi, (call) => listTransactions(broker, call))
  router.handle(writeTxnMarkersApi, (call) => writeTxnMarkers(broker, call, warnings))
}
