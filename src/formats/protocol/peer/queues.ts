// The requests between the leader of a partition and the coordinator of a queue (a share group) that reads it. The leader keeps the share
// partition in memory and hands out its records, and the coordinator stores its state (ADR 60). The leader loads the state, which begins a
// new state epoch and so fences earlier leaders, and then writes the state back as it changes. `describe-share-partitions`,
// `resume-dead-letters` and `offer-permits` go the other way, from the coordinator to a leader.
//
// If the queue has a rate limit or a concurrency limit, each delivery needs a permit. A leader reports in its writes how many permits it
// has used and wants, and the coordinator grants new ones in the responses (ADR 87).
//
// A job is a record of a queue, and a dead letter is the copy of a job that has failed for good. The policy is the queue's settings for one
// topic. The last requests of this file let retention wait for queues.
import { boolean, bytes, integer, list, nullable, optional, struct } from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { KEYS_PER_REQUEST_MAX } from '../../../model/keys.ts'
import {
  PARTITIONS_PER_GROUP_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  PEER_REQUEST_ITEMS_MAX,
  SHARE_SNAPSHOT_MAX_BYTES,
} from '../../../model/limits.ts'
import { epochEntrySchema } from '../../../model/unclean-election.ts'
import { countSchema, defineApi, errorOrNoneSchema } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, topicNamesSchema } from '../groups.ts'
import { shareStatusSchema, shareSummaryFields } from '../queue-admin.ts'
import { blockageFields, queuePolicySchema, queueStartSchema, queueTopicSchema } from '../queues.ts'

const shareStateFields = {
  ...shareSummaryFields,
  /** The unfinished records. Only leaders decode it. */
  snapshot: bytes(0, SHARE_SNAPSHOT_MAX_BYTES),
} as const

const shareStateSchema = struct(shareStateFields)

export const loadShareState = defineApi({
  key: 150,
  name: 'load-share-state',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Gives a share partition a new state epoch, which fences all earlier writers. Responds with its state once that is committed.',
  request: struct({
    groupId: groupIdSchema,
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The sender's leader epoch of the partition. */
    leaderEpoch: leaderEpochSchema,
    /** Counts the sender's loads. A load is refused after one with a higher leader epoch, or the same and a higher number. */
    sequence: countSchema,
  }),
  response: struct({
    /** The sender's writes must name it. It is never used again, even after the group is deleted. */
    stateEpoch: countSchema,
    /** null if no leader has stored a state yet. */
    state: nullable(shareStateSchema),
    /** Where the share partition begins if `state` is null. */
    start: queueStartSchema,
    /** How the group treats the records of the topic. */
    policy: queuePolicySchema,
    /** Whether `start` is no later than the first record that was written after the last recovery of the cluster. */
    startsByRecovery: optional(boolean()),
  }),
  errors: [
    ...COORDINATOR_ERRORS,
    'GROUP_ID_NOT_FOUND',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_TOPIC_ID',
    'GROUP_MAX_SIZE_REACHED',
  ],
})

export const writeShareState = defineApi({
  key: 151,
  name: 'write-share-state',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc:
    'Replaces the state of share partitions. A write succeeds only after an append that began after its arrival is committed, so ' +
    'success also proves that the state epoch was current.',
  request: struct({
    /** One entry for each group and partition. */
    writes: list(
      struct({
        groupId: groupIdSchema,
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** From the sender's load. */
        stateEpoch: countSchema,
        /** Counts the writes of the state epoch. A write that a later one has overtaken changes nothing. */
        sequence: countSchema,
        /** null keeps the stored state, and only confirms the state epoch. */
        state: nullable(
          struct({
            ...shareStateFields,
            /** If set, `snapshot` is a patch for the stored one. Sent from metadata version 40 on. */
            isPatch: optional(boolean()),
          }),
        ),
        /** If set in all entries, the request waits up to 5 ms for those of other leaders, to share their append. */
        mayWait: optional(boolean()),
        /** Sent if the group has a rate limit or a concurrency limit, so that each delivery needs a permit. */
        permits: optional(
          struct({
            /** The acquired records, if the group has a concurrency limit. */
            lockCount: countSchema,
            /** The permits that the leader keeps. */
            unusedCount: countSchema,
            /** At least the permits used since the last write that arrived. Those that are neither used nor kept are given back. */
            usedCount: countSchema,
            /** The further permits that the leader could use. */
            wantedCount: countSchema,
            /** The `priority` of the partition's latest fetch. */
            priority: optional(countSchema),
            /** The leader's writes are slow, so it keeps its permits for 120 s instead of 30 s. */
            isSlow: optional(boolean()),
            /** Further permits that the leader would like while the group is far from its limits. */
            spareCount: optional(countSchema),
          }),
        ),
        /** The attempts that have ended in this state epoch, for `survey-group-history`. They are not stored. */
        attempts: optional(
          struct({
            /** The accepted records. */
            succeeded: countSchema,
            /** The records that were rejected, released without a delay, or whose lock was lost. */
            failed: countSchema,
          }),
        ),
        /** With a null `state`: asks only for the policy, and whether the state epoch is current. Nothing is appended, so success proves nothing. */
        isCheck: optional(boolean()),
      }),
      PEER_REQUEST_ITEMS_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request. */
    results: list(
      struct({
        error: errorOrNoneSchema,
        /** The group's current policy for the topic; null if `error` is set. */
        policy: nullable(queuePolicySchema),
        /** The response to `permits`. */
        grant: optional(
          struct({
            /** The new permits. */
            count: countSchema,
            /** When a leader that holds or wants permits must write again. */
            reportAfterMs: countSchema,
            /** When the rate limit is expected to allow the next permit; 0 if the partition does not wait for that limit. */
            rateWaitMs: countSchema,
            /** The permits that the leader may keep although no member has a free slot for them. */
            sparesMax: optional(countSchema),
          }),
        ),
      }),
      PEER_REQUEST_ITEMS_MAX,
    ),
  }),
  errors: [...COORDINATOR_ERRORS, 'FENCED_STATE_EPOCH', 'INVALID_RECORD_STATE'],
})

export const readShareState = defineApi({
  key: 208,
  name: 'read-share-state',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Returns the state that a load of the share partition would return, but fences nobody and stores nothing.',
  request: struct({ groupId: groupIdSchema, topicId: topicIdSchema, partition: partitionIndexSchema }),
  response: struct({
    /** null before the first load or reset. */
    stateEpoch: nullable(countSchema),
    /** The epoch of the leader that loaded the state last; -1 if none has. */
    leaderEpoch: integer(-1, 2 ** 31 - 1),
    /** null if no leader has stored a state yet. */
    state: nullable(shareStateSchema),
    /** Where the share partition begins if `state` is null. */
    start: queueStartSchema,
    /** How the group treats the records of the topic. */
    policy: queuePolicySchema,
    /** Only a broker of 0.6.0 sends it. It is ignored. */
    isProvisional: optional(boolean()),
    /** Whether `start` is no later than the first record that was written after the last recovery of the cluster. */
    startsByRecovery: optional(boolean()),
  }),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'INCONSISTENT_GROUP_PROTOCOL', 'UNKNOWN_TOPIC_ID'],
})

export const describeSharePartitions = defineApi({
  key: 152,
  name: 'describe-share-partitions',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Returns the current state of the share partitions of a group that this broker has loaded.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** The loaded share partitions, unordered. */
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The status is outdated unless the coordinator has the same state epoch. */
        stateEpoch: countSchema,
        /** The state in the leader's memory. */
        status: shareStatusSchema,
        /** The time since the partition was loaded, or a member last took or finished a record. */
        idleMs: optional(countSchema),
      }),
      PARTITIONS_PER_GROUP_MAX,
    ),
    /** The partitions whose waiting records are held up, including those that are still loading. */
    blockages: optional(
      list(
        struct({ topicId: topicIdSchema, partition: partitionIndexSchema, ...blockageFields }),
        PARTITIONS_PER_GROUP_MAX,
      ),
    ),
  }),
  errors: [],
})

export const resumeDeadLetters = defineApi({
  key: 155,
  name: 'resume-dead-letters',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: true,
  doc: 'Asks a leader to load a share partition whose stored state has pending dead letters, unless it has done so.',
  request: struct({ groupId: groupIdSchema, topicId: topicIdSchema, partition: partitionIndexSchema }),
  response: struct({}),
  errors: [],
})

export const offerPermits = defineApi({
  key: 157,
  name: 'offer-permits',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: true,
  doc: 'Notifies a leader that the next write of a share partition will be granted permits.',
  request: struct({ groupId: groupIdSchema, topicId: topicIdSchema, partition: partitionIndexSchema }),
  response: struct({}),
  errors: [],
})

export const listShareTopics = defineApi({
  key: 154,
  name: 'list-share-topics',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Returns the topics of a share group, at its coordinator. A broker asks before it lets a client set a dead-letter topic.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** Includes the subscribed topics that do not exist. Empty if there is no such share group. */
    topics: topicNamesSchema,
  }),
  errors: COORDINATOR_ERRORS,
})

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

/**
 * A topic's retention can keep a record until every queue has finished it (ADR 84). Before a partition's leader deletes records, it sends
 * this request to every group coordinator, since any of them may have a queue of the topic. It uses the same request to learn whether a job
 * is finished, so that the job's id may be used again.
 */
export const findSlowestQueues = defineApi({
  key: 200,
  name: 'find-slowest-queues',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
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

/**
 * The backlog that retention keeps for queues can fill the disks, and a failed job is finished only once its dead letter is written. So the
 * writer of dead letters sends this to the replicas of their partition.
 */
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
