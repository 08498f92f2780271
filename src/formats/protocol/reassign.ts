// The requests with which an admin client moves replicas between brokers. Any broker forwards them to the active controller, which
// asks the brokers for the sizes with `measure-logs`.

import { boolean, integer, list, nullable, optional, struct, text } from '../../base/schema.ts'
import { diskReportSchema } from '../../model/disk-space.ts'
import {
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX, REPLICAS_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { moveThrottleSchema } from '../../model/reassignment-throttle.ts'
import { defineApi } from './api.ts'
import { nodeListSchema } from './cluster-metadata.ts'
import { errorOrNoneSchema } from './error-schema.ts'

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
  oneWay: false,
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
  oneWay: false,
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

export const measureLogs = defineApi({
  key: 280,
  name: 'measure-logs',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports the sizes of logs and the free disk space to the active controller, before it adds replicas.',
  request: struct({
    partitions: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** The bytes of each log on this disk, in the order of the request; null if the log is not open. */
    sizes: list(nullable(integer(0, Number.MAX_SAFE_INTEGER)), PARTITIONS_PER_REQUEST_MAX),
    /** Absent if the free space is unknown. */
    disk: optional(diskReportSchema),
  }),
  errors: [],
})
