// The state of a queue can hold the error messages of jobs, and an erasure of a job's key must remove those too (ADR 117). A partition's
// leader does not know which queues read its topic, so it sends this request to every group coordinator.
import { list, struct } from '../../../base/schema.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups/group-schemas.ts'
import { searchedShardsSchema } from './queue-retention-apis.ts'
import { queueTopicSchema } from './queue-schemas.ts'

const QUEUES_MAX = 100_000

export const findQueues = defineApi({
  key: 296,
  name: 'find-queues',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: "Returns this coordinator's queues of a topic, so that a partition's leader can remove the errors of erased jobs from their states.",
  request: struct({
    /** The partitions of `__consumer_offsets` to search. The request fails unless the broker leads and has loaded all of them. */
    shards: searchedShardsSchema,
    /** The name by which queues subscribe. */
    topic: queueTopicSchema,
  }),
  response: struct({
    /** The queues that have the topic. */
    groupIds: list(groupIdSchema, QUEUES_MAX),
  }),
  errors: COORDINATOR_ERRORS,
})
