// The requests that the leader of a partition with a key index sends to other nodes: to confirm that it still leads, to report whether the
// topic can get the index, and to keep the id of a delayed job taken. The key index lets a broker find a key's latest record. A job is a
// record of a queue (a share group).
import { boolean, bytes, integer, list, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { keyCheckPhaseSchema, misplacedKeySchema } from '../../../model/key-check.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  TIMER_ID_MAX_BYTES,
} from '../../../model/limits.ts'
import { JOB_TIMER_STATES, SEND_ID_MAX_BYTES } from '../../../model/queues/jobs.ts'
import { defineApi, errorOrNoneSchema } from '../api.ts'
import { jobDelaySchema } from '../keys.ts'

/**
 * A deposed leader may not know yet that it has a successor, so the latest record that it has of a key may be stale. Before a leader serves
 * a linearizable `get`, or refuses a conditional append, it sends this request to the replicas that could have succeeded it. If they all
 * still follow it, no other leader existed when the client's request arrived (ADR 96).
 */
export const confirmLeader = defineApi({
  key: 244,
  name: 'confirm-leader',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Reports whether this broker still follows the caller, which needs to know for a linearizable get or a failed condition.',
  request: struct({
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch in which the caller leads. */
        leaderEpoch: leaderEpochSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request: whether this broker is a follower in exactly that leader epoch. */
    follows: list(boolean(), PARTITIONS_PER_REQUEST_MAX),
  }),
  errors: [],
})

/**
 * An existing topic may get a key index only if every key is in the partition that its hash selects (ADR 102). So each leader reads its
 * partitions of the topic, and sends the result to the active controller.
 */
export const reportKeyCheck = defineApi({
  key: 222,
  name: 'report-key-check',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Reports what a leader has found in a topic that is to get the key index. A stale report is ignored.',
  request: struct({
    topicId: topicIdSchema,
    /** The check that the report belongs to. */
    checkId: metadataOffsetSchema,
    /** The phase that the report belongs to. */
    phase: keyCheckPhaseSchema,
    /** The partitions that have no misplaced key. */
    passed: list(
      struct({ partition: partitionIndexSchema, leaderEpoch: leaderEpochSchema }),
      PARTITIONS_PER_TOPIC_MAX,
    ),
    /** A record in the wrong partition, which ends the check. */
    misplaced: nullable(misplacedKeySchema),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

/**
 * A delayed job is stored as a timer until it is due, and is only then appended to its topic (ADR 107). The leader of the job's partition
 * decides whether the job's id is free, so it must know about that timer too. It sends this request to the leader of the timer's partition.
 * A job's id can be used again once the job has ended; the random send id tells one use from the next.
 */
export const updateJobTimers = defineApi({
  key: 257,
  name: 'update-job-timers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Looks up, adds or cancels the timers of delayed jobs in one partition of `__vltava_timers`. It reports only what is committed.',
  request: struct({
    partition: partitionIndexSchema,
    /** The topic of the jobs. */
    topicId: topicIdSchema,
    /** An operation with neither `add` nor `cancel` is a lookup. A request may change a timer only once. */
    operations: list(
      struct({
        /** Derived from the job's key and id. */
        timerId: text(TIMER_ID_MAX_BYTES),
        /** Adds the job, unless the timer holds another one. */
        add: nullable(
          struct({
            /** When the job is due. */
            delay: jobDelaySchema,
            /** The earlier jobs with this id, whose records lie below this offset, have ended. */
            freeBelow: offsetSchema,
            /** Bytes in the payload. */
            batchBytes: integer(0, BATCH_ABSOLUTE_MAX_BYTES),
          }),
        ),
        /** Cancels the job if it has this send id. */
        cancel: nullable(bytes(0, SEND_ID_MAX_BYTES)),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request. */
    results: list(
      struct({
        error: errorOrNoneSchema,
        /** The timer after the operation. */
        timer: nullable(
          struct({
            /** A `publishing` timer cannot be cancelled. */
            state: oneOf(JOB_TIMER_STATES),
            /** Milliseconds since 1970. */
            dueMs: integer(0, Number.MAX_SAFE_INTEGER),
            /** The timer is obsolete if its id has a record at this offset or a later one. */
            freeBelow: offsetSchema,
            /** The header `vltava-send-id` of the job. */
            sendId: bytes(0, SEND_ID_MAX_BYTES),
          }),
        ),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
    /** Whether this partition has any timer of the topic. */
    hasTimers: boolean(),
  }),
  payload: { request: 'for each added job, the batch of its item' },
  errors: [
    'NOT_COORDINATOR',
    'COORDINATOR_LOAD_IN_PROGRESS',
    'COORDINATOR_NOT_AVAILABLE',
    'NOT_ENOUGH_REPLICAS',
    'STORAGE_ERROR',
  ],
})
