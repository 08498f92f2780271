// A log conflict: the leader of a partition lacks records that another replica has, and that are or may be committed. The replica must not
// simply truncate them. A broker reports the conflict in its heartbeat, and the controller decides which log wins (ADR 92).
import { type Infer, struct } from '../base/schema.ts'
import { leaderEpochSchema, nodeIdSchema, partitionIndexSchema, topicIdSchema } from './id-schemas.ts'

export const logConflictSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The epoch of the leader that lacks the records. */
  leaderEpoch: leaderEpochSchema,
  /** The replica that has them. If that is the sender, they are committed; otherwise they may be. */
  replicaId: nodeIdSchema,
})

export type LogConflict = Infer<typeof logConflictSchema>
