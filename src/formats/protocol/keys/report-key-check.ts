// An existing topic may get a key index only if every key is in the partition that its hash selects (ADR 102). So each leader reads its
// partitions of the topic, and sends the result to the active controller with this request.
import { integer, list, nullable, struct } from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { keyCheckPhaseSchema, misplacedKeySchema } from '../../../model/key-check.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'

export const reportKeyCheck = defineApi({
  key: 222,
  name: 'report-key-check',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Reports what a leader has found in a topic that is to get the key index. A stale report is ignored.',
  request: struct({
    topicId: topicIdSchema,
    /** The check that the report belongs to. */
    checkId: metadataOffsetSchema,
    /** The phase that the report belongs to. */
    phase: keyCheckPhaseSchema,
    /** The partitions that have no misplaced key. */
    passed: list(
      struct({ partition: partitionIndexSchema, leaderEpoch: leaderEpochSchema }),
      PARTITIONS_PER_TOPIC_MAX,
    ),
    /** A record in the wrong partition, which ends the check. */
    misplaced: nullable(misplacedKeySchema),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
