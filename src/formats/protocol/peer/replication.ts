// The messages that replicate a partition between brokers. As in Kafka, a follower long-polls its leader, here with `replica-fetch`. Two
// one-way notifications carry news while that fetch waits: the follower reports its fsyncs, and the leader reports a new high watermark.
// Replicas also exchange `compaction-progress`, so that none removes a tombstone which another replica still needs.
//
// A fetch can grant a window: a number of bytes that the leader may push, as further responses, until the next fetch arrives. A window
// stands if the leader promises to keep pushing for a while. A sidelined follower leaves its work to others, because its disk is much worse
// than theirs.

import {
  boolean,
  integer,
  list,
  nullable,
  optional,
  struct,
  withFallback,
  withOmittedFallback,
} from '../../../base/schema.ts'
import {
  brokerEpochSchema,
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import {
  ARRIVAL_MARKS_MAX,
  FETCH_RESPONSE_MAX_BYTES,
  PARTITIONS_PER_REQUEST_MAX,
} from '../../../model/limits.ts'
import { diskFaultSchema } from '../../../model/vitals.ts'
import { defineApi, errorOrNoneSchema } from '../api.ts'
import {
  continuesAtField,
  sessionRequestFields,
  sessionResponseFields,
  windowRequestFields,
} from '../fetch.ts'

/** The longest time that `allowsLateHighWatermarks` lets a leader hold a high watermark back from a parked fetch. */
export const HIGH_WATERMARK_DELAY_MAX_MS = 100

/** For how long a follower may hold its next fetch back after a response with `windowStands`. */
export const STANDING_WINDOW_MS = 100

const partitionFields = { topicId: topicIdSchema, partition: partitionIndexSchema } as const

/** A follower fetch. The follower's id comes from the authenticated connection, never from the request (SEC-30). */
export const replicaFetch = defineApi({
  key: 50,
  name: 'replica-fetch',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Reads record batches up to the log end as a follower. Its offsets tell the leader which records the follower holds.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    maxWaitMs: integer(0, 60_000),
    maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
    partitions: list(
      struct({
        ...partitionFields,
        currentLeaderEpoch: leaderEpochSchema,
        /** The follower's log end offset. */
        fetchOffset: offsetSchema,
        /** The end of the records that the follower has fsynced, exclusive. */
        flushedOffset: offsetSchema,
        /** The leader epoch of the follower's last record; -1 while its log is empty. */
        lastFetchedEpoch: leaderEpochOrNoneSchema,
        maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
        /** The first offset on the follower's disk. If it is below the log start offset, the leader responds without waiting. */
        logStartOffset: offsetSchema,
        /** The follower's log is partly corrupt, so it must not join the ISR until it is repaired. */
        damaged: boolean(),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    ...sessionRequestFields,
    /** The follower's disk is full: it cannot join an ISR, and leaves any ISR that can continue without it. */
    diskFull: withFallback(boolean(), false),
    /**
     * No consumer reads from this follower. In a fetch session, the leader may then hold a new high watermark back for up to
     * 100 ms, so that its next response carries it instead of a notification.
     */
    allowsLateHighWatermarks: withOmittedFallback(boolean(), false),
    ...windowRequestFields,
    /** For how many microseconds the follower held this fetch back because the last window stood. It is no part of the round trip. */
    heldUs: optional(integer(0, Number.MAX_SAFE_INTEGER)),
    /** The follower is sidelined: it leaves every ISR that can continue without it, and joins only those that cannot. */
    diskFault: optional(diskFaultSchema),
  }),
  response: struct({
    /**
     * The results in request order. In a fetch session, the response's `about` field gives the topic and partition of each
     * result.
     */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The logs diverge: the follower must truncate to the end of this epoch (REP-05). No records are returned. */
        diverging: nullable(struct({ epoch: leaderEpochOrNoneSchema, endOffset: offsetSchema })),
        highWatermark: offsetSchema,
        /** With OFFSET_MOVED_TO_TIERED_STORAGE, the lowest offset at which the follower may start again. */
        logStartOffset: offsetSchema,
        batchesBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
        /** Compaction may have removed records below this offset. The follower stores it durably before it appends. */
        compactedBelow: offsetSchema,
        /** Tombstones and markers below this offset may be missing. A follower that may need them copies the log again. */
        removedBelow: withOmittedFallback(offsetSchema, 0),
        ...continuesAtField,
        /** The follower is outside the ISR, but about to join, so commits wait for it. It must not throttle its next fetch. */
        isAwaited: optional(boolean()),
        /** The leader's log ended at each offset at that time. Sent if the follower may lack one. It stores them before it appends. */
        arrivals: optional(
          list(
            struct({ offset: offsetSchema, timeMs: integer(0, Number.MAX_SAFE_INTEGER) }),
            ARRIVAL_MARKS_MAX,
          ),
        ),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    ...sessionResponseFields,
    /** Pushes follow for at least 100 ms, so a follower with nothing to list may hold its next fetch back for that long. */
    windowStands: optional(boolean()),
  }),
  payload: { response: 'the record batches of the partitions, one after the other' },
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'STALE_BROKER_EPOCH',
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_MOVED_TO_TIERED_STORAGE',
    'REPLICA_INCOMPLETE',
    'OFFSET_NOT_AVAILABLE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
    'INVALID_REQUEST',
    'FETCH_SESSION_ID_NOT_FOUND',
    'INVALID_FETCH_SESSION_EPOCH',
  ],
})

const noResponse = struct({})

/** Reports an fsync during a long-poll fetch. An empty partition list means that the follower is alive but cannot fetch. */
export const flushNotification = defineApi({
  key: 51,
  name: 'flushed-note',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: true,
  doc: 'Notifies the leader that this follower has fsynced its log up to the offset.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    partitions: list(
      struct({
        ...partitionFields,
        leaderEpoch: leaderEpochSchema,
        flushedOffset: offsetSchema,
        /** The follower's log end offset, after a response with `continuesAt`. No fetch reports it then. */
        logEndOffset: optional(offsetSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Whether the follower's disk is full. */
    diskFull: withFallback(boolean(), false),
    /** As in `replica-fetch`. */
    diskFault: optional(diskFaultSchema),
  }),
  response: noResponse,
  errors: [],
})

/** Pushes a new high watermark to followers whose long-poll fetch is pending, on the same connection. */
export const highWatermarkNotification = defineApi({
  key: 52,
  name: 'high-watermark-note',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: true,
  doc: 'Sends followers a new high watermark that no fetch response has carried, so that idle followers do not lag one fetch behind.',
  request: struct({
    partitions: list(
      struct({ ...partitionFields, leaderEpoch: leaderEpochSchema, highWatermark: offsetSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: noResponse,
  errors: [],
})

/** A replica sends this to the others before it removes tombstones or transaction markers (ADR 58). */
export const compactionProgress = defineApi({
  key: 71,
  name: 'compaction-progress',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Returns how far the replicas of this broker are compacted, and asks those that are behind to catch up.',
  request: struct({
    partitions: list(
      struct({
        ...partitionFields,
        leaderEpoch: leaderEpochSchema,
        /** The sender has expired tombstones or markers below this offset. */
        wantedBelow: offsetSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** In request order, the offset below which the replica needs no tombstone or marker; 0 in another leader epoch. */
    cleanedBelow: list(offsetSchema, PARTITIONS_PER_REQUEST_MAX),
  }),
  errors: [],
})

/**
 * Gets an intact copy of corrupt records from another replica, or its batches for a comparison. Any replica can serve this, not only the
 * leader, because offset and leader epoch identify a batch.
 */
export const replicaRead = defineApi({
  key: 70,
  name: 'replica-read',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Reads record batches for the repair of a corrupt log. It does not count as a fetch of a follower.',
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The first batch returned contains this offset. */
    offset: offsetSchema,
    /** The exclusive end offset. Batches beyond it are omitted, except the first. */
    endOffset: offsetSchema,
    /** The first batch is returned even if it is larger. */
    maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
  }),
  response: struct({
    error: errorOrNoneSchema,
    batchesBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
    /** Compaction may have removed records below this offset. */
    compactedBelow: offsetSchema,
    /** No record needs a tombstone or a marker below this offset. */
    cleanedBelow: withFallback(offsetSchema, 0),
    /** Tombstones and markers below this offset may be missing. */
    removedBelow: withFallback(offsetSchema, 0),
  }),
  payload: { response: 'the record batches' },
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'OFFSET_OUT_OF_RANGE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
  ],
})
