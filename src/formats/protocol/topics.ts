// The requests with which clients create, grow and delete topics. Any broker forwards them to the active controller.
import {
  boolean,
  integer,
  list,
  nullable,
  struct,
  text,
  withFallback,
  withOmittedFallback,
} from '../../base/schema.ts'
import { metadataOffsetSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../model/limits.ts'
import { defineApi } from './api.ts'

/** Allows overlong names, so that they get a specific error instead of a schema error. */
export const uncheckedNameSchema = text(1_000)
export const int32Schema = integer(-2_147_483_648, 2_147_483_647)
export const configListSchema = list(struct({ name: text(200), value: text(1_000) }), 100)

export const createTopic = defineApi({
  key: 19,
  name: 'create-topic',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Creates a topic. Forwarded to the active controller.',
  request: struct({
    name: uncheckedNameSchema,
    partitions: int32Schema,
    /** Replicas without the observers. null: default.replication.factor, or else min(3, registered brokers that are not needed for observers). */
    replicationFactor: nullable(int32Schema),
    configs: configListSchema,
    timeoutMs: integer(0, 300_000),
    /** Asynchronous replicas of each partition, in addition to the replication factor. */
    observers: withFallback(int32Schema, 0),
    /** Set for auto-creation, which fails with INVALID_CONFIG after a request to create the topic with configs has failed. */
    isAutomatic: withOmittedFallback(boolean(), false),
  }),
  response: struct({
    topicId: topicIdSchema,
    partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
    replicationFactor: integer(1, REPLICAS_MAX),
    /** The metadata offset of the change; a broker that has applied it knows the topic. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: [
    'INVALID_TOPIC',
    'TOPIC_ALREADY_EXISTS',
    'INVALID_PARTITIONS',
    'INVALID_REPLICATION_FACTOR',
    'INVALID_CONFIG',
    'UNSUPPORTED_VERSION',
    'BROKER_FENCED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const createPartitions = defineApi({
  key: 47,
  name: 'create-partitions',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Adds partitions to a topic. Forwarded to the active controller.',
  request: struct({
    /** The name of the topic. */
    topic: uncheckedNameSchema,
    /** The new total number of partitions. If the topic already has that many, nothing changes. */
    partitions: int32Schema,
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
    /** The metadata offset of the change; a broker that has applied it knows the new partitions. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: [
    'INVALID_TOPIC',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_PARTITIONS',
    'INVALID_REPLICATION_FACTOR',
    'BROKER_FENCED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const deleteTopic = defineApi({
  key: 20,
  name: 'delete-topic',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Deletes a topic and its data on every replica. Forwarded to the active controller.',
  request: struct({ name: uncheckedNameSchema, timeoutMs: integer(0, 300_000) }),
  response: struct({ topicId: topicIdSchema, metadataOffset: metadataOffsetSchema }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'POLICY_VIOLATION',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
