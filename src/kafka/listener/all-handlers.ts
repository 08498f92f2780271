// Builds the dispatcher of a broker's Kafka listener, with the handlers of all Kafka APIs behind ACL checks and quotas.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from '../../formats/kafka-wire/apis/log-offsets.ts'
import { addAdminHandlers } from '../admin/admin-handlers.ts'
import { addFetchHandler } from '../data/fetch.ts'
import { handleListOffsets, handleOffsetForLeaderEpoch } from '../data/log-offsets.ts'
import { addMetadataHandler } from '../data/metadata.ts'
import { addProduceHandler } from '../data/produce.ts'
import { addGroupHandlers } from '../groups/group-handlers.ts'
import { kafkaAuthorization } from '../policies/kafka-authorization.ts'
import { addShareHandlers } from '../share/share-handlers.ts'
import { addTransactionHandlers } from '../transactions/transaction-handlers.ts'
import { addApiVersionsHandler } from './api-versions.ts'
import { Dispatcher } from './dispatch.ts'
import { KafkaThrottler } from './kafka-throttler.ts'

export function allHandlers(broker: BrokerNode): Dispatcher {
  const router = new Dispatcher(kafkaAuthorization(broker), new KafkaThrottler(broker.guard.quotas))
  addApiVersionsHandler(router, broker)
  addMetadataHandler(router, broker)
  addAdminHandlers(router, broker)
  addProduceHandler(router, broker)
  addFetchHandler(router, broker)
  router.handle(listOffsetsApi, (call) => handleListOffsets(broker, call))
  router.handle(offsetForLeaderEpochApi, (call) => handleOffsetForLeaderEpoch(broker, call))
  addGroupHandlers(router, broker)
  addShareHandlers(router, broker)
  addTransactionHandlers(router, broker)
  return router
}
