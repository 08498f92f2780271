import { integer, list, struct, text } from '../../../base/schema.ts'
import { GROUP_NAME_PATTERN } from '../../../model/group-names.ts'
import {
  INT32_MAX,
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  PARTITIONS_PER_GROUP_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_GROUP_MAX,
} from '../../../model/limits.ts'

export const groupIdSchema = text(GROUP_NAME_MAX_CHARACTERS)
export const memberIdSchema = text(GROUP_NAME_MAX_CHARACTERS, GROUP_NAME_PATTERN)
export const memberEpochSchema = integer(0, INT32_MAX)
export const wallTimeSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const topicNamesSchema = list(text(TOPIC_NAME_MAX_CHARACTERS), TOPICS_PER_GROUP_MAX)

export const partitionSetSchema = list(
  struct({ topicId: topicIdSchema, partitions: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX) }),
  TOPICS_PER_GROUP_MAX,
)

export const assignmentSchema = list(
  struct({
    /** The name of the topic. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    topicId: topicIdSchema,
    /** Partition numbers, ascending; never empty. */
    partitions: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX),
  }),
  TOPICS_PER_GROUP_MAX,
)

export const committedOffsetFields = {
  /** The name of the topic. */
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The next offset to process. */
  offset: offsetSchema,
  /** The leader epoch of the record before the offset; -1 if unknown. */
  leaderEpoch: leaderEpochOrNoneSchema,
  /** The time of the last commit, by the coordinator's clock. */
  committedAtMs: wallTimeSchema,
} as const

export const committedOffsetsSchema = list(struct(committedOffsetFields), PARTITIONS_PER_GROUP_MAX)

/** Errors of every coordinator request. All but an invalid group id are retriable after rediscovering the coordinator. */
export const COORDINATOR_ERRORS = [
  'INVALID_GROUP_ID',
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
] as const
