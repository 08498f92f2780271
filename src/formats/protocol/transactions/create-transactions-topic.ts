import { integer, nullable, struct } from '../../../base/schema.ts'
import { metadataOffsetSchema } from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'

export const createTransactionsTopic = defineApi({
  key: 92,
  name: 'create-transactions-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Creates `__transaction_state` unless it exists. All nodes must support transactions.',
  request: struct({
    /** The number of partitions. */
    partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
    /** null: min(3, registered brokers). */
    replicationFactor: nullable(integer(1, REPLICAS_MAX)),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [
    'UNSUPPORTED_VERSION',
    'INVALID_PARTITIONS',
    'INVALID_REPLICATION_FACTOR',
    'BROKER_FENCED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
