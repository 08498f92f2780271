// A partition's leader sends this request to the active controller to shrink or expand the ISR, as with Kafka's AlterPartition.
import { boolean, integer, list, nullable, struct, text, withFallback } from '../../base/schema.ts'
import {
  brokerEpochSchema,
  leaderEpochSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX, REPLICAS_MAX } from '../../model/limits.ts'
import { defineApi } from './api.ts'
import { nodeListSchema } from './cluster-metadata.ts'
import { errorOrNoneSchema } from './error-schema.ts'

export const alterPartition = defineApi({
  key: 53,
  name: 'alter-partition',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'A leader proposes the ISR of partitions that it leads. The change takes effect only once it is committed.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        leaderEpoch: leaderEpochSchema,
        partitionEpoch: partitionEpochSchema,
        /** The proposed ISR, each member with the broker epoch of its fetches. */
        isr: list(struct({ brokerId: nodeIdSchema, brokerEpoch: brokerEpochSchema }), REPLICAS_MAX),
        /** Why the leader proposes the change; recorded in the metadata log. */
        reason: text(300),
        observedAtMs: integer(0, Number.MAX_SAFE_INTEGER),
        /** Whether every proposed ISR member has fsynced all committed records, and fsyncs new ones before they commit. */
        synced: boolean(),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Increases with each request in a broker epoch; 0 if unnumbered. The controller rejects reordered requests. */
    sequence: withFallback(integer(0, Number.MAX_SAFE_INTEGER), 0),
  }),
  response: struct({
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The committed leader. This and the following fields are meaningless if `error` is set. */
        leader: nullable(nodeIdSchema),
        leaderEpoch: leaderEpochSchema,
        partitionEpoch: partitionEpochSchema,
        isr: nodeListSchema,
        /** Whether the controller has recorded that every ISR member fsyncs records before they commit. */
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
