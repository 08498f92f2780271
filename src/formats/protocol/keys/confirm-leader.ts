// A deposed leader may not know yet that it has a successor, so the latest record that it has of a key may be stale. Before a leader serves
// a linearizable `get`, or refuses a conditional append, it sends this request to the replicas that could have succeeded it. If they all
// still follow it, no other leader existed when the client's request arrived (ADR 96).
import { boolean, list, struct } from '../../../base/schema.ts'
import { leaderEpochSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'

export const confirmLeader = defineApi({
  key: 244,
  name: 'confirm-leader',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports whether this broker still follows the caller, which needs to know for a linearizable get or a failed condition.',
  request: struct({
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch in which the caller leads. */
        leaderEpoch: leaderEpochSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request: whether this broker is a follower in exactly that leader epoch. */
    follows: list(boolean(), PARTITIONS_PER_REQUEST_MAX),
  }),
  errors: [],
})
