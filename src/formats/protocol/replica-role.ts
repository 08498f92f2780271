// An admin client sends this request to turn a replica into an observer, or back into a replica that may join the ISR. The wire calls the
// latter a voter, which has nothing to do with the voters of the controller quorum.
import { integer, oneOf, struct, text } from '../../base/schema.ts'
import { metadataOffsetSchema, nodeIdSchema, partitionIndexSchema } from '../../model/id-schemas.ts'
import { defineApi } from './api.ts'

export const changeReplicaRole = defineApi({
  key: 35,
  name: 'change-replica-role',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
  doc:
    'Makes a replica of a partition a voter or an observer; nothing changes if it has that role already. ' +
    'Forwarded to the active controller.',
  request: struct({
    /** The name of the topic. */
    topic: text(1_000),
    partition: partitionIndexSchema,
    /** The broker of the replica. */
    brokerId: nodeIdSchema,
    /** `voter`: the replica joins the ISR once caught up. `observer`: it leaves the ISR, so producers do not wait for it. */
    role: oneOf(['voter', 'observer']),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** The change is committed at this offset. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'INVALID_REQUEST',
    'POLICY_VIOLATION',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
