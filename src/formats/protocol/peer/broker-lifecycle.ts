// The requests that every broker sends to the active controller. A broker registers once for each incarnation (one run of its process), and
// then sends heartbeats to keep its session. It follows the metadata log with `fetch-metadata`, and fetches a snapshot first if the entries
// that it needs are gone.
//
// With `applied`, the broker shows the latest metadata that it has seen. A controller that lacks this metadata, for example because its
// disk was rolled back, refuses the broker (ADR 93).
//
// A standby is a broker that copies every partition without being among its replicas. Its consistent point is the set of end offsets to
// which a recovery there would go back. A sidelined broker leaves its work to others, because its disk is much worse than theirs.
import {
  boolean,
  bytes,
  integer,
  list,
  nullable,
  optional,
  struct,
  text,
  withFallback,
  withOmittedFallback,
} from '../../../base/schema.ts'
import { advertisedListenersSchema, kafkaAddressSchema } from '../../../model/broker-addresses.ts'
import { hostSchema, rackSchema } from '../../../model/broker-location.ts'
import { diskReportSchema } from '../../../model/disk-space.ts'
import {
  brokerEpochSchema,
  directoryIdSchema,
  incarnationIdSchema,
  leaderEpochOrNoneSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import {
  METADATA_SNAPSHOT_MAX_BYTES,
  NODES_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  REPLICAS_PER_BROKER_MAX,
  REPORTED_TRUNCATED_LOGS_MAX,
} from '../../../model/limits.ts'
import { METADATA_VERSION, metadataVersionSchema } from '../../../model/metadata-format-changes.ts'
import { metadataPositionSchema } from '../../../model/metadata-lineage.ts'
import { controllerTimeSchema, standbyReportSchema } from '../../../model/standby/standby-status.ts'
import { internalTopicFactorsSchema } from '../../../model/topic-replication.ts'
import { logConflictSchema } from '../../../model/unclean-election.ts'
import { vitalsSchema } from '../../../model/vitals.ts'
import { defineApi } from '../api.ts'
import { configListSchema } from '../topics.ts'

/** The broker id comes from the authenticated connection, so a request cannot impersonate another broker (SEC-33). */
export const registerBroker = defineApi({
  key: 54,
  name: 'register-broker',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Registers a new broker incarnation once the previous one is fenced and silent. The broker starts fenced, with a new broker epoch.',
  request: struct({
    incarnationId: incarnationIdSchema,
    directoryId: directoryIdSchema,
    /** The URL at which clients and other brokers reach the registering broker. */
    url: text(500),
    /** The broker epoch of the previous incarnation, from the data directory; null for a new directory. */
    previousBrokerEpoch: nullable(brokerEpochSchema),
    /** Whether the previous incarnation fsynced every log: its clean-shutdown marker exists and matches the epoch. */
    cleanShutdown: boolean(),
    /** The broker's broker.rack; null if it has none. */
    rack: rackSchema,
    /** The highest metadata version that the broker supports. */
    metadataVersion: withOmittedFallback(metadataVersionSchema, 0),
    /** The latest committed metadata that the broker has seen, also before a restart. A controller that lacks it refuses. */
    applied: optional(metadataPositionSchema),
    /** The broker's broker.host; absent if it is unknown. */
    host: hostSchema,
  }),
  response: struct({ brokerEpoch: brokerEpochSchema }),
  errors: [
    'INCONSISTENT_CLUSTER_ID',
    'NOT_CONTROLLER',
    'DUPLICATE_BROKER_REGISTRATION',
    'INVALID_REQUEST',
    'REQUEST_TIMED_OUT',
    'UNSUPPORTED_VERSION',
  ],
})

export const brokerHeartbeat = defineApi({
  key: 55,
  name: 'broker-heartbeat',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Keeps the session of a broker alive, reports its state, and requests unfencing or shutdown.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    /** The last metadata offset that this broker has applied. */
    metadataOffset: metadataOffsetSchema,
    /** The broker has applied its registration and opened its logs, and is ready to serve. */
    wantUnfenced: boolean(),
    /** The broker requests a controlled shutdown; the controller moves its partition leaderships first. */
    wantShutdown: boolean(),
    /** Missing or corrupt logs. They are removed from the ISR atomically with unfencing the broker. */
    offlineLogs: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /**
     * Logs with corrupt records but no missing offsets. They leave the ISR and lose leadership if another ISR member is
     * available. Every heartbeat lists them until they are repaired.
     */
    damagedLogs: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /**
     * Logs whose tail was truncated in recovery after an unclean shutdown (a torn write is indistinguishable from corruption).
     * These replicas are elected only as a last resort. Later heartbeats repeat them.
     */
    droppedTails: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch of the last remaining batch; -1 if there is none. */
        leaderEpoch: leaderEpochOrNoneSchema,
        /** The log end offset after the truncation. */
        endOffset: offsetSchema,
      }),
      REPORTED_TRUNCATED_LOGS_MAX,
    ),
    /** The highest metadata version that the broker supports. A controller of 0.6.0 stores it with the broker. */
    metadataVersion: withFallback(metadataVersionSchema, 0),
    /** The brokers that this broker cannot reach. Empty unless it is probing its peers. */
    unreachable: withFallback(list(nodeIdSchema, NODES_MAX), []),
    /** The broker's disk is full: leadership moves to other replicas if possible. */
    diskFull: withFallback(boolean(), false),
    /** host:port of the broker's Kafka listener; null if it has none. */
    kafkaAddress: kafkaAddressSchema,
    /** How many replicas fit into the broker's memory. The controller assigns it no more than that. */
    replicasMax: withOmittedFallback(integer(0, Number.MAX_SAFE_INTEGER), REPLICAS_PER_BROKER_MAX),
    /** Has no effect. It only keeps the positions of the later fields. */
    wantsJournal: withOmittedFallback(boolean(), false),
    /** The addresses of the broker's named listeners; null if it has none. */
    listeners: advertisedListenersSchema,
    /** The topic defaults in the broker's configuration, by their broker names; null if it has none. */
    topicDefaults: withOmittedFallback(nullable(configListSchema), null),
    /** The replication factors of the internal topics in the broker's configuration. */
    internalTopicFactors: optional(internalTopicFactorsSchema),
    /** Sent while the broker is fenced: whether it has eligible logs that no other replica has confirmed since an unclean start. */
    uncleanStart: optional(boolean()),
    /** The partitions whose leader lacks records of another replica; absent if there are none. */
    logConflicts: optional(list(logConflictSchema, PARTITIONS_PER_REQUEST_MAX)),
    /** Sent by a standby: its report on its consistent point. */
    standby: optional(standbyReportSchema),
    /** Sent by a standby: the last `controllerTime` that it got, plus the time since then. */
    sentAfter: optional(controllerTimeSchema),
    /** The broker's broker.host, which a controller of 0.6.0 may not have stored at registration; absent if it is unknown. */
    host: hostSchema,
    /** As in `register-broker`. A controller on an old disk must report the conflict, and not that the broker is unknown. */
    applied: optional(metadataPositionSchema),
    /** The free space, which decides where new replicas go; absent if it is unknown. */
    disk: optional(diskReportSchema),
    /** Whether the broker has sidelined itself because of its disk, and whether it lacks CPU time. */
    vitals: optional(vitalsSchema),
  }),
  response: struct({
    fenced: boolean(),
    mayShutDown: boolean(),
    /** Always true in response to `logConflicts`. Without it, a broker of 0.6.0 would not wait for a comparison of logs. */
    comparesLogs: optional(boolean()),
    /**
     * The controller's clock, sent in response to `standby`. The standby echoes it in `sentAfter`, so that a report which was delayed on
     * the link does not look newer than it is.
     */
    controllerTime: optional(controllerTimeSchema),
    /** One broker cannot reach another. The receiver should test its own links, so that the controller can tell whose fault that is. */
    probesPeers: optional(boolean()),
  }),
  errors: ['NOT_CONTROLLER', 'BROKER_ID_NOT_REGISTERED', 'STALE_BROKER_EPOCH'],
})

/** The response contains committed metadata record batches, so the API version is the metadata version. */
export const fetchMetadata = defineApi({
  key: 56,
  name: 'fetch-metadata',
  effect: 'read',
  version: METADATA_VERSION,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Reads the committed metadata log from an offset on. Parks up to maxWaitMs until a new entry is committed.',
  request: struct({
    /** The first metadata offset to read; metadata offsets start at 1. */
    fromOffset: metadataOffsetSchema,
    maxWaitMs: integer(0, 60_000),
    maxBytes: integer(1, 4 * 1024 * 1024),
    /** The latest committed metadata that the broker has seen, also before a restart. A controller that lacks it refuses. */
    applied: optional(metadataPositionSchema),
    /** How many of the entries just before fromOffset were empty. `applied` does not cover them. */
    emptyEntries: optional(integer(1, Number.MAX_SAFE_INTEGER)),
  }),
  response: struct({
    controllerId: nodeIdSchema,
    controllerTerm: integer(0, Number.MAX_SAFE_INTEGER),
    /** The last committed offset that the controller knows. */
    committedOffset: metadataOffsetSchema,
    /** Entries from fromOffset on, without gaps; null for an empty leader-change entry. */
    entries: list(nullable(bytes(0, 4 * 1024 * 1024)), 100_000),
    /** Set if the log starts after fromOffset: the snapshot to fetch first. `entries` is then empty. */
    snapshot: nullable(
      struct({
        /** The last metadata offset that the snapshot covers. */
        metadataOffset: metadataOffsetSchema,
        /** The Raft term of the snapshot's last entry. */
        term: integer(0, Number.MAX_SAFE_INTEGER),
        /** Total size of the snapshot. */
        sizeBytes: integer(1, METADATA_SNAPSHOT_MAX_BYTES),
      }),
    ),
    /** The last committed entry that has records. */
    committed: optional(metadataPositionSchema),
    /** Set if `entries` start before fromOffset, because this log has records where the broker has applied an empty entry. */
    firstOffset: optional(metadataOffsetSchema),
  }),
  errors: ['NOT_CONTROLLER', 'OFFSET_OUT_OF_RANGE', 'INCONSISTENT_CLUSTER_ID', 'UNSUPPORTED_VERSION'],
})

export const fetchSnapshot = defineApi({
  key: 59,
  name: 'fetch-snapshot',
  effect: 'read',
  version: METADATA_VERSION,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Reads a part of the snapshot that fetch-metadata named: record batches, each record a piece of the metadata.',
  request: struct({
    /** The metadata offset of the snapshot, from fetch-metadata. */
    metadataOffset: metadataOffsetSchema,
    /** The term of the snapshot, from fetch-metadata. */
    term: integer(0, Number.MAX_SAFE_INTEGER),
    /** The byte position in the snapshot to read from. */
    position: integer(0, METADATA_SNAPSHOT_MAX_BYTES),
    /** Maximum bytes to return. */
    maxBytes: integer(1, 1024 * 1024),
  }),
  response: struct({
    /** The bytes from `position` on; empty at the end of the snapshot. */
    part: bytes(0, 1024 * 1024),
  }),
  errors: ['NOT_CONTROLLER', 'SNAPSHOT_NOT_FOUND', 'POSITION_OUT_OF_RANGE'],
})
