// The requests that erase a key, and that check how far the erasure has got (ADR 100, ADR 117).
// - A client sends `erase-keys` to the partition's leader, which appends an erasure marker: a special tombstone that makes every replica
//   remove the key's earlier records from its disk.
// - A client sends `describe-erasure` to the leader to learn whether the records are gone. The leader asks every broker with
//   `check-erasure` about the partition's own files, and with `check-erased-copies` and `check-internal-topics` about copies. Copies are
//   the dead letters, replays, job results and timers of the key, and the errors of its jobs in the states of queues.
// - A client or broker that holds a copy sends `find-erasures` to the leader of the original record, to learn whether that is erased.
// - Before a broker deletes erasure markers, it sends every broker `remove-erased-copies`.
import {
  boolean,
  bytes,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
} from '../../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { CALL_NUMBER_MAX, ID_MAX_BYTES, KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import { appendResponseSchema, keySchema } from './key-apis.ts'

export const PENDING_ERASURES_MAX = 10_000
const PATH_MAX_LENGTH = 8_192

/** The most `records` in one `find-erasures` request. Each of them costs the leader the read of a batch. */
export const ERASURE_OFFSETS_PER_REQUEST_MAX = 64

const reasonSchema = oneOf(['scheduled', 'unreachable', 'other-file'])
const timeSchema = integer(0, Number.MAX_SAFE_INTEGER)
const copiesSchema = list(
  struct({
    /** The topic that has the copy. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** `scheduled`: the broker has yet to remove it. `other-file`: the broker will not remove `path`, or not yet. `unreachable`: the check failed. */
    reason: reasonSchema,
    /** With `other-file`: a file or directory, relative to the data directory. */
    path: nullable(text(PATH_MAX_LENGTH)),
  }),
  PENDING_ERASURES_MAX,
)

export const eraseKeys = defineApi({
  key: 250,
  name: 'erase-keys',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Appends an erasure marker for each key, unless its id is in the log. Every result waits for its commit, as in `append`.',
  request: struct({
    /** Maximum wait for the in-sync replicas. */
    timeoutMs: integer(0, 300_000),
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch known to the client; -1 skips the check. */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** Keys whose murmur2 partition this is. */
        items: list(
          struct({
            /** The key to erase. */
            key: keySchema,
            /** Random, and the same in a retry, which would otherwise also erase what was written meanwhile. */
            id: bytes(1, ID_MAX_BYTES),
            /** Becomes the base sequence of the marker, which the result of a duplicate returns. */
            callNumber: optional(integer(1, CALL_NUMBER_MAX)),
          }),
          KEYS_PER_REQUEST_MAX,
        ),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: appendResponseSchema,
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNSUPPORTED_VERSION',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'LEADER_NOT_AVAILABLE',
    'INVALID_RECORD',
    'INVALID_TOPIC',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
  ],
})

export const describeErasure = defineApi({
  key: 251,
  name: 'describe-erasure',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: "The leader finds a key's latest erasure, and checks with every broker whether the erased records have left its disk.",
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch known to the client; -1 skips the check. */
    currentLeaderEpoch: leaderEpochOrNoneSchema,
    /** A key whose murmur2 partition this is. */
    key: keySchema,
    /** The offset of the marker, which counts only once retention or compaction may have removed it. */
    offset: nullable(offsetSchema),
  }),
  response: struct({
    /** The offset of the marker; null if the log has none for the key. */
    offset: nullable(offsetSchema),
    /** The leader's time at the erasure; -1 if the marker is no longer in the log. */
    erasedAtMs: integer(-1, Number.MAX_SAFE_INTEGER),
    /** The leader's `log.cleaner.erase.max.lag.ms`. */
    maxLagMs: integer(0, Number.MAX_SAFE_INTEGER),
    /** The brokers that may still have erased records. */
    pending: list(
      struct({
        /** The broker's id. */
        brokerId: nodeIdSchema,
        /** As in `check-erasure`, or `unreachable` if the broker did not respond. */
        reason: reasonSchema,
        /** As in `check-erasure`. */
        path: nullable(text(PATH_MAX_LENGTH)),
        /** The other topic that has a copy. Absent for the erased topic itself, and for one that the caller may not describe. */
        topic: optional(text(TOPIC_NAME_MAX_CHARACTERS)),
      }),
      PENDING_ERASURES_MAX,
    ),
  }),
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'INVALID_RECORD',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
  ],
})

export const checkErasure = defineApi({
  key: 252,
  name: 'check-erasure',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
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
    reason: nullable(reasonSchema),
    /** With `other-file`: a file or directory outside the log, relative to the data directory. */
    path: nullable(text(PATH_MAX_LENGTH)),
  }),
  errors: [],
})

export const findErasures = defineApi({
  key: 293,
  name: 'find-erasures',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'The leader looks up committed erasure markers, so that the holder of a copy of a record can tell whether the record is erased.',
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch known to the caller; -1 skips the check. */
    currentLeaderEpoch: leaderEpochOrNoneSchema,
    /** The keys to look up. A key of another partition has no marker. */
    keys: list(keySchema, KEYS_PER_REQUEST_MAX),
    /** Records that `keys` cannot decide: the caller lacks the key, or the key's marker is not above the offset. */
    records: list(
      struct({
        /** The offset of the record. */
        offset: offsetSchema,
        /** Its timestamp, which tells it from a record of a later topic with the same name. */
        timestampMs: integer(-1, Number.MAX_SAFE_INTEGER),
        /** Its key, if known. The record then also counts as erased if it is from an earlier log, and the key has a marker in this one. */
        key: nullable(keySchema),
      }),
      ERASURE_OFFSETS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** The offset of the partition's latest marker of any key; null if the log has none. */
    latestMarker: nullable(offsetSchema),
    /** For each of `keys`, the offset of its latest marker; null if the log has none. */
    markers: list(nullable(offsetSchema), KEYS_PER_REQUEST_MAX),
    /** For each of `records`, whether it is erased. False if retention or compaction may have removed it. */
    areErased: list(boolean(), ERASURE_OFFSETS_PER_REQUEST_MAX),
    /** The last marker that a request to this leader has deleted. Any earlier record may have been erased. */
    deletedMarker: optional(offsetSchema),
  }),
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'LEADER_NOT_AVAILABLE',
    'STORAGE_ERROR',
  ],
})

export const checkErasedCopies = defineApi({
  key: 297,
  name: 'check-erased-copies',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
  doc: "Reports whether this broker still needs a topic's erasure markers to remove dead letters, replays or results, and hastens their removal.",
  request: struct({ topicId: topicIdSchema }),
  response: struct({
    /** `scheduled`: the search or the removal goes on. `tiered`: a copy cannot be removed. null: none is left. */
    reason: nullable(oneOf(['scheduled', 'tiered'])),
  }),
  errors: ['UNKNOWN_TOPIC_ID'],
})
