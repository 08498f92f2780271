// The requests with which Kafka's admin clients inspect transactions, and abort a hanging one (WriteTxnMarkers).
import { defineKafkaApi } from '../codec/api.ts'
import { array, bool, int8, int16, int32, int64, list, nullable, string } from '../codec/types.ts'

export const writeTxnMarkersApi = defineKafkaApi({
  key: 27,
  name: 'WriteTxnMarkers',
  versions: [1, 2],
  flexibleFrom: 1,
  request: {
    markers: list({
      producerId: int64(),
      producerEpoch: int16(),
      transactionResult: bool(),
      topics: list({ name: string(), partitionIndexes: array(int32()) }),
      coordinatorEpoch: int32(),
      transactionVersion: int8({ since: 2 }),
    }),
  },
  response: {
    markers: list({
      producerId: int64(),
      topics: list({ name: string(), partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
    }),
  },
})

export const describeTransactionsApi = defineKafkaApi({
  key: 65,
  name: 'DescribeTransactions',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { transactionalIds: array(string()) },
  response: {
    throttleTimeMs: int32(),
    transactionStates: list({
      errorCode: int16(),
      transactionalId: string(),
      transactionState: string(),
      transactionTimeoutMs: int32(),
      transactionStartTimeMs: int64(),
      producerId: int64(),
      producerEpoch: int16(),
      topics: list({ topic: string(), partitions: array(int32()) }),
    }),
  },
})

export const listTransactionsApi = defineKafkaApi({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    stateFilters: array(string()),
    producerIdFilters: array(int64()),
    durationFilter: int64({ since: 1, default: -1 }),
    transactionalIdPattern: nullable(string({ since: 2 })),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    unknownStateFilters: array(string()),
    transactionStates: list({ transactionalId: string(), producerId: int64(), transactionState: string() }),
  },
})
