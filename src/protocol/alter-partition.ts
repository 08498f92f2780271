import {
  brokerEpochSchema,
  leaderEpochSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX, REPLICAS_MAX } from '../model/limits.ts'
import { boolean, integer, list, nullable, struct, text, withFallback } from '../schema/schema.ts'
import { defineApi } from './api.ts'
import { nodeListSchema } from './cluster-metadata.ts'
import { errorOrNoneSchema } from './error-schema.ts'

export const alterPartition = defineApi({
  key: 53,
  name: 'alter-partition',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'A leader proposes the ISR of partitions that it leads. Only the committed answer counts.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        leaderEpoch: leaderEpochSchema,
        partitionEpoch: partitionEpochSchema,
        /** The proposed ISR, each member with the broker epoch in which the leader saw it fetch. */
        isr: list(struct({ brokerId: nodeIdSchema, brokerEpoch: brokerEpochSchema }), REPLICAS_MAX),
        /** The observation of the leader; the metadata log stores it as the cause. */
        reason: text(300),
        observedAtMs: integer(0, Number.MAX_SAFE_INTEGER),
        /** Whether every member has fsynced all committed records, and fsyncs each further record before it counts. */
        synced: boolean(),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Grows with each request of a broker epoch; 0: not numbered. The controller refuses a request that a later one has overtaken. */
    sequence: withFallback(integer(0, Number.MAX_SAFE_INTEGER), 0),
  }),
  response: struct({
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The committed leader. This and the following fields mean nothing if error is set. */
        leader: nullable(nodeIdSchema),
        leaderEpoch: leaderEpochSchema,
        partitionEpoch: partitionEpochSchema,
        isr: nodeListSchema,
        /** The committed `synced` flag of the partition. */
        synced: boolean(),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [
    'NOT_CONTROLLER',
    'STALE_BROKER_EPOCH',
    'UNKNOWN_TOPIC_ID',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'FENCED_LEADER_EPOCH',
    'INVALID_UPDATE_VERSION',
    'INVALID_REQUEST',
    'INELIGIBLE_REPLICA',
    'OPERATION_NOT_ATTEMPTED',
    'NEW_LEADER_ELECTED',
    'REQUEST_TIMED_OUT',
  ],
})
