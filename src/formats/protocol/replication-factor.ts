// The requests with which an admin client changes a topic's replication factor, and then follows the progress. Any broker forwards them to
// the active controller, which adds or removes the replicas by itself (ADR 66).

import { boolean, integer, nullable, optional, struct, text } from '../../base/schema.ts'
import { INT32_MAX, metadataOffsetSchema } from '../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import { moveThrottleSchema } from '../../model/reassignment-throttle.ts'
import { replicationFactorSchema } from '../../model/topic-replication.ts'
import { defineApi } from './api.ts'

export const alterReplicationFactor = defineApi({
  key: 49,
  name: 'alter-replication-factor',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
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
  oneWay: false,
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
