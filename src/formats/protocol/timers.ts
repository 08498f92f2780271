// The requests about timers: stored records that are published to a target topic when they are due. A client schedules, replaces and
// cancels timers with an ordinary `produce` to the timer topic, after `prepare-timers` has made a broker create that topic through the
// active controller. Admin clients list and count timers at the leaders of the timer topic, and cancel a timer there if they need to know
// the outcome. A schedule is a timer that repeats.
import { boolean, bytes, integer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  PARTITIONS_PER_TOPIC_MAX,
  PRINCIPAL_MAX_CHARACTERS,
  TIMER_ID_MAX_BYTES,
  TIMER_LISTED_KEY_MAX_BYTES,
  TIMER_PAGE_MAX,
  TIMER_TARGETS_PER_PARTITION_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { CRON_MAX_CHARACTERS, TIME_ZONE_MAX_CHARACTERS } from '../../model/timers.ts'
import { DETAIL_MAX_CHARACTERS, defineApi } from './api.ts'
import { CREATE_COORDINATOR_TOPIC_ERRORS } from './groups.ts'

const SHARD_ERRORS = ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE'] as const
const wholeNumberSchema = integer(0, Number.MAX_SAFE_INTEGER)
const topicSchema = text(TOPIC_NAME_MAX_CHARACTERS)
const cursorSchema = struct({
  /** The due time of the last timer of a page. */
  dueMs: wholeNumberSchema,
  /** Its offset in the timer topic. */
  offset: offsetSchema,
})
const scheduleSchema = struct({
  /** The cron pattern; null with an interval. */
  cron: nullable(text(CRON_MAX_CHARACTERS)),
  /** The time zone of the pattern. */
  timeZone: nullable(text(TIME_ZONE_MAX_CHARACTERS)),
  /** The interval; null with a pattern. */
  everyMs: nullable(wholeNumberSchema),
  /** A run that is later than this is not published; null without a limit. */
  skipIfLateMs: nullable(wholeNumberSchema),
  /** Who created or last replaced the schedule. */
  principal: text(PRINCIPAL_MAX_CHARACTERS),
  /** Whether a run is left out while the last one is unfinished. */
  skipIfUnfinished: optional(boolean()),
})

export const prepareTimers = defineApi({
  key: 160,
  name: 'prepare-timers',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Creates `__vltava_timers` unless it exists. Any broker can respond.',
  request: struct({}),
  response: struct({
    /** The topic id of `__vltava_timers`. */
    topicId: topicIdSchema,
    /** The number of its partitions, which never changes. */
    partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
  }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'COORDINATOR_NOT_AVAILABLE'],
})

export const listTimers = defineApi({
  key: 161,
  name: 'list-timers',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists pending timers of one partition of `__vltava_timers`, at its leader. It leaves out targets that the caller may not read.',
  request: struct({
    partition: partitionIndexSchema,
    /** Only the timers of this target topic; null for all. */
    topic: nullable(topicSchema),
    /** Only the timers with this id; null for all. They are in the partition of the id as a key. */
    id: nullable(text(TIMER_ID_MAX_BYTES)),
    /** `next` of the previous page; null for the first. */
    after: nullable(cursorSchema),
    /** The most timers to return. */
    limit: integer(1, TIMER_PAGE_MAX),
    /** Leaves out the timers that do not repeat. */
    schedulesOnly: optional(boolean()),
    /** Only the schedules of this principal. With `alter` on the cluster, the caller gets those of all targets. */
    principal: optional(text(PRINCIPAL_MAX_CHARACTERS)),
  }),
  response: struct({
    /** By due time, earliest first. A page can be short, or empty, although more follow. */
    timers: list(
      struct({
        /** The name of the target topic. */
        topic: topicSchema,
        /** The key with which the timer was written, or the id that the broker gave it. */
        id: text(TIMER_ID_MAX_BYTES),
        /** The due time, in milliseconds since 1970. */
        dueMs: wholeNumberSchema,
        /** The target partition, if the sender chose one. */
        partition: nullable(partitionIndexSchema),
        /** The record's key; of a long key, only the start. */
        key: nullable(bytes(0, TIMER_LISTED_KEY_MAX_BYTES)),
        /** The size of the record's value; null for a null value. */
        valueBytes: nullable(integer(0, BATCH_ABSOLUTE_MAX_BYTES)),
        /** Sent if the timer repeats. `dueMs` is then its next run. */
        schedule: optional(scheduleSchema),
      }),
      TIMER_PAGE_MAX,
    ),
    /** null after the last page. */
    next: nullable(cursorSchema),
    /** Sent in reply to `principal`: this broker ends the schedules of a user that is deleted. */
    endsWithUser: optional(boolean()),
  }),
  errors: [...SHARD_ERRORS, 'STORAGE_ERROR'],
})

export const countTimers = defineApi({
  key: 162,
  name: 'count-timers',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Counts the pending timers in one partition of `__vltava_timers`, at its leader, without reading the log.',
  request: struct({ partition: partitionIndexSchema }),
  response: struct({
    /** The target topics with pending timers that the caller may describe, unordered. */
    targets: list(
      struct({
        /** The name of the target topic. */
        topic: topicSchema,
        /** The pending timers, including the blocked ones. */
        pending: wholeNumberSchema,
        /** The timers that are due, but that the target does not take. */
        blocked: wholeNumberSchema,
        /** Why the last of them was not published; null if none is blocked. */
        blockedReason: nullable(text(DETAIL_MAX_CHARACTERS)),
        /** The earliest due time, in milliseconds since 1970. */
        nextDueMs: wholeNumberSchema,
        /** How many of the pending timers are schedules. Sent if there are any. */
        schedules: optional(wholeNumberSchema),
      }),
      TIMER_TARGETS_PER_PARTITION_MAX,
    ),
  }),
  errors: [...SHARD_ERRORS],
})

export const cancelPendingTimer = defineApi({
  key: 164,
  name: 'cancel-timer',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Cancels one timer at the leader of its partition of `__vltava_timers`, and reports whether that was in time.',
  request: struct({
    /** The partition of the id as a key. */
    partition: partitionIndexSchema,
    /** The name of the target topic. */
    topic: topicSchema,
    /** The id of the timer. */
    id: text(TIMER_ID_MAX_BYTES),
    /** Cancels the timer only if it has this due time; null for any. */
    dueMs: nullable(wholeNumberSchema),
  }),
  response: struct({
    /**
     * `not-found`: no timer with the id is pending. `too-late`: the timer has ended, but its publication had begun. `replaced`: the
     * timer has another due time, and stays.
     */
    outcome: oneOf(['cancelled', 'not-found', 'too-late', 'replaced']),
  }),
  errors: [
    ...SHARD_ERRORS,
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS',
    'UNKNOWN_TOPIC_ID',
    'STORAGE_ERROR',
  ],
})
