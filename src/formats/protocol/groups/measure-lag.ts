// Turns a group's committed offsets into its lag. Admin clients and group coordinators send the offsets to a broker, because only a
// partition's leader knows the high watermark and the age of the first unprocessed record.
import {
  boolean,
  integer,
  list,
  nullable,
  optional,
  struct,
  withOmittedFallback,
} from '../../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import { openTransactionSchema } from '../fetch.ts'

export const measureLag = defineApi({
  key: 91,
  name: 'measure-lag',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Measures how far offsets are behind the high watermark, in offsets and in time.',
  request: struct({
    /** Whether the broker queries the leaders of the partitions that it does not lead. */
    relay: boolean(),
    /** The offsets to measure. A partition may appear more than once. */
    positions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The next offset to process. If it is below the log start offset, lag is measured from there. */
        offset: offsetSchema,
        /** The leader epoch that was stored with the offset. */
        leaderEpoch: optional(leaderEpochOrNoneSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Whether to skip the time lag. The leader then reads no records, so `lagMs` may be null and `lag` counts markers too. */
    skipsAges: withOmittedFallback(boolean(), false),
  }),
  response: struct({
    /** In the order of the request. null if no leader with a confirmed high watermark responded in time. */
    lags: list(
      nullable(
        struct({
          logStartOffset: offsetSchema,
          highWatermark: offsetSchema,
          /** The number of offsets up to the high watermark, less the markers and aborted records in the first 256 KiB. */
          lag: offsetSchema,
          /**
           * The first unprocessed record's age; 0 without lag. null if the read timed out or the timestamp is missing or in the
           * future.
           */
          lagMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
          /** Set if a read_committed consumer at the offset gets no record until this transaction ends. */
          openTransaction: optional(openTransactionSchema),
          /** Set if the log has lost records before the offset, and newer ones have taken their place. Lag is measured from here. */
          divergenceOffset: optional(offsetSchema),
        }),
      ),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [],
})
