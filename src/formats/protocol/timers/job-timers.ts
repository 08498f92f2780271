// A delayed job is stored as a timer until it is due, and is only then appended to its topic (ADR 107). The leader of the job's partition
// decides whether the job's id is free, so it must know about that timer too. It sends this request to the leader of the timer's partition,
// to look the timer up, add it or cancel it.
//
// A job's id can be used again once the job has ended. The random send id tells one use from the next.
import { boolean, bytes, integer, list, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, TIMER_DELAY_MAX_MS, TIMER_ID_MAX_BYTES } from '../../../model/limits.ts'
import { JOB_TIMER_STATES, SEND_ID_MAX_BYTES } from '../../../model/queues/jobs.ts'
import { defineApi } from '../api.ts'
import { errorOrNoneSchema } from '../error-schema.ts'

export const jobDelaySchema = struct({
  /** The delay, counted from when the timer is stored. It applies if `dueMs` is null. */
  delayMs: integer(0, TIMER_DELAY_MAX_MS),
  /** Milliseconds since 1970. */
  dueMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
})

export const updateJobTimers = defineApi({
  key: 257,
  name: 'update-job-timers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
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
