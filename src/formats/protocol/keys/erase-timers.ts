// A pending timer could publish a record of a key after that key was erased (ADR 117). So before the leader of the key's partition appends
// the erasure marker, it sends this request to the leaders of the timer topic. A first request only looks the key's timers up. Further
// requests end the timers that existed at that lookup, and are repeated until none of them can still be published.
import { boolean, list, nullable, struct } from '../../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { defineApi } from '../api.ts'
import { keySchema } from './key-apis.ts'

export const eraseTimers = defineApi({
  key: 290,
  name: 'erase-timers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Looks up or ends the timers with given target keys in one partition of `__vltava_timers`. It reports only what is committed.',
  request: struct({
    partition: partitionIndexSchema,
    /** The keys whose timers are looked up or ended. */
    items: list(
      struct({
        /** The target topic. */
        topicId: topicIdSchema,
        /** The key of the records that the timers would publish. */
        key: keySchema,
        /**
         * Ends the timers below this offset, which is the `endOffset` of an earlier response, so that a late request spares newer timers.
         * null only looks the timers up.
         */
        endBelow: nullable(offsetSchema),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** For each item: whether a timer from before `endBelow`, or any timer after a lookup, may still reach the target. If so, ask again. */
    remaining: list(boolean(), KEYS_PER_REQUEST_MAX),
    /** The partition's committed records end here. */
    endOffset: offsetSchema,
  }),
  errors: [
    'NOT_COORDINATOR',
    'COORDINATOR_LOAD_IN_PROGRESS',
    'COORDINATOR_NOT_AVAILABLE',
    'LEADER_NOT_AVAILABLE',
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'STORAGE_ERROR',
  ],
})
