// The requests with which a broker has the active controller change the metadata of partitions, topics and producer ids. The internal
// topics of groups, transactions and timers are created when a broker first needs them.
import { boolean, integer, list, nullable, struct, text, union, withFallback } from '../../../base/schema.ts'
import {
  brokerEpochSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX, PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../../model/limits.ts'
import { defineApi, errorOrNoneSchema } from '../api.ts'
import { nodeListSchema } from '../cluster-metadata.ts'
import { CREATE_COORDINATOR_TOPIC_ERRORS } from '../groups.ts'
import { configListSchema, createTopic, int32Schema, uncheckedNameSchema } from '../topics.ts'

/** Shrinks or expands the ISR, as Kafka's AlterPartition does. */
export const alterPartition = defineApi({
  key: 53,
  name: 'alter-partition',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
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

/** A broker hands out producer ids from a block, and requests the next block with this. */
export const allocateProducerIds = defineApi({
  key: 67,
  name: 'allocate-producer-ids',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Gives a broker another block of producer ids, after it has used up the block of its registration.',
  request: struct({}),
  response: struct({
    /** The number of the allocated block of producer ids: the metadata offset of the record that grants it. */
    block: metadataOffsetSchema,
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'SERVER_BUSY', 'UNSUPPORTED_VERSION'],
})

const replicaLists = nullable(list(list(int32Schema, REPLICAS_MAX), PARTITIONS_PER_TOPIC_MAX))

/** Sent for a Kafka client. It has options that the create and delete APIs lack, such as `validateOnly`. */
export const changeTopic = defineApi({
  key: 48,
  name: 'change-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  respondsAfterApply: true,
  doc: "Creates, grows or deletes a topic with the options of Kafka's protocol.",
  request: struct({
    /** The change to make. */
    change: union({
      /** Creates a topic. */
      create: struct({
        name: uncheckedNameSchema,
        /** The number of partitions. */
        partitions: int32Schema,
        replicationFactor: nullable(int32Schema),
        configs: configListSchema,
        /** The replicas of each partition; null: the controller places them. */
        assignments: replicaLists,
      }),
      /** Adds partitions to a topic; at least one. */
      grow: struct({
        /** The name of the topic. */
        topic: uncheckedNameSchema,
        /** The new total number of partitions. */
        partitions: int32Schema,
        /** The replicas of each new partition; null: the controller places them. */
        assignments: replicaLists,
      }),
      /** Deletes a topic by id. */
      delete: struct({ topicId: topicIdSchema }),
    }),
    /** Validates the change without applying it. */
    validateOnly: boolean(),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The new topic; null for other changes. */
    created: nullable(struct({ topicId: topicIdSchema, replicationFactor: integer(1, REPLICAS_MAX) })),
  }),
  errors: [
    ...createTopic.errors,
    'INVALID_REPLICA_ASSIGNMENT',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'UNKNOWN_TOPIC_ID',
  ],
})

const createCoordinatorTopicRequest = struct({
  /** The number of partitions. */
  partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
  /** null: min(3, registered brokers). */
  replicationFactor: nullable(integer(1, REPLICAS_MAX)),
  timeoutMs: integer(0, 300_000),
})

export const createOffsetsTopic = defineApi({
  key: 90,
  name: 'create-offsets-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Creates `__consumer_offsets` unless it exists. All nodes must support groups.',
  request: createCoordinatorTopicRequest,
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const createTransactionsTopic = defineApi({
  key: 92,
  name: 'create-transactions-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Creates `__transaction_state` unless it exists. All nodes must support transactions.',
  request: createCoordinatorTopicRequest,
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const createTimersTopic = defineApi({
  key: 163,
  name: 'create-timers-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Creates `__vltava_timers` unless it exists. All nodes must support timers.',
  request: createCoordinatorTopicRequest,
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
