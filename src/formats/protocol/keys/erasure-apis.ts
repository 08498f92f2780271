import { bytes, integer, list, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { ID_MAX_BYTES, KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { defineApi } from '../api.ts'
import { appendResponseSchema, keySchema } from './key-apis.ts'

const BROKERS_MAX = 10_000
const PATH_MAX_LENGTH = 8_192

const reasonSchema = oneOf(['scheduled', 'unreachable', 'other-file'])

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
      }),
      BROKERS_MAX,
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
