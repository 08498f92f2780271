// A broker sends this request to another replica of a partition to get an intact copy of corrupt records, or to compare their batches.
import { integer, struct, withFallback } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import { defineApi } from './api.ts'
import { errorOrNoneSchema } from './error-schema.ts'

/** Any replica can serve this, not only the leader, because offset and leader epoch identify a batch. */
export const replicaRead = defineApi({
  key: 70,
  name: 'replica-read',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reads record batches for the repair of a corrupt log. It does not count as a fetch of a follower.',
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The first batch returned contains this offset. */
    offset: offsetSchema,
    /** The exclusive end offset. Batches beyond it are omitted, except the first. */
    endOffset: offsetSchema,
    /** The first batch is returned even if it is larger. */
    maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
  }),
  response: struct({
    error: errorOrNoneSchema,
    batchesBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
    /** Compaction may have removed records below this offset. */
    compactedBelow: offsetSchema,
    /** No record needs a tombstone or a marker below this offset. */
    cleanedBelow: withFallback(offsetSchema, 0),
    /** Tombstones and markers below this offset may be missing. */
    removedBelow: withFallback(offsetSchema, 0),
  }),
  payload: { response: 'the record batches' },
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'OFFSET_OUT_OF_RANGE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
  ],
})
