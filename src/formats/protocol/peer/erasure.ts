// The requests between brokers that erase a key everywhere (ADR 100, ADR 117). An erasure marker is a special tombstone that makes every
// replica remove the key's earlier records. To learn how far an erasure has got, the partition's leader asks every broker with
// `check-erasure` about the partition's own files, and with `check-erased-copies` and `check-internal-topics` about copies. Copies are the
// dead letters, replays, job results and timers of the key, and the errors of its jobs in the states of queues. Before a broker deletes
// erasure markers, it sends every broker `remove-erased-copies`.
//
// A job is a record of a queue (a share group). A dead letter is a copy of a record whose handling failed for good, and a replay is a dead
// letter that was sent again. A timer is a stored record that is published to its target topic when it is due.
import { boolean, integer, list, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import { PATH_MAX_LENGTH, PENDING_ERASURES_MAX, pendingReasonSchema } from '../erasure.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups.ts'
import { keySchema } from '../keys.ts'
import { queueTopicSchema } from '../queues.ts'
import { searchedShardsSchema } from './queues.ts'

const timeSchema = integer(0, Number.MAX_SAFE_INTEGER)
const copiesSchema = list(
  struct({
    /** The topic that has the copy. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** `scheduled`: the broker has yet to remove it. `other-file`: the broker will not remove `path`, or not yet. `unreachable`: the check failed. */
    reason: pendingReasonSchema,
    /** With `other-file`: a file or directory, relative to the data directory. */
    path: nullable(text(PATH_MAX_LENGTH)),
  }),
  PENDING_ERASURES_MAX,
)

export const checkErasure = defineApi({
  key: 252,
  name: 'check-erasure',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Reports whether any of this broker's files may still have records that an erasure marker has erased.",
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch in which the caller leads. */
    leaderEpoch: leaderEpochSchema,
    /** The offset of the marker. */
    offset: offsetSchema,
  }),
  response: struct({
    /** `scheduled`: the replica has yet to apply the marker. `other-file`: see `path`. `unreachable`: the check failed. null: no file has the records. */
    reason: nullable(pendingReasonSchema),
    /** With `other-file`: a file or directory outside the log, relative to the data directory. */
    path: nullable(text(PATH_MAX_LENGTH)),
  }),
  errors: [],
})

export const checkErasedCopies = defineApi({
  key: 297,
  name: 'check-erased-copies',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Reports this broker's dead letters, replays and results of an erased key. It first removes the key's errors from the queues of the partitions that it leads.",
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The erased key. */
    key: keySchema,
    /** The offset of the marker. */
    offset: offsetSchema,
    /** The time of the erasure, in milliseconds since 1970. */
    erasedAtMs: timeSchema,
  }),
  response: struct({
    /** At most one for each topic. */
    copies: copiesSchema,
    /** Queue states that were written up to this time or the erasure may have errors of the key; null if there is no queue. */
    errorsUntilMs: nullable(timeSchema),
  }),
  errors: ['UNKNOWN_TOPIC_ID'],
})

export const checkInternalTopics = defineApi({
  key: 298,
  name: 'check-internal-topics',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Reports whether this broker's files may still have timers or queue states that were replaced up to some time.",
  request: struct({
    /** For `__vltava_timers`, in milliseconds since 1970. */
    timersUntilMs: timeSchema,
    /** For `__consumer_offsets`; null skips that topic. */
    errorsUntilMs: nullable(timeSchema),
  }),
  response: struct({
    /** At most one for each topic. */
    copies: copiesSchema,
  }),
  errors: [],
})

export const removeErasedCopies = defineApi({
  key: 300,
  name: 'remove-erased-copies',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Reports whether this broker still needs a topic's erasure markers to remove dead letters, replays or results, and hastens their removal.",
  request: struct({ topicId: topicIdSchema }),
  response: struct({
    /** `scheduled`: the search or the removal goes on. `tiered`: a copy cannot be removed. null: none is left. */
    reason: nullable(oneOf(['scheduled', 'tiered'])),
  }),
  errors: ['UNKNOWN_TOPIC_ID'],
})

/**
 * A pending timer could publish a record of a key after that key was erased. So before the leader of the key's partition appends the
 * erasure marker, it sends this request to the leaders of the timer topic. A first request only looks the key's timers up. Further requests
 * end the timers that existed at that lookup, and are repeated until none of them can still be published.
 */
export const eraseTimers = defineApi({
  key: 290,
  name: 'erase-timers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Looks up or ends the timers with given target keys in one partition of `__vltava_timers`. It reports only what is committed.',
  request: struct({
    partition: partitionIndexSchema,
    /** The keys whose timers are looked up or ended. */
    items: list(
      struct({
        /** The target topic. */
        topicId: topicIdSchema,
        /** The key of the records that the timers would publish. */
        key: keySchema,
        /**
         * Ends the timers below this offset, which is the `endOffset` of an earlier response, so that a late request spares newer timers.
         * null only looks the timers up.
         */
        endBelow: nullable(offsetSchema),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** For each item: whether a timer from before `endBelow`, or any timer after a lookup, may still reach the target. If so, ask again. */
    remaining: list(boolean(), KEYS_PER_REQUEST_MAX),
    /** The partition's committed records end here. */
    endOffset: offsetSchema,
  }),
  errors: [
    'NOT_COORDINATOR',
    'COORDINATOR_LOAD_IN_PROGRESS',
    'COORDINATOR_NOT_AVAILABLE',
    'LEADER_NOT_AVAILABLE',
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'STORAGE_ERROR',
  ],
})

const QUEUES_MAX = 100_000

/**
 * The state of a queue can hold the error messages of jobs, and an erasure of a job's key must remove those too. A partition's leader does
 * not know which queues read its topic, so it sends this request to every group coordinator.
 */
export const findQueues = defineApi({
  key: 296,
  name: 'find-queues',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Returns this coordinator's queues of a topic, so that a partition's leader can remove the errors of erased jobs from their states.",
  request: struct({
    /** The partitions of `__consumer_offsets` to search. The request fails unless the broker leads and has loaded all of them. */
    shards: searchedShardsSchema,
    /** The name by which queues subscribe. */
    topic: queueTopicSchema,
  }),
  response: struct({
    /** The queues that have the topic. */
    groupIds: list(groupIdSchema, QUEUES_MAX),
  }),
  errors: COORDINATOR_ERRORS,
})
