// What the cluster metadata holds about one restore, so that any broker can resume it.
import { boolean, type Infer, integer, list, nullable, oneOf, struct, text } from '../../schema/schema.ts'
import { VltavaError } from '../errors.ts'
import { clusterIdSchema, topicIdSchema } from '../id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { BACKUP_NAME_FORMAT, backupIdSchema } from './backup-state.ts'
import { storeUrlSchema } from './remote-log.ts'

/** Restores in the metadata. A new one replaces the oldest that has ended. */
export const RESTORES_MAX = 50
/** Of a problem or a warning. */
export const RESTORE_MESSAGE_MAX_CHARACTERS = 1_000
/** The bound of the `producer-id-base-raised` record, which keeps producer ids below 2^53. */
export const PRODUCER_ID_BASE_MAX = 2 ** 32

const count = integer(0, Number.MAX_SAFE_INTEGER)

/** It becomes part of a key. */
export const restoreIdSchema = text(32, BACKUP_NAME_FORMAT)
export const restoreMessageSchema = text(RESTORE_MESSAGE_MAX_CHARACTERS)
export const restoreConfigsSchema = list(struct({ name: text(200), value: text(1_000) }), 100)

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
  /** By the clock of the broker that started the restore. */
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
  /** Replace those of the backup, in all but the internal topics. */
  configs: restoreConfigsSchema,
  /** Whether this cluster has an object store. Without one, no restored topic is tiered. */
  hasStore: boolean(),
  /** Whether all topics are downloaded, and not only the compacted ones. */
  download: boolean(),
  /** The name of the pin that protects the backup, if there is one. */
  pin: nullable(text(100)),
  /** How the result differs from the original. */
  warnings: list(restoreMessageSchema, 10),
  /** `creating` the metadata, then `copying` the history. It ends `incomplete` if it was cancelled, or a topic was deleted. */
  status: oneOf(['creating', 'copying', 'complete', 'incomplete']),
  /** The number of metadata batches of `creating` that are committed. */
  stepCount: count,
  /** With those of internal topics. */
  partitionCount: count,
  /** The partitions that no longer need the backup. */
  finishedPartitionCount: count,
  /** The size of all record batches. */
  sizeBytes: count,
})

export type RestoreState = Infer<typeof restoreStateSchema>

export function isRestoreRunning({ status }: Pick<RestoreState, 'status'>): boolean {
  return status === 'creating' || status === 'copying'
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
