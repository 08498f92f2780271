// A remote log is the part of a partition that is in the object store. Its leader changes it by sending such a commit to the controller.
import { type Infer, integer, nullable, optional, struct } from '../../base/schema.ts'
import { leaderEpochSchema, offsetSchema, partitionIndexSchema, topicIdSchema } from '../id-schemas.ts'
import { remoteRangeSchema, writerIdSchema } from './remote-log.ts'

export const remoteLogVersionSchema = integer(0, Number.MAX_SAFE_INTEGER)

/** A leader's proposal to replace the range of its partition that is in the object store. */
export const remoteLogCommitSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  leaderEpoch: leaderEpochSchema,
  /** The version of the remote log from which `range` was derived; 0 if there was none. */
  previousVersion: remoteLogVersionSchema,
  /** The new range. Its objects and manifests are in the store. */
  range: remoteRangeSchema,
  /** The base offset of the first added object; null if none is added. */
  appendedFrom: nullable(offsetSchema),
  /** The random id of this leadership, which is also in the names of the objects that the leader writes. */
  writerId: optional(writerIdSchema),
})

export type RemoteLogCommit = Infer<typeof remoteLogCommitSchema>
