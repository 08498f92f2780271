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
} from '../model/id-schemas.ts'
import { kafkaAddressSchema } from '../model/kafka-address.ts'
import {
  DROPPED_TAILS_MAX,
  METADATA_SNAPSHOT_MAX_BYTES,
  NODES_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  REPLICAS_PER_BROKER_MAX,
} from '../model/limits.ts'
import { METADATA_VERSION, metadataVersionSchema } from '../model/metadata-forms.ts'
import { rackSchema } from '../model/rack.ts'
import {
  boolean,
  bytes,
  integer,
  list,
  nullable,
  struct,
  text,
  withFallback,
  withUnwrittenFallback,
} from '../schema/schema.ts'
import { defineApi } from './api.ts'

/** The connection has proved the broker id; a message cannot name another one (SEC-33). */
export const registerBroker = defineApi({
  key: 54,
  name: 'register-broker',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Registers a new run of a broker once the run before it is fenced and silent. The broker starts fenced, with a new broker epoch.',
  request: struct({
    incarnationId: incarnationIdSchema,
    directoryId: directoryIdSchema,
    /** The URL at which clients and other brokers reach it. */
    url: text(500),
    /** The broker epoch of the last run, from the data directory; null for a new directory. */
    previousBrokerEpoch: nullable(brokerEpochSchema),
    /** Whether the last run fsynced every log before it ended: its clean-shutdown marker exists and fits the epoch. */
    cleanShutdown: boolean(),
    /** Its broker.rack, which it shares with the brokers that can fail together with it; null: none. */
    rack: rackSchema,
    /** The newest metadata version that the broker reads. */
    metadataVersion: withUnwrittenFallback(metadataVersionSchema, 0),
  }),
  response: struct({ brokerEpoch: brokerEpochSchema }),
  errors: [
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
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Keeps the session of a broker alive, tells its state, and asks to be unfenced or to stop.',
  request: struct({
    brokerEpoch: brokerEpochSchema,
    /** The last metadata offset that this broker has applied. */
    metadataOffset: metadataOffsetSchema,
    /** The broker has applied its registration and opened its logs, and is ready to serve. */
    wantUnfenced: boolean(),
    /** The broker wants to stop; the controller moves its leaderships first. */
    wantShutdown: boolean(),
    /** Missing or damaged logs. They leave the ISR in the batch that unfences the broker. */
    offlineLogs: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /**
     * Logs with damaged records but without missing offsets. They leave the ISR, and stop leading, if the ISR has another member
     * that serves. Each heartbeat lists them until they are repaired.
     */
    damagedLogs: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /**
     * Logs that lost their end at an unclean start: a torn tail and a damaged end look the same. They are elected only when no other
     * eligible replica is available. Reported ones stay in the list.
     */
    droppedTails: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch of the last batch that is left; -1 if none is. */
        leaderEpoch: leaderEpochOrNoneSchema,
        /** The exclusive end of the log now. */
        endOffset: offsetSchema,
      }),
      DROPPED_TAILS_MAX,
    ),
    /** As in register-broker. The controller of the registration may have been too old to store it. */
    metadataVersion: withFallback(metadataVersionSchema, 0),
    /** Brokers that do not answer this one. Empty while it has no reason to ask them. */
    unreachable: withFallback(list(nodeIdSchema, NODES_MAX), []),
    /** The disk of the broker is full: other replicas lead instead, if they can. */
    diskFull: withFallback(boolean(), false),
    /** host:port of its Kafka listener; null: none. */
    kafkaAddress: kafkaAddressSchema,
    /** The replicas that fit into the memory of the broker. The controller places no more on it. */
    replicasMax: withUnwrittenFallback(integer(0, Number.MAX_SAFE_INTEGER), REPLICAS_PER_BROKER_MAX),
  }),
  response: struct({ fenced: boolean(), mayShutDown: boolean() }),
  errors: ['NOT_CONTROLLER', 'BROKER_ID_NOT_REGISTERED', 'STALE_BROKER_EPOCH'],
})

/** Each entry of the answer is one committed batch of metadata records, so the version is the metadata version. */
export const fetchMetadata = defineApi({
  key: 56,
  name: 'fetch-metadata',
  version: METADATA_VERSION,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Reads the committed metadata log from an offset on. Parks up to maxWaitMs until a new entry is committed.',
  request: struct({
    /** The first metadata offset to read; from 1. */
    fromOffset: metadataOffsetSchema,
    maxWaitMs: integer(0, 60_000),
    maxBytes: integer(1, 4 * 1024 * 1024),
  }),
  response: struct({
    controllerId: nodeIdSchema,
    controllerTerm: integer(0, Number.MAX_SAFE_INTEGER),
    /** The last committed offset that the controller knows. */
    committedOffset: metadataOffsetSchema,
    /** Entries from fromOffset on, without gaps; null for an empty leader-change entry. */
    entries: list(nullable(bytes(0, 4 * 1024 * 1024)), 100_000),
    /** Set if the log starts above fromOffset: the snapshot to read first. The answer has no entries then. */
    snapshot: nullable(
      struct({
        /** The last metadata offset that the snapshot covers. */
        metadataOffset: metadataOffsetSchema,
        /** The Raft term of that entry. */
        term: integer(0, Number.MAX_SAFE_INTEGER),
        /** Bytes of the whole snapshot. */
        sizeBytes: integer(1, METADATA_SNAPSHOT_MAX_BYTES),
      }),
    ),
  }),
  errors: ['NOT_CONTROLLER', 'OFFSET_OUT_OF_RANGE', 'UNSUPPORTED_VERSION'],
})

export const fetchSnapshot = defineApi({
  key: 59,
  name: 'fetch-snapshot',
  version: METADATA_VERSION,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Reads a part of the snapshot that fetch-metadata named: record batches, each record a piece of the metadata.',
  request: struct({
    /** The metadata offset of the snapshot, from fetch-metadata. */
    metadataOffset: metadataOffsetSchema,
    /** The term of the snapshot, from fetch-metadata. */
    term: integer(0, Number.MAX_SAFE_INTEGER),
    /** The position in the snapshot at which the part starts. */
    position: integer(0, METADATA_SNAPSHOT_MAX_BYTES),
    /** The largest part to send. */
    maxBytes: integer(1, 1024 * 1024),
  }),
  response: struct({
    /** The bytes from the position on; empty at the end. */
    part: bytes(0, 1024 * 1024),
  }),
  errors: ['NOT_CONTROLLER', 'SNAPSHOT_NOT_FOUND', 'POSITION_OUT_OF_RANGE'],
})
