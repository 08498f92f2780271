// What the version of a transactional request implies: its protocol, and the error codes that its client knows.
import { initProducerIdApi, produceApi } from '../../formats/kafka-wire/apis/produce.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
  txnOffsetCommitApi,
} from '../../formats/kafka-wire/apis/transactions.ts'
import { type KafkaApi, UNREACHABLE_VERSION as NEVER } from '../../formats/kafka-wire/codec/schema.ts'
import type { TransactionVersion } from '../../model/transactions.ts'
import { KAFKA_ERRORS, type KafkaErrorName } from './kafka-errors.ts'

/** Below `since`, the error is sent as `substitute`. */
type Downgrade = readonly [error: KafkaErrorName, since: number, substitute: KafkaErrorName]

const TRANSACTION_V2_SINCE: ReadonlyMap<KafkaApi, number> = new Map<KafkaApi, number>([
  [produceApi, 12],
  [endTxnApi, 5],
  [txnOffsetCommitApi, 5],
])

const fencedSince = (since: number): Downgrade => ['PRODUCER_FENCED', since, 'INVALID_PRODUCER_EPOCH']
const abortableSince = (since: number): Downgrade => ['TRANSACTION_ABORTABLE', since, 'INVALID_TXN_STATE']

const DOWNGRADES: ReadonlyMap<KafkaApi, readonly Downgrade[]> = new Map<KafkaApi, readonly Downgrade[]>([
  [
    produceApi,
    [fencedSince(NEVER), abortableSince(11), ['CONCURRENT_TRANSACTIONS', 12, 'NOT_ENOUGH_REPLICAS']],
  ],
  [initProducerIdApi, [fencedSince(4), abortableSince(5)]],
  [addPartitionsToTxnApi, [fencedSince(2), abortableSince(NEVER)]],
  [addOffsetsToTxnApi, [fencedSince(2), abortableSince(4)]],
  [endTxnApi, [fencedSince(2), abortableSince(4)]],
  [
    txnOffsetCommitApi,
    [
      fencedSince(NEVER),
      abortableSince(4),
      ['COORDINATOR_LOAD_IN_PROGRESS', 2, 'COORDINATOR_NOT_AVAILABLE'],
      ['CONCURRENT_TRANSACTIONS', 5, 'COORDINATOR_NOT_AVAILABLE'],
      ['STALE_MEMBER_EPOCH', 6, 'ILLEGAL_GENERATION'],
      ['GROUP_ID_NOT_FOUND', 6, 'ILLEGAL_GENERATION'],
    ],
  ],
])

export function transactionVersionOf(api: KafkaApi, version: number): TransactionVersion {
  return version >= (TRANSACTION_V2_SINCE.get(api) ?? NEVER) ? 2 : 1
}

/** Replaces an error code that is newer than the request's version, because clients treat an unknown code as fatal. */
export function errorCodeForVersion(errorCode: number, api: KafkaApi, version: number): number {
  const downgrade = DOWNGRADES.get(api)?.find(
    ([error, since]) => KAFKA_ERRORS[error] === errorCode && version < since,
  )
  return downgrade === undefined ? errorCode : KAFKA_ERRORS[downgrade[2]]
}
