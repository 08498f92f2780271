// The checks that keep a reassignment from deleting the last intact copy of a record (ADR 94). A replica in the ISR may be corrupt without
// knowing it. So before replicas are removed, the active controller sends `verify-replica` to a replica that stays, which reports the
// offsets that it cannot read. The controller passes that report to the leaving replicas with `find-last-copies`. Both checks can take
// longer than a request, so the controller repeats the request until it has a result.

import { boolean, type Infer, integer, nullable, struct } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { offsetRangesSchema } from '../../model/object-storage/remote-log.ts'
import { defineApi } from './api.ts'

/** The partitions that the controller checks at once. Each reads one log at full speed. */
export const CONCURRENT_REMOVAL_CHECKS_MAX = 4

const check = {
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** Random. A request with the same id waits for the same work. */
  checkId: integer(0, 2 ** 32 - 1),
} as const

const keptLogSchema = struct({
  /** For earlier offsets, the replica relies on the object store. */
  localStartOffset: offsetSchema,
  /** The offsets that it cannot read. */
  damaged: offsetRangesSchema,
})

export type KeptLog = Infer<typeof keptLogSchema>

export const verifyReplica = defineApi({
  key: 223,
  name: 'verify-replica',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Verifies the log of a replica that a reassignment keeps.',
  request: struct({
    ...check,
    /** False for a new replica, which has verified its records as it copied them. */
    readsRecords: boolean(),
  }),
  response: struct({
    /** null while the work is in progress. */
    result: nullable(keptLogSchema),
  }),
  errors: ['NOT_LEADER_OR_FOLLOWER', 'SERVER_BUSY', 'STORAGE_ERROR'],
})

export const findLastCopies = defineApi({
  key: 224,
  name: 'find-last-copies',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Asks a replica that a reassignment removes for its offsets that are intact neither on a kept replica nor in the object store.',
  request: struct({
    ...check,
    /** From verify-replica. */
    kept: keptLogSchema,
  }),
  response: struct({
    /** null while the work is in progress. */
    result: nullable(offsetRangesSchema),
  }),
  errors: ['REMOTE_STORAGE_UNAVAILABLE', 'SERVER_BUSY'],
})
