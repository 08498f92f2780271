// How a client learns the brokers, topics and partition leaders. It requests them from any broker, as with Kafka's Metadata request.
// Brokers also push changes to their clients. A broker without contact to the controller polls the other brokers with the same request.
import {
  boolean,
  list,
  nullable,
  optional,
  struct,
  text,
  withFallback,
  withOmittedFallback,
} from '../../base/schema.ts'
import { hostSchema, rackSchema } from '../../model/broker-location.ts'
import {
  clusterIdSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { keyCheckSchema } from '../../model/key-check.ts'
import {
  LISTENER_NAME_MAX_CHARACTERS,
  NODES_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  REPLICAS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_REQUEST_MAX,
} from '../../model/limits.ts'
import { replicationFactorSchema, topicReplicationSchema } from '../../model/topic-replication.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'

/** The topic configs that producers check records against, and that tables depend on. */
export const PRODUCER_CONFIGS: readonly string[] = [
  'max.message.bytes',
  'cleanup.policy',
  'key.index',
  'delete.retention.ms',
]

export const nodeListSchema = list(nodeIdSchema, REPLICAS_MAX)

const partitionMetadataSchema = struct({
  partition: partitionIndexSchema,
  /** null while no eligible replica is alive. */
  leader: nullable(nodeIdSchema),
  leaderEpoch: leaderEpochSchema,
  partitionEpoch: partitionEpochSchema,
  replicas: nodeListSchema,
  isr: nodeListSchema,
  /** Eligible leader replicas: outside the ISR, but with every committed record. One is elected if no ISR member is alive. */
  elr: nodeListSchema,
  /** Replicas that left the ISR or ELR while the ISR was below its minimum size. They may lack committed records. */
  lastKnownElr: nodeListSchema,
  /** ELR members whose log was truncated after an unclean shutdown. One is elected only if every ELR member was truncated. */
  cutOff: nodeListSchema,
  /** The replicas that are observers: they replicate asynchronously and never join the ISR. */
  observers: nodeListSchema,
  /** The replication factor once the replicas have moved. Absent if it equals the number of non-observer replicas. */
  targetReplicationFactor: optional(replicationFactorSchema),
})

const topicMetadataSchema = struct({
  error: errorOrNoneSchema,
  name: text(TOPIC_NAME_MAX_CHARACTERS),
  /** null if `error` is set. */
  topicId: nullable(topicIdSchema),
  /** The topic's overrides, and the cluster-wide defaults that producers need. */
  configs: list(
    struct({
      name: text(200),
      value: text(1_000),
      /** The value as it was set, if `value` is a lower one that is in effect: `max.message.bytes` above 8 MiB. */
      configured: withOmittedFallback(nullable(text(1_000)), null),
      /** The value is a cluster-wide default, not an override. */
      isInherited: withOmittedFallback(boolean(), false),
    }),
    100,
  ),
  partitions: list(partitionMetadataSchema, PARTITIONS_PER_TOPIC_MAX),
  /** Absent unless the owner chose the replication factor, or it is being changed. */
  replication: optional(topicReplicationSchema),
  /** Whether retention deletes records by age or size. */
  expiresRecords: optional(boolean()),
  /** Present while the topic waits for the key index, or after that was refused. */
  keyCheck: optional(keyCheckSchema),
})

export const clusterMetadata = defineApi({
  key: 3,
  name: 'cluster-metadata',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the brokers, the controller and the topics as this broker knows them.',
  request: struct({
    /** null: all topics. An empty list: no topics, only the cluster. */
    topics: nullable(list(text(TOPIC_NAME_MAX_CHARACTERS), TOPICS_PER_REQUEST_MAX)),
    /** The caller checks `controllerId` and tries other brokers by itself, so a cut-off broker need not refuse it. */
    allowsStale: optional(boolean()),
  }),
  response: struct({
    clusterId: clusterIdSchema,
    /** The metadata offset that the broker has applied; a response with a lower one is older. */
    metadataOffset: metadataOffsetSchema,
    /** null while this broker has no contact with an active controller: its metadata is then stale. */
    controllerId: nullable(nodeIdSchema),
    brokers: list(
      struct({
        brokerId: nodeIdSchema,
        /** The broker's address on the listener that the client used. */
        url: text(500),
        fenced: boolean(),
        isController: boolean(),
        /** The broker's broker.rack; null if it has none. */
        rack: rackSchema,
        /** A cordoned broker is assigned no new replicas. True for a standby, so that no tool plans any for it. */
        cordoned: withOmittedFallback(boolean(), false),
        /** The listener that the client used; null if it has no name. */
        listener: withOmittedFallback(
          nullable(
            struct({
              name: text(LISTENER_NAME_MAX_CHARACTERS),
              /** The broker lacks this listener, so `url` is that of its inter-broker listener. */
              isMissing: boolean(),
            }),
          ),
          null,
        ),
        /** True for a standby, which has a copy of every partition without being among its replicas. */
        isStandby: optional(boolean()),
        /** The broker's broker.host; absent if it is unknown. */
        host: hostSchema,
      }),
      NODES_MAX,
    ),
    topics: list(topicMetadataSchema, 100_000),
    /** Whether ACLs filtered topics out of the full list. Reported only to callers that may describe the cluster. */
    hidesTopics: withOmittedFallback(boolean(), false),
  }),
  errors: ['BROKER_FENCED'],
})

/** Brokers push this to every client, so that clients fail over without waiting for an error. */
export const metadataChanged = defineApi({
  key: 4,
  name: 'metadata-changed',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'Notifies clients of new partition leaders and changed topic configs. A client ignores a partition if it knows the same or a higher leader epoch.',
  request: struct({
    metadataOffset: metadataOffsetSchema,
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        leader: nullable(nodeIdSchema),
        leaderEpoch: leaderEpochSchema,
      }),
      PARTITIONS_PER_TOPIC_MAX,
    ),
    /** Topics that were reconfigured or deleted, or whose leaders this broker cannot confirm. A client that uses one refreshes it. */
    configuredTopics: withFallback(list(topicIdSchema, TOPICS_PER_REQUEST_MAX), []),
  }),
  response: struct({}),
  errors: [],
})
