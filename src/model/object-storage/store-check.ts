// The state of the background check of the object store, as the cluster metadata holds it, and the reports of damage that brokers send to
// the controller. One broker checks the objects of all tiered partitions and backups, over and over. One run through them is a pass.
import { boolean, type Infer, integer, nullable, struct, union } from '../../base/schema.ts'
import { metadataOffsetSchema, offsetSchema, partitionIndexSchema, topicIdSchema } from '../id-schemas.ts'
import { backupFindingsSchema, backupIdSchema } from './backup-state.ts'
import { offsetRangeSchema } from './offset-ranges.ts'
import { damageProblemSchema, offsetRangesSchema } from './remote-log.ts'

const count = integer(0, Number.MAX_SAFE_INTEGER)
const target = { topicId: topicIdSchema, partition: partitionIndexSchema } as const

const storeCheckPassSchema = struct({
  /** The metadata offset at the start of the pass, which has checked everything that the metadata named then. */
  metadataOffset: metadataOffsetSchema,
  /** The wall time of its end. */
  finishedAtMs: count,
  /** Counts the passes, from 1. It selects the data objects that a pass reads in full. */
  sequence: count,
  /** The data objects and manifests that it checked. */
  objectCount: count,
  /** Those of them that are missing or corrupt. */
  damagedCount: count,
  /** Why some objects could not be checked; null if all were. */
  problem: nullable(damageProblemSchema),
})

export type StoreCheckPass = Infer<typeof storeCheckPassSchema>

export const storeCheckSchema = struct({
  /** The metadata offset at which an operator, or new damage, last called for a pass. */
  requestedAt: metadataOffsetSchema,
  /** The last pass that has ended. */
  lastPass: nullable(storeCheckPassSchema),
})

export type StoreCheckState = Infer<typeof storeCheckSchema>

// A broker reports the offsets of missing or corrupt objects as *damaged*. The partition's leader then examines them, and uploads them
// again if it can. The offsets that it cannot replace are *lost*. Deleting the records before `resumeOffset` ends such a loss.
export const damageReportSchema = union({
  /** Objects of a tiered partition are missing or corrupt. */
  'log-damaged': struct({
    ...target,
    /** Their offsets. */
    ranges: offsetRangesSchema,
    /** Names one of the damaged objects. */
    problem: damageProblemSchema,
  }),
  /** The leader is to examine the lost offsets again. */
  'log-retry': struct(target),
  /** The leader has examined some offsets, and repaired what it could. */
  'log-examined': struct({
    ...target,
    /** The examined offsets. */
    examined: offsetRangeSchema,
    /** Those of them that are still unreadable. */
    lost: offsetRangesSchema,
    /** The lost offsets from here on have a copy. */
    resumeOffset: offsetSchema,
    /** Whether a replica that may have them was down. */
    hasUnaskedReplica: boolean(),
    /** Names a lost object; null if there is none. */
    problem: nullable(damageProblemSchema),
  }),
  /** Objects of a backup were checked. */
  'backup-checked': struct({
    backupId: backupIdSchema,
    /** null if all were intact. */
    findings: nullable(backupFindingsSchema),
    /** For a check of the whole backup, the metadata offset at its start. It then replaces the damage that was known by then. */
    wholeSince: nullable(metadataOffsetSchema),
  }),
  /** Calls for a pass that starts after this report. */
  'check-requested': struct({}),
  /** A pass has ended, and has reported its findings. */
  'check-ended': struct({
    /** Its outcome. */
    pass: storeCheckPassSchema,
  }),
})

export type DamageReport = Infer<typeof damageReportSchema>
