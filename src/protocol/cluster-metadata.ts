import {
  clusterIdSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../model/id-schemas.ts'
import {
  NODES_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  REPLICAS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_REQUEST_MAX,
} from '../model/limits.ts'
import { rackSchema } from '../model/rack.ts'
import {
  boolean,
  list,
  nullable,
  struct,
  text,
  withFallback,
  withUnwrittenFallback,
} from '../schema/schema.ts'
import { defineApi } from './api.ts'
import { errorOrNoneSchema } from './error-schema.ts'

export const nodeListSchema = list(nodeIdSchema, REPLICAS_MAX)

const partitionMetadataSchema = struct({
  partition: partitionIndexSchema,
  /** null while no eligible replica is alive. */
  leader: nullable(nodeIdSchema),
  leaderEpoch: leaderEpochSchema,
  partitionEpoch: partitionEpochSchema,
  replicas: nodeListSchema,
  isr: nodeListSchema,
  /** Replicas outside of the ISR that hold every committed record. They are elected when no member of the ISR is alive. */
  elr: nodeListSchema,
  /** Replicas that left the ISR or the ELR since the ISR became too small. They may lack committed records. */
  lastKnownElr: nodeListSchema,
  /** Members of the ELR that lost the end of their logs at an unclean start. They lead only if all members did. */
  cutOff: nodeListSchema,
  /** Observers among the replicas: they copy records asynchronously and join no ISR. */
  observers: nodeListSchema,
})

const topicMetadataSchema = struct({
  error: errorOrNoneSchema,
  name: text(TOPIC_NAME_MAX_CHARACTERS),
  /** null where error is set. */
  topicId: nullable(topicIdSchema),
  configs: list(struct({ name: text(200), value: text(1_000) }), 100),
  partitions: list(partitionMetadataSchema, PARTITIONS_PER_TOPIC_MAX),
})

export const clusterMetadata = defineApi({
  key: 3,
  name: 'cluster-metadata',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Lists the brokers, the controller and the topics as this broker knows them.',
  request: struct({
    /** null: all topics. An empty list: no topics, only the cluster. */
    topics: nullable(list(text(TOPIC_NAME_MAX_CHARACTERS), TOPICS_PER_REQUEST_MAX)),
  }),
  response: struct({
    clusterId: clusterIdSchema,
    /** The metadata offset that the broker has applied; an answer with a lower one is older. */
    metadataOffset: metadataOffsetSchema,
    /** null while this broker has no contact with an active controller: its metadata is then stale. */
    controllerId: nullable(nodeIdSchema),
    brokers: list(
      struct({
        brokerId: nodeIdSchema,
        url: text(500),
        fenced: boolean(),
        isController: boolean(),
        /** Its broker.rack; null: none. */
        rack: rackSchema,
        /** Whether it is cordoned: it gets no new replicas. */
        cordoned: withUnwrittenFallback(boolean(), false),
      }),
      NODES_MAX,
    ),
    topics: list(topicMetadataSchema, 100_000),
    /** Whether rules left topics out of the list of all. Only a caller who may describe the cluster learns it. */
    hidesTopics: withUnwrittenFallback(boolean(), false),
  }),
  errors: ['BROKER_FENCED'],
})

/** A broker sends it to every client, so that clients fail over without waiting for an error. */
export const metadataChanged = defineApi({
  key: 4,
  name: 'metadata-changed',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'A hint of a broker: these partitions have a new leader, these topics have new settings. A client ignores a partition if it knows the same or a higher leader epoch.',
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
    /** Topics with changed settings; a client that uses one asks for its metadata. */
    configuredTopics: withFallback(list(topicIdSchema, TOPICS_PER_REQUEST_MAX), []),
  }),
  response: struct({}),
  errors: [],
})
