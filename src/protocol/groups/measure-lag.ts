import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { boolean, integer, list, nullable, struct, withUnwrittenFallback } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

export const measureLag = defineApi({
  key: 91,
  name: 'measure-lag',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells how far positions are behind the high watermark, in offsets and in time.',
  request: struct({
    /** Whether the broker asks the leaders of the partitions that it does not lead. */
    relay: boolean(),
    /** A partition may stand here several times. */
    positions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The next offset to process. Below the log start, the lag counts from there. */
        offset: offsetSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Whether the caller needs only offsets. The leader then reads no records, and `lagMs` may be null. */
    skipsAges: withUnwrittenFallback(boolean(), false),
  }),
  response: struct({
    /** In the order of the request. null: no leader that is sure of its high watermark answered in time. */
    lags: list(
      nullable(
        struct({
          logStartOffset: offsetSchema,
          highWatermark: offsetSchema,
          /** Offsets up to the high watermark. */
          lag: offsetSchema,
          /** The age of the first waiting record by its timestamp; 0 if none waits. null: not read in time, or without a time in the past. */
          lagMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
        }),
      ),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [],
})
