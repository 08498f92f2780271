// A partition's leader pushes this notification to a member of a queue when jobs that are locked for that member have been cancelled, so
// that the member can stop working on them.
import { integer, struct } from '../../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import { defineApi, type RequestOf } from '../api.ts'
import { memberIdSchema } from '../groups/group-schemas.ts'

export const jobsCancelled = defineApi({
  key: 256,
  name: 'jobs-cancelled',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'Records that a member holds were cancelled. It can overtake their delivery, so a member keeps it until they arrive. The leader repeats it at each renewal.',
  request: struct({
    memberId: memberIdSchema,
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** From the fetch that delivered the records. */
    lockId: integer(0, Number.MAX_SAFE_INTEGER),
    /** The first offset of the range. */
    firstOffset: offsetSchema,
    /** The last offset of the range, inclusive. */
    lastOffset: offsetSchema,
  }),
  response: struct({}),
  errors: [],
})

export type CancelledJobs = RequestOf<typeof jobsCancelled>
