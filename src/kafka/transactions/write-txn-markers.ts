// Serves Kafka's WriteTxnMarkers, but only so that `kafka-transactions abort` can end a hanging transaction. Vltava's coordinators send
// their markers over the native protocol. A marker ends a transaction in one partition only. So the request is refused while a coordinator
// still knows the transaction, because that coordinator could commit it in the other partitions.

import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { writeTxnMarkersApi } from '../../formats/kafka-wire/apis/transactions.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { groupRowsByTopic, type NamedPartition, requirePartition } from '../admin/entries.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type Policy, perRequest } from '../serving/policy.ts'
import { checkPartitionsCount } from '../serving/request-bounds.ts'

type RequestedMarker = RequestOf<typeof writeTxnMarkersApi>['markers'][number]

export function addWriteTxnMarkersHandler(router: KafkaRouter, broker: BrokerNode): void {
  const warnings = new RateLimitedLog(broker.environment)
  router.handle(writeTxnMarkersApi, writeTxnMarkersPolicy, (call) => writeTxnMarkers(call, warnings))
}

const writeTxnMarkersPolicy: Policy<typeof writeTxnMarkersApi> = perRequest(
  ACTIONS.alterCluster,
  ({ errorCode }, { markers }) => ({
    markers: markers.map(({ producerId, topics }) => ({
      producerId,
      topics: topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partitionIndex) => ({ partitionIndex, errorCode })),
      })),
    })),
  }),
)

async function writeTxnMarkers(
  { broker, request }: KafkaCall<typeof writeTxnMarkersApi>,
  warnings: RateLimitedLog,
): Promise<ResponseOf<typeof writeTxnMarkersApi>> {
  checkPartitionsCount(
    request.markers.flatMap(({ topics }) => topics.map(({ partitionIndexes }) => partitionIndexes)),
  )
  const abort = async (marker: RequestedMarker, target: NamedPartition): Promise<number> => {
    try {
      await abortIfHanging(broker, marker, target)
      return KAFKA_ERRORS.NONE
    } catch (error) {
      // The response has no error message.
      warnings.warn('kafka-transaction-request-refused', { api: 'WriteTxnMarkers', error }, 'WriteTxnMarkers')
      return toKafkaError(error, 'admin').errorCode
    }
  }
  const markers = []
  for (const marker of request.markers) {
    const results = []
    // Abort one partition at a time, because each abort asks all coordinators whether they know the transaction.
    for (const { name: topic, partitionIndexes } of marker.topics)
      for (const partitionIndex of partitionIndexes)
        results.push({ topic, partitionIndex, errorCode: await abort(marker, { topic, partitionIndex }) })
    markers.push({ producerId: marker.producerId, topics: groupRowsByTopic(results) })
  }
  return { markers }
}

/** Ignores the request's coordinator epoch, where too high a value would fence the producer's real coordinator. */
async function abortIfHanging(
  broker: BrokerNode,
  { producerId, producerEpoch, transactionResult: isCommit }: RequestedMarker,
  target: NamedPartition,
): Promise<void> {
  if (isCommit) throw new VltavaError('INVALID_REQUEST', 'Only its coordinator can commit a transaction.')
  const { topicId, partition } = requirePartition(broker.image, target)
  const { log } = broker.registry.require(partitionKey(topicId, partition)).requireLeader()
  const open = log.transactions.openTransactionOf(producerId)
  // A retry finds nothing to abort, and succeeds.
  if (open === undefined) return
  if (open.producerEpoch !== producerEpoch) {
    throw new VltavaError(
      'INVALID_PRODUCER_EPOCH',
      `The open transaction of producer ${producerId} has the epoch ${open.producerEpoch}, not ${producerEpoch}.`,
    )
  }
  if (!(await broker.abortHangingTransaction({ topicId, partition, firstOffset: open.firstOffset })))
    throw new VltavaError(
      'INVALID_TXN_STATE',
      `The transaction of producer ${producerId} has just ended by itself.`,
    )
}
