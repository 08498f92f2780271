// The changes that brokers send to the controller to carry out a restore. `begin` adds the restore to the metadata. Each `step` then
// creates a part of the backup's metadata, such as topics or ACLs, because all of it can exceed one metadata batch. A restored partition
// first reads its history (the records from the backup) from the backup's store, its source. `finish` reports the partitions that no longer
// need that source, and `end` completes the restore.
import { boolean, type Infer, integer, list, optional, struct, text, union } from '../../base/schema.ts'
import { aclSchema } from '../acls.ts'
import { leaderEpochSchema, nodeIdSchema, partitionIndexSchema, topicIdSchema } from '../id-schemas.ts'
import { GROUP_NAME_MAX_CHARACTERS, NODES_MAX, REPLICAS_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { quotaEntitySchema, quotaValuesSchema } from '../quotas.ts'
import { credentialsSchema, userNameSchema } from '../users.ts'
import { remoteRangeSchema } from './remote-log.ts'
import {
  PRODUCER_ID_BASE_MAX,
  restoreConfigsSchema,
  restoredGroupsSchema,
  restoreStateSchema,
  restoreWarningsSchema,
} from './restore-state.ts'

/** The entries of a list in one change. The records of this many partitions fit in a metadata batch. */
export const RESTORE_STEP_ENTRIES_MAX = 2_000

const topicPartSchema = struct({
  /** The id in this cluster. */
  topicId: topicIdSchema,
  /** The name in this cluster. */
  name: text(TOPIC_NAME_MAX_CHARACTERS),
  /** The configs that are set on the topic. */
  overrides: restoreConfigsSchema,
  /** The defaults of the original cluster that applied to it. */
  inherited: restoreConfigsSchema,
  /** The replication factor in the original cluster, without observers. */
  replicationFactor: integer(1, REPLICAS_MAX),
  /** The observers of each partition in the original cluster. */
  observerCount: integer(0, REPLICAS_MAX),
  /** The index of the first of `partitions`; 0 unless a large topic takes several steps. */
  firstPartition: partitionIndexSchema,
  /** Consecutive partitions. */
  partitions: list(
    struct({
      /** The partition's first leader epoch, which is above all epochs of its history. */
      leaderEpoch: leaderEpochSchema,
      /** The key prefix of the original partition. */
      directory: text(200),
      /** The history. */
      range: remoteRangeSchema,
    }),
    RESTORE_STEP_ENTRIES_MAX,
  ),
  /** The replication factor that the topic's owner had asked for, if any. */
  requestedReplicationFactor: optional(integer(1, REPLICAS_MAX)),
})

export type RestoredTopicPart = Infer<typeof topicPartSchema>

const stepSchema = union({
  /** The dynamic configs of all brokers, with the topic defaults. */
  'broker-configs': struct({
    /** The configs in the backup. */
    configs: restoreConfigsSchema,
  }),
  /** ACLs. */
  acls: struct({
    /** Some of those in the backup. */
    acls: list(aclSchema, RESTORE_STEP_ENTRIES_MAX),
  }),
  /** Users. */
  users: struct({
    /** Some of those in the backup. */
    users: list(
      struct({
        /** The user name. */
        name: userNameSchema,
        /** One for each SCRAM mechanism. */
        credentials: credentialsSchema,
      }),
      RESTORE_STEP_ENTRIES_MAX,
    ),
  }),
  /** Quotas. */
  quotas: struct({
    /** Some of those in the backup. */
    quotas: list(
      struct({
        /** The clients that the quotas apply to. */
        entity: quotaEntitySchema,
        /** The limits. */
        values: quotaValuesSchema,
      }),
      RESTORE_STEP_ENTRIES_MAX,
    ),
  }),
  /** Group configs. */
  groups: struct({
    /** Some of those in the backup. */
    groups: list(
      struct({ groupId: text(GROUP_NAME_MAX_CHARACTERS), configs: restoreConfigsSchema }),
      RESTORE_STEP_ENTRIES_MAX,
    ),
  }),
  /** Topics with their partitions. */
  topics: struct({
    /** At most one part of each topic. */
    topics: list(topicPartSchema, RESTORE_STEP_ENTRIES_MAX),
  }),
})

export type RestoreStep = Infer<typeof stepSchema>

// The free space of the brokers. With it, the controller decides which topics of a step are downloaded to the brokers' disks, if the
// restore downloads only what fits. The other topics stay in the object store.
const diskBudgetSchema = struct({
  /** The brokers that know their free space. */
  brokers: list(
    struct({
      brokerId: nodeIdSchema,
      /** The free space above the disk reserve. */
      spareBytes: integer(0, Number.MAX_SAFE_INTEGER),
    }),
    NODES_MAX,
  ),
  /** What each broker may get from later steps that must be downloaded. */
  reservedBytes: integer(0, Number.MAX_SAFE_INTEGER),
})

export type DiskBudget = Infer<typeof diskBudgetSchema>

export const restoreChangeSchema = union({
  /** Adds the restore, unless it exists. */
  begin: struct({
    /** Its first state. */
    restore: restoreStateSchema,
    /** The most replicas that one of its partitions had. */
    replicaCount: integer(0, REPLICAS_MAX),
    /** No block of producer ids in the backup has a higher number. */
    lastProducerIdBlock: integer(0, PRODUCER_ID_BASE_MAX),
    /** Whether ACLs are restored. */
    hasAcls: boolean(),
  }),
  /** Creates a part of the metadata. */
  step: struct({
    /** From 0. A step is ignored unless it is the next one. */
    index: integer(0, Number.MAX_SAFE_INTEGER),
    /** Whether all metadata exists after it. */
    isLast: boolean(),
    /** What to create. */
    step: stepSchema,
    /** Decides which of its topics fit. */
    disks: optional(diskBudgetSchema),
    /** The result of restoring the progress of groups, which precedes the first step. */
    progress: optional(struct({ groups: restoredGroupsSchema, warnings: restoreWarningsSchema })),
  }),
  /** Removes the source of partitions. */
  finish: struct({
    /** The partitions that are copied or downloaded, each with the epoch of the leader that says so. */
    partitions: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema, leaderEpoch: leaderEpochSchema }),
      RESTORE_STEP_ENTRIES_MAX,
    ),
  }),
  /** Ends a restore whose backup no partition needs. */
  end: struct({}),
  /** Ends a restore whose backup only internal topics need, which lose their history. */
  cancel: struct({}),
})

export type RestoreChange = Infer<typeof restoreChangeSchema>

/** The changes of restored records that are read in place, from the object store. They can come long after the restore. */
export const inPlaceChangeSchema = union({
  /** Records what the operator wants. */
  choose: struct({
    /** The topic. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** Whether to download the records, or to keep them in place. */
    download: boolean(),
  }),
  /** Drops the objects of partitions. */
  finish: struct({
    /** The partitions whose replicas all have the records, each with the epoch of the leader that says so. */
    partitions: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema, leaderEpoch: leaderEpochSchema }),
      RESTORE_STEP_ENTRIES_MAX,
    ),
  }),
})

export type InPlaceChange = Infer<typeof inPlaceChangeSchema>
