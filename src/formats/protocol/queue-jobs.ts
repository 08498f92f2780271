// The requests with which clients look at single jobs (records) of a queue (a share group), end their backoffs, or cancel them. They go to
// the leader of the job's partition, because only it knows the locks and the log. The exception is `find-job-copies`, which goes to the
// leader of a partition of the dead-letter or retry topic. A job that fails for good is copied to the first as a dead letter, and a replay
// sends that back to its queue through the second.
//
// A job is named by its offset, or by an id that its sender chose (ADR 107). Such an id can be used again, and a delayed job has no offset
// yet. So a send can also have a random id of its own, the send id.

import { boolean, bytes, integer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { ID_MAX_BYTES, LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import {
  JOB_KEY_PREVIEW_BYTES,
  JOB_PAGE_MAX,
  JOB_VALUE_PREVIEW_BYTES,
  SHARE_REASON_MAX_CHARACTERS,
} from '../../model/limits.ts'
import {
  JOB_STATES,
  JOB_STATUS_STATES,
  LISTED_JOB_STATES,
  SEND_ID_MAX_BYTES,
} from '../../model/queues/jobs.ts'
import { countSchema, defineApi } from './api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, memberIdSchema } from './groups.ts'
import { queueTopicSchema } from './queues.ts'

const partitionFields = {
  groupId: groupIdSchema,
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
} as const

const jobSchema = struct({
  /** The offset of the record. */
  offset: offsetSchema,
  /** What the group does with the offset. */
  state: oneOf(JOB_STATES),
  /** The attempt that is running, comes next, or was the last of a pending dead letter; else null. */
  attempt: nullable(countSchema),
  /** When the backoff ends, by the leader's wall clock. */
  dueMs: nullable(countSchema),
  /** The member that holds the lock. */
  memberId: nullable(memberIdSchema),
  /** The timestamp of the record; null if the log has no readable one. */
  timestampMs: nullable(integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)),
  /** null without a readable record, or without `read` on the topic. */
  preview: nullable(
    struct({
      /** The start of the key. */
      key: nullable(bytes(0, JOB_KEY_PREVIEW_BYTES)),
      /** The size of the whole key. */
      keyBytes: countSchema,
      /** The start of the value. */
      value: nullable(bytes(0, JOB_VALUE_PREVIEW_BYTES)),
      /** The size of the whole value. */
      valueBytes: countSchema,
    }),
  ),
})

const JOB_ERRORS = [
  ...COORDINATOR_ERRORS,
  'GROUP_ID_NOT_FOUND',
  'INCONSISTENT_GROUP_PROTOCOL',
  'NOT_LEADER_OR_FOLLOWER',
  'UNKNOWN_TOPIC_ID',
  'UNKNOWN_TOPIC_OR_PARTITION',
  'OFFSET_NOT_AVAILABLE',
  'STORAGE_ERROR',
  'UNSUPPORTED_VERSION',
] as const

export const listQueueJobs = defineApi({
  key: 205,
  name: 'list-queue-jobs',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the records of one partition that a share group has in one state, at the leader of the partition.',
  request: struct({
    ...partitionFields,
    /** The state to list. */
    state: oneOf(LISTED_JOB_STATES),
    /** The lowest offset to list. */
    fromOffset: offsetSchema,
    /** The most jobs to return. */
    limit: integer(1, JOB_PAGE_MAX),
  }),
  response: struct({
    /** Ascending. The leader limits what it reads, so a page that is not the last can be short or empty. */
    jobs: list(jobSchema, JOB_PAGE_MAX),
    /** Where the next page begins; null after the last. */
    nextOffset: nullable(offsetSchema),
    /** The first offset that an open transaction keeps the group from reading. */
    heldBackOffset: nullable(offsetSchema),
  }),
  errors: JOB_ERRORS,
})

export const describeQueueJob = defineApi({
  key: 206,
  name: 'describe-queue-job',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the state of one offset in a share group, at the leader of the partition.',
  request: struct({
    ...partitionFields,
    /** The offset of the record. */
    offset: offsetSchema,
  }),
  response: jobSchema,
  errors: [...JOB_ERRORS, 'OFFSET_OUT_OF_RANGE'],
})

export const retryQueueJobs = defineApi({
  key: 207,
  name: 'retry-queue-jobs',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Ends the backoffs of a share group in one partition, at its leader. Responds once that is stored.',
  request: struct({
    ...partitionFields,
    /** null ends all backoffs of the partition. */
    offset: nullable(offsetSchema),
    timeoutMs: integer(0, 2 ** 31 - 1),
  }),
  response: struct({
    /** The records whose backoff this request has ended. */
    retriedCount: countSchema,
  }),
  errors: [...JOB_ERRORS, 'REQUEST_TIMED_OUT'],
})

export const findJobs = defineApi({
  key: 253,
  name: 'find-jobs',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the status of jobs in a share group, by an id or by offsets, at the leader of their partition.',
  request: struct({
    ...partitionFields,
    /** The key to which the id is scoped. With offsets, the jobs of other keys are unknown; null then stands for any. */
    key: nullable(bytes(0, LOOKUP_KEY_MAX_BYTES)),
    /** Finds the latest job with this id, in place of `offsets`. */
    id: nullable(bytes(1, ID_MAX_BYTES)),
    /** Ascending. */
    offsets: list(offsetSchema, JOB_PAGE_MAX),
    /** With `id`: finds the job of this delayed send instead of the latest one. */
    send: optional(
      struct({
        /** From the response to `append`. If it is null, the latest job with the due time is found. */
        sendId: nullable(bytes(0, SEND_ID_MAX_BYTES)),
        /** From the response to `append`. */
        dueMs: countSchema,
      }),
    ),
  }),
  response: struct({
    /** In the order of the request. The leader limits what it reads, so it may report only the first. */
    jobs: list(
      struct({
        /** What the group knows about the job. */
        state: oneOf(JOB_STATUS_STATES),
        /** The attempt that is running, comes next or was the last; null if unknown. */
        attempt: nullable(countSchema),
        /** null without `read` on the topic. */
        lastError: nullable(text(SHARE_REASON_MAX_CHARACTERS)),
        /** When the delay or the backoff ends. */
        dueMs: nullable(countSchema),
        /** The job's id; null without `read` on the topic. */
        id: nullable(bytes(0, ID_MAX_BYTES)),
        /** null if the log has no record of the job. */
        record: nullable(
          struct({
            /** The offset of the record. */
            offset: offsetSchema,
            /** The timestamp of the record. */
            timestampMs: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
          }),
        ),
        /** Of a delayed job, for `cancel-delayed-job`. */
        sendId: nullable(bytes(0, SEND_ID_MAX_BYTES)),
      }),
      JOB_PAGE_MAX,
    ),
    /** false if the group does not have the topic yet. Its jobs then count as waiting. */
    hasQueue: boolean(),
  }),
  errors: [...JOB_ERRORS, 'KEY_INDEX_REQUIRED', 'KEY_INDEX_LOADING', 'INVALID_REQUEST'],
})

export const findJobCopies = defineApi({
  key: 270,
  name: 'find-job-copies',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Finds the committed dead letters or replays of one job in a partition of a dead-letter or retry topic, at its leader.',
  request: struct({
    ...partitionFields,
    /** The job, as the dead-letter headers of its copies name it. */
    job: struct({
      /** The topic from which it was first consumed. */
      topic: queueTopicSchema,
      partition: partitionIndexSchema,
      /** Its offset in that topic. */
      offset: offsetSchema,
      /** Its timestamp in that topic. */
      timestampMs: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    }),
    /** The first offset to search. */
    fromOffset: offsetSchema,
    /** The offset after the last one to search. It may be at most the last stable offset. */
    endOffset: offsetSchema,
  }),
  response: struct({
    /** Ascending. */
    copies: list(
      struct({
        /** The offset of the copy. */
        offset: offsetSchema,
        /** The timestamp of the copy. */
        timestampMs: integer(Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
      }),
      JOB_PAGE_MAX,
    ),
    /** The leader limits what it reads. If this is below `endOffset`, repeat the request from here. */
    nextOffset: offsetSchema,
  }),
  errors: [
    'NOT_LEADER_OR_FOLLOWER',
    'UNKNOWN_TOPIC_ID',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'OFFSET_NOT_AVAILABLE',
    'STORAGE_ERROR',
    'SERVER_BUSY',
  ],
})

export const cancelQueueJobs = defineApi({
  key: 254,
  name: 'cancel-queue-jobs',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Cancels the waiting jobs of a share group in a range of offsets. Responds once no leader can deliver them.',
  request: struct({
    ...partitionFields,
    /** The first offset of the range. */
    firstOffset: offsetSchema,
    /** The last offset of the range, inclusive. It must be committed. */
    lastOffset: offsetSchema,
    /** Whether jobs in backoff are cancelled too. */
    includesBackoff: boolean(),
    /** Whether running jobs are cancelled too. */
    includesActive: boolean(),
    timeoutMs: integer(0, 2 ** 31 - 1),
  }),
  response: struct({
    /** The offsets that this request has cancelled. */
    cancelledCount: countSchema,
  }),
  errors: [...JOB_ERRORS, 'REQUEST_TIMED_OUT', 'POLICY_VIOLATION', 'INVALID_REQUEST'],
})

export const cancelDelayedJob = defineApi({
  key: 255,
  name: 'cancel-delayed-job',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Cancels the timer of a delayed job, unless it is being published.',
  request: struct({
    topicId: topicIdSchema,
    /** The key to which the id is scoped. */
    key: nullable(bytes(0, LOOKUP_KEY_MAX_BYTES)),
    /** The id of the job. */
    id: bytes(1, ID_MAX_BYTES),
    /** From `find-jobs`. It keeps a repeated request from cancelling a later job with this id. */
    sendId: bytes(0, SEND_ID_MAX_BYTES),
  }),
  response: struct({
    /** Whether this request or an earlier one has cancelled it. */
    isCancelled: boolean(),
  }),
  errors: [...JOB_ERRORS, 'REQUEST_TIMED_OUT'],
})
