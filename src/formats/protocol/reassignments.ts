// The requests with which an admin client changes the replicas of partitions: which brokers have them, how many there are, and which are
// observers (asynchronous replicas that never join the ISR). Any broker forwards them to the active controller. For a new replication
// factor, the controller adds or removes the replicas by itself (ADR 66).
import { boolean, integer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import {
  INT32_MAX,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
} from '../../model/id-schemas.ts'
import {
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  REPLICAS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { moveThrottleSchema } from '../../model/reassignment-throttle.ts'
import { replicationFactorSchema } from '../../model/topic-replication.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'
import { nodeListSchema } from './cluster-metadata.ts'

/** Short, because one response may repeat it for 10,000 partitions. */
export const OBSTACLE_MAX_CHARACTERS = 250

export const alterPartitionReassignments = defineApi({
  key: 45,
  name: 'alter-partition-reassignments',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Starts or cancels reassignments of replicas. Each partition succeeds or fails independently. Forwarded to the active controller.',
  request: struct({
    partitions: list(
      struct({
        /** The name of the topic. */
        topic: text(1_000),
        partition: partitionIndexSchema,
        /** The new replicas, the preferred leader first; null cancels the reassignment. */
        replicas: nullable(list(nodeIdSchema, REPLICAS_MAX)),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    timeoutMs: integer(0, 300_000),
    /** The throttle of these reassignments. It replaces that of one which is in progress with the same target. */
    throttleBytesPerSecond: optional(moveThrottleSchema),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** In the order of the request. */
    partitions: list(
      struct({
        /** The name of the topic. */
        topic: text(1_000),
        partition: partitionIndexSchema,
        /** Why the partition did not change. */
        error: errorOrNoneSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_REPLICA_ASSIGNMENT',
    'REASSIGNMENT_IN_PROGRESS',
    'NO_REASSIGNMENT_IN_PROGRESS',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const listPartitionReassignments = defineApi({
  key: 46,
  name: 'list-partition-reassignments',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Lists the partitions with a reassignment. Forwarded to the active controller.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The total number of reassignments; the list may be truncated. */
    total: integer(0, Number.MAX_SAFE_INTEGER),
    partitions: list(
      struct({
        /** The name of the topic. */
        topic: text(TOPIC_NAME_MAX_CHARACTERS),
        partition: partitionIndexSchema,
        leader: nullable(nodeIdSchema),
        isr: nodeListSchema,
        /** The replicas before the reassignment; cancelling restores them. */
        original: nodeListSchema,
        /** The target replicas. The reassignment completes when all of them except observers are in the ISR. */
        target: nodeListSchema,
        /** The replicas that are observers. */
        observers: nodeListSchema,
        /** The throttle of this reassignment; absent if it has none. */
        throttleBytesPerSecond: optional(moveThrottleSchema),
        /** Why it cannot go on for now; absent if it can. */
        obstacle: optional(text(OBSTACLE_MAX_CHARACTERS)),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Always true. Nodes of 0.6.0 leave it out, and would ignore the throttle of a request. */
    throttlesMoves: optional(boolean()),
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const alterReplicationFactor = defineApi({
  key: 49,
  name: 'alter-replication-factor',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Sets the replication factor of a topic. The active controller then reassigns its partitions, a few at a time.',
  request: struct({
    /** The name of the topic. */
    topic: text(1_000),
    /** Replicas without the observers. null: the factor of the cluster's settings, as far as there are brokers for it. */
    replicationFactor: nullable(integer(-INT32_MAX - 1, INT32_MAX)),
    /** Validates the change without applying it. */
    validateOnly: boolean(),
    timeoutMs: integer(0, 300_000),
    /** The throttle of the reassignments that this change needs. It replaces that of the same change, if that is in progress. */
    throttleBytesPerSecond: optional(moveThrottleSchema),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The factor that the partitions will have. */
    replicationFactor: replicationFactorSchema,
  }),
  errors: [
    'INVALID_TOPIC',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_REPLICATION_FACTOR',
    'UNSUPPORTED_VERSION',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const describeReplicationFactor = defineApi({
  key: 44,
  name: 'describe-replication-factor',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Reports how far a topic is from a replication factor. Forwarded to the active controller.',
  request: struct({
    /** The name of the topic. */
    topic: text(1_000),
    /** The factor with which the partitions are compared. */
    replicationFactor: replicationFactorSchema,
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The number of partitions of the topic. */
    partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
    /** The partitions that have another factor, or are being reassigned. */
    partitionsLeft: integer(0, PARTITIONS_PER_TOPIC_MAX),
    /** The factor to which the controller is changing the topic; null if no change is in progress. */
    target: nullable(replicationFactorSchema),
    /** Why one of the partitions cannot go on for now; null if all can. */
    obstacle: nullable(text(2_000)),
  }),
  errors: ['INVALID_TOPIC', 'UNKNOWN_TOPIC_OR_PARTITION', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

/** The wire calls a replica that may join the ISR a voter, which has nothing to do with the voters of the controller quorum. */
export const changeReplicaRole = defineApi({
  key: 35,
  name: 'change-replica-role',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc:
    'Makes a replica of a partition a voter or an observer; nothing changes if it has that role already. ' +
    'Forwarded to the active controller.',
  request: struct({
    /** The name of the topic. */
    topic: text(1_000),
    partition: partitionIndexSchema,
    /** The broker of the replica. */
    brokerId: nodeIdSchema,
    /** `voter`: the replica joins the ISR once caught up. `observer`: it leaves the ISR, so producers do not wait for it. */
    role: oneOf(['voter', 'observer']),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** The change is committed at this offset. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'INVALID_REQUEST',
    'POLICY_VIOLATION',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
