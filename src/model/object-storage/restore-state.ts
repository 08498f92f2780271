// What the cluster metadata holds about one restore, so that any broker can resume it. A restore first creates the backup's metadata in
// steps, and then copies or downloads the history, which is the records from the backup. Records that stay in the object store, and are
// read from there, are in place.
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
} from '../../base/schema.ts'
import { VltavaError } from '../errors.ts'
import { clusterIdSchema, topicIdSchema } from '../id-schemas.ts'
import type { TopicId } from '../ids.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { BACKUP_NAME_FORMAT, backupIdSchema } from './backup-state.ts'
import { storeUrlSchema } from './remote-log.ts'

/** Restores in the metadata. A new one replaces the oldest that has ended. */
export const RESTORES_MAX = 50
/** The length of a problem or a warning. */
export const RESTORE_MESSAGE_MAX_CHARACTERS = 1_000
export const RESTORE_WARNINGS_MAX = 10
/** The restored groups that the state lists by name. It only counts the others. */
export const RESTORE_GROUP_NAMES_MAX = 10
/** The bound of the `producer-id-base-raised` record, which keeps producer ids below 2^53. */
export const PRODUCER_ID_BASE_MAX = 2 ** 32

const count = integer(0, Number.MAX_SAFE_INTEGER)

/** A restore id becomes part of an object's key. */
export const restoreIdSchema = text(32, BACKUP_NAME_FORMAT)
export const restoreMessageSchema = text(RESTORE_MESSAGE_MAX_CHARACTERS)
export const restoreConfigsSchema = list(struct({ name: text(200), value: text(1_000) }), 100)

export const restoreWarningsSchema = list(restoreMessageSchema, RESTORE_WARNINGS_MAX)

export const restoredGroupsSchema = struct({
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
