// The requests between brokers for topics whose retention keeps a record until every queue has finished it (ADR 84). Before a partition's
// leader deletes records, it sends `find-slowest-queues` to every group coordinator, since any of them may have a queue of the topic. It
// uses the same request to learn whether a job is finished, so that the job's id may be used again.
//
// Such a backlog can fill the disks, and a failed job is finished only once its dead letter is written. So the writer of dead letters sends
// `expect-dead-letters` to the replicas of their partition, which then accept them even on a full disk, from its reserve.

import { boolean, list, nullable, optional, struct } from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../../model/limits.ts'
import { epochEntrySchema } from '../../../model/unclean-election.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups/group-schemas.ts'
import { queueTopicSchema } from './queue-schemas.ts'

/** The most logs in one request. A coordinator decodes a stored state for each log and queue, without yielding to the event loop. */
export const SLOWEST_QUEUE_LOGS_MAX = 200
/** The most leader epochs in all logs of a request together. This keeps the request well within the size limit of a message. */
export const SLOWEST_QUEUE_EPOCHS_MAX = 50_000

export const searchedShardsSchema = list(
  struct({
    partition: partitionIndexSchema,
    /** The broker must lead in this epoch or a later one. */
    leaderEpoch: leaderEpochSchema,
  }),
  PARTITIONS_PER_TOPIC_MAX,
)

export const findSlowestQueues = defineApi({
  key: 200,
  name: 'find-slowest-queues',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Returns, for each log, the queue of this coordinator that has finished the least of it. It reports only committed states.',
  request: struct({
    /** The partitions of `__consumer_offsets` to search. The request fails unless the broker leads and has loaded all of them. */
    shards: searchedShardsSchema,
    /** The logs that the sender leads. */
    logs: list(
      struct({
        /** The name by which queues subscribe. */
        topic: queueTopicSchema,
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        logStartOffset: offsetSchema,
        /** The end of the last of `epochs`. */
        logEndOffset: offsetSchema,
        /** The log's leader epochs. They show which part of a queue's stored state is about other records than this log has. */
        epochs: list(epochEntrySchema, SLOWEST_QUEUE_EPOCHS_MAX),
        /** Single jobs to check, because their ids are wanted again. */
        offsets: optional(list(offsetSchema, KEYS_PER_REQUEST_MAX)),
      }),
      SLOWEST_QUEUE_LOGS_MAX,
    ),
  }),
  response: struct({
    /** In the order of `logs`; null if no queue in these partitions has the topic. */
    queues: list(
      nullable(
        struct({
          groupId: groupIdSchema,
          /** The queue needs no record below this offset. */
          finishedBelow: offsetSchema,
          /** Those of `offsets` that any queue in these partitions may still deliver. */
          unfinished: optional(list(offsetSchema, KEYS_PER_REQUEST_MAX)),
          /** Only a broker of 0.6.0 sends it. It is ignored. */
          isProvisional: optional(boolean()),
          /** One of the queues that have no worker for the topic, and have not finished all of `offsets`. */
          idleQueue: optional(
            struct({
              groupId: groupIdSchema,
              /** Those of `offsets` that this queue has not finished. */
              unfinished: list(offsetSchema, KEYS_PER_REQUEST_MAX),
            }),
          ),
          /** Those of `offsets` that a queue with workers has not finished. A broker of 0.6.0 sends neither this field nor the next. */
          awaited: optional(list(offsetSchema, KEYS_PER_REQUEST_MAX)),
          /** Those of `offsets` that at least one queue has finished. */
          finished: optional(list(offsetSchema, KEYS_PER_REQUEST_MAX)),
        }),
      ),
      SLOWEST_QUEUE_LOGS_MAX,
    ),
  }),
  errors: COORDINATOR_ERRORS,
})

export const expectDeadLetters = defineApi({
  key: 201,
  name: 'expect-dead-letters',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: true,
  doc: 'Lets a replica of a dead-letter or results topic use the disk reserve for a while, so that a queue can drain on a full disk.',
  request: struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
  response: struct({}),
  errors: [],
})
