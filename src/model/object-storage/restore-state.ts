// What the cluster metadata holds about one restore, so that any broker can resume it. A restore first creates the backup's metadata in
// steps, and then copies or downloads the history, which is the records from the backup. Records that stay in the object store, and are
// read from there, are in place. The backup's *cut* is the consistent set of end offsets at which it was taken.
//
// Brokers carry out a restore by sending changes to the controller. `begin` adds the restore to the metadata. Each `step` then creates a
// part of the backup's metadata, such as topics or ACLs, because all of it can exceed one metadata batch. A restored partition first reads
// its history from the backup's store, its source. `finish` reports the partitions that no longer need that source, and `end` completes the
// restore.
import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import { aclSchema } from '../acls.ts'
import { VltavaError } from '../errors.ts'
import {
  clusterIdSchema,
  leaderEpochSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../id-schemas.ts'
import type { TopicId } from '../ids.ts'
import { GROUP_NAME_MAX_CHARACTERS, NODES_MAX, REPLICAS_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { quotaEntitySchema, quotaValuesSchema } from '../quotas.ts'
import { credentialsSchema, userNameSchema } from '../users.ts'
import { BACKUP_NAME_FORMAT, backupIdSchema } from './backup-state.ts'
import { remoteRangeSchema, storeUrlSchema } from './remote-log.ts'

/** Restores in the metadata. A new one replaces the oldest that has ended. */
export const RESTORES_MAX = 50
/** The length of a problem or a warning. */
export const RESTORE_MESSAGE_MAX_CHARACTERS = 1_000
const RESTORE_WARNINGS_MAX = 10
/** The restored groups that the state lists by name. It only counts the others. */
export const RESTORE_GROUP_NAMES_MAX = 10
/** The bound of the `producer-id-base-raised` record, which keeps producer ids below 2^53. */
export const PRODUCER_ID_BASE_MAX = 2 ** 32

const count = integer(0, Number.MAX_SAFE_INTEGER)

/** A restore id becomes part of an object's key. */
export const restoreIdSchema = text(32, BACKUP_NAME_FORMAT)
export const restoreMessageSchema = text(RESTORE_MESSAGE_MAX_CHARACTERS)
export const restoreConfigsSchema = list(struct({ name: text(200), value: text(1_000) }), 100)

const restoreWarningsSchema = list(restoreMessageSchema, RESTORE_WARNINGS_MAX)

const restoredGroupsSchema = struct({
  /** The consumer groups and queues that got their progress back. */
  count,
  /** The first of them, by name. */
  names: list(text(GROUP_NAME_MAX_CHARACTERS), RESTORE_GROUP_NAMES_MAX),
})

export type RestoredGroups = Infer<typeof restoredGroupsSchema>

export const restoreStateSchema = struct({
  /** Random, and chosen by the client. */
  restoreId: restoreIdSchema,
  /** The store that has the backup. */
  url: storeUrlSchema,
  /** The cluster that was backed up. */
  clusterId: clusterIdSchema,
  /** The backup. */
  backupId: backupIdSchema,
  /** The wall time of the backup's cut. */
  cutAtMs: count,
  /** The start time, by the clock of the broker that started the restore. */
  startedAtMs: count,
  /** null if the whole cluster is restored. */
  topic: nullable(
    struct({
      /** The topic's name in the backup. */
      originalName: text(TOPIC_NAME_MAX_CHARACTERS),
      /** Its name in this cluster. */
      name: text(TOPIC_NAME_MAX_CHARACTERS),
      /** Its new id. */
      topicId: topicIdSchema,
    }),
  ),
  /** Topic configs that replace those of the backup, in all but the internal topics. */
  configs: restoreConfigsSchema,
  /** Whether this cluster has an object store. Without one, no restored topic is tiered. */
  hasStore: boolean(),
  /** Whether all topics are downloaded, and not only the compacted ones. */
  download: boolean(),
  /** The name of the pin that protects the backup, if there is one. */
  pin: nullable(text(100)),
  /** How the result differs from the original. */
  warnings: restoreWarningsSchema,
  /** `creating` the metadata, then `copying` the history. It ends `incomplete` if it was cancelled, or a topic was deleted. */
  status: oneOf(['creating', 'copying', 'complete', 'incomplete']),
  /** The number of metadata batches of `creating` that are committed. */
  stepCount: count,
  /** The number of partitions, including those of internal topics. */
  partitionCount: count,
  /** The partitions that no longer need the backup. */
  finishedPartitionCount: count,
  /** The size of all record batches. */
  sizeBytes: count,
  // Release 0.3.0 stored restores without this field.
  /**
   * Where the records of topics that are not tiered go, unless they must be downloaded. `download-if-fits` downloads them if the disks have
   * space, and `in-place` leaves them in the object store. If it is absent, they stay in place too.
   */
  history: optional(oneOf(['download-if-fits', 'in-place'])),
  /** Present if a single topic is restored with the progress of its consumer groups and queues. The first step fills in the result. */
  groups: optional(restoredGroupsSchema),
})

export type RestoreState = Infer<typeof restoreStateSchema>

export function isRestoreRunning({ status }: Pick<RestoreState, 'status'>): boolean {
  return status === 'creating' || status === 'copying'
}

/** Whether the restore of a single topic has reserved this id, and has not created all partitions of the topic yet. */
export function isBeingCreated(restores: ReadonlyMap<string, RestoreState>, topicId: TopicId): boolean {
  for (const { status, topic } of restores.values())
    if (status === 'creating' && topic?.topicId === topicId) return true
  return false
}

/** Adds as many of the warnings as fit. */
export function withWarnings(restore: RestoreState, added: readonly string[]): RestoreState {
  const warnings = [
    ...restore.warnings,
    ...added.map((text) => text.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS)),
  ]
  return { ...restore, warnings: warnings.slice(0, RESTORE_WARNINGS_MAX) }
}

/** Keeps clients and coordinators from taking a name before the restore gets to it. */
export function checkNameNotBeingRestored(restores: ReadonlyMap<string, RestoreState>, name: string): void {
  for (const { status, topic } of restores.values()) {
    if (status !== 'creating') continue
    if (topic === null)
      throw new VltavaError(
        'BROKER_FENCED',
        'No topic can be created while a restore creates those of its backup. Try again, or see `vltava restore --status`.',
      )
    if (topic.name === name)
      throw new VltavaError('TOPIC_ALREADY_EXISTS', `A topic ${JSON.stringify(name)} is being restored.`)
  }
}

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
