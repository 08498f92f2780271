// `client.admin.queues`. Each method validates its options and starts a *call*, which carries the timeout and the abort signal through all
// of its requests and retries. Pausing and pinning are switches that are stored as group configs. A queue's *policy* is its rules for
// attempts, backoff, order and limits, which joining workers set unless it is pinned.
//
// A method that changes something goes through the call's `run`, which marks its error as not `definite` if a change may have been applied.
// A *dead letter* is the copy of a job that the queue has given up, in a separate topic.
import { deleteQueue, listQueues, resetQueue } from '../../../formats/protocol/queue-admin.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { type Call, fetchTopic } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { Coordinator } from '../../cluster/coordinator.ts'
import { booleanOption, customOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { queryGroupCoordinators, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-call.ts'
import { requireGroupId } from '../config-calls.ts'
import type { MaybeStale } from '../metadata-freshness.ts'
import {
  fetchJob,
  fetchJobs,
  type JobAddress,
  type JobList,
  LIST_JOBS_OPTIONS,
  type ListJobsOptions,
  PURGE_JOBS_OPTIONS,
  type PurgedJobs,
  type PurgeJobsOptions,
  purgeJobs,
  type QueueJob,
  RETRY_JOBS_OPTIONS,
  type RetriedJobs,
  type RetryJobsOptions,
  requireReceipt,
  retryJobs,
} from './job-calls.ts'
import {
  buildQueueDescription,
  type CountPendingLetters,
  countDeadLetters,
  countDelayed,
  fetchQueue,
  NOT_COUNTED,
  type QueueDescription,
} from './queue-description.ts'
import {
  planQueueReset,
  type QueuePartitionReset,
  type ResetQueueOptions,
  resolveQueueReset,
} from './queue-reset.ts'
import {
  PAUSE,
  PIN,
  type PinQueueOptions,
  pauseQueue,
  resolvePin,
  switchOff,
  switchOn,
} from './queue-switches.ts'

/** A queue, as `queues.list` returns it. */
export interface QueueListing extends MaybeStale {
  /** The name of the queue. */
  readonly queue: string
  /** The number of members. */
  readonly members: number
  /** Present while the queue is paused. */
  readonly isPaused?: true
}

const DESCRIBE_OPTIONS = {
  /** `false` leaves `delayed` and `dead` unknown, and needs far fewer requests. Default true. */
  countDelayedAndDead: booleanOption(true),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `queues.describe`. */
export type DescribeQueueOptions = OptionsInput<typeof DESCRIBE_OPTIONS>

const DELETE_OPTIONS = {
  /** Deletes only the queue's progress in these topics. Default (null): the whole queue. */
  topics: customOption<readonly string[] | null>({
    fallback: null,
    allowed: 'a list of at least one name, or null for the whole queue',
    check: (value) =>
      value === null ||
      (Array.isArray(value) && value.length > 0 && value.every((one) => typeof one === 'string')),
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `queues.delete`. */
export type DeleteQueueOptions = OptionsInput<typeof DELETE_OPTIONS>

/**
 * Manages queues, which Kafka calls share groups: `client.admin.queues`. Their configs are group configs, which
 * `admin.groups.alterConfigs` changes.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { waiting, active, delayed, dead } = await client.admin.queues.describe('senders')
 * console.log({ waiting, active, delayed, dead })
 *
 * // With its workers stopped, make the queue skip everything that is waiting.
 * await client.admin.queues.reset({ queue: 'senders', to: 'end' })
 * ```
 */
export class QueueAdmin {
  readonly #context: ClientContext
  readonly #countPendingLetters: CountPendingLetters

  constructor(context: ClientContext, countPendingLetters: CountPendingLetters) {
    this.#context = context
    this.#countPendingLetters = countPendingLetters
  }

  /** Lists the queues that ACLs do not hide, sorted by name. It throws if a coordinator fails until `timeoutMs`. */
  async list(options: TimeoutOptions = {}): Promise<readonly QueueListing[]> {
    return await fetchQueues(startCall(this.#context, options, 'queues.list'))
  }

  /**
   * Counts a queue's records by state, and returns its members and its policy. Dead letters and timers that the caller may not
   * read, or that take over 5 s to count, are null.
   * @throws VltavaError GROUP_ID_NOT_FOUND, INVALID_GROUP_ID; INCONSISTENT_GROUP_PROTOCOL for a consumer group
   */
  async describe(queue: string, options: DescribeQueueOptions = {}): Promise<QueueDescription> {
    const { countDelayedAndDead, ...rest } = resolveOptions(DESCRIBE_OPTIONS, options, 'queues.describe')
    const call = startCall(this.#context, rest, 'queues.describe')
    const name = requireGroupId(queue, 'queues.describe')
    const { response, coordinator } = await fetchQueue(call, name)
    const [delayed, dead] = countDelayedAndDead
      ? await Promise.all([
          countDelayed(call, response),
          countDeadLetters(call, { name, response }, this.#countPendingLetters),
        ])
      : [NOT_COUNTED, NOT_COUNTED]
    const warnings = [...delayed.warnings, ...dead.warnings]
    const counts = { delayed: delayed.counts, dead: dead.counts, warnings }
    return buildQueueDescription({ queue, coordinator, response, ...counts })
  }

  /**
   * Returns the state of one job, by the receipt of its send. It needs no running worker, and changes nothing.
   * @throws VltavaError OFFSET_OUT_OF_RANGE for an offset beyond the end, or a receipt of another record, as after the topic was
   * recreated; INVALID_ARGUMENT for the timer id of a delayed send; UNKNOWN_TOPIC_OR_PARTITION if the queue does not read the topic;
   * GROUP_ID_NOT_FOUND, INCONSISTENT_GROUP_PROTOCOL; the last error if the leader or the coordinator fails
   * until `timeoutMs`
   */
  async status(queue: string, receipt: JobAddress, options: TimeoutOptions = {}): Promise<QueueJob> {
    const call = startCall(this.#context, options, 'queues.status')
    return await fetchJob(call, requireGroupId(queue, 'queues.status'), requireReceipt(receipt))
  }

  /**
   * Lists a page of the jobs in one state. It needs no running worker, and changes nothing. The list is no snapshot: a job that
   * changes its state meanwhile may be missing.
   * @throws VltavaError GROUP_ID_NOT_FOUND, INCONSISTENT_GROUP_PROTOCOL, UNKNOWN_TOPIC_OR_PARTITION; the last
   * error if a leader or the coordinator fails until `timeoutMs`
   */
  async jobs(queue: string, options: ListJobsOptions = {}): Promise<JobList> {
    const { timeoutMs, signal, ...query } = resolveOptions(LIST_JOBS_OPTIONS, options, 'queues.jobs')
    const call = startCall(this.#context, { timeoutMs, signal }, 'queues.jobs')
    return await fetchJobs(call, { queue: requireGroupId(queue, 'queues.jobs'), ...query })
  }

  /**
   * Ends the backoff of all jobs, or of one, and resolves once that is stored. They keep their count of attempts. It needs no
   * running worker. If a partition fails, the jobs of the others are still retried.
   * @throws VltavaError as `jobs` does, and as `status` does for `job`
   */
  async retry(queue: string, options: RetryJobsOptions = {}): Promise<RetriedJobs> {
    const { job, topic, partition, ...rest } = resolveOptions(RETRY_JOBS_OPTIONS, options, 'queues.retry')
    return await startCall(this.#context, rest, 'queues.retry').run((call) =>
      retryJobs(call, { queue: requireGroupId(queue, 'queues.retry'), topic, partition }, job),
    )
  }

  /**
   * Cancels all waiting jobs, and resolves once that is stored. Workers may keep running. Active and delayed jobs stay, and other
   * queues of the topic still get every job.
   * @throws VltavaError as `jobs` does
   */
  async purge(queue: string, options: PurgeJobsOptions = {}): Promise<PurgedJobs> {
    const { includeBackoff, topic, partition, ...rest } = resolveOptions(
      PURGE_JOBS_OPTIONS,
      options,
      'queues.purge',
    )
    return await startCall(this.#context, rest, 'queues.purge').run((call) =>
      purgeJobs(call, { queue: requireGroupId(queue, 'queues.purge'), topic, partition }, includeBackoff),
    )
  }

  /**
   * Pauses a queue. Once it resolves, after at least 1.25 s, the brokers hand out no more jobs. Workers finish those that they hold.
   * @throws VltavaError GROUP_ID_NOT_FOUND, INCONSISTENT_GROUP_PROTOCOL; REQUEST_TIMED_OUT if the pause is not
   * known to be in effect
   */
  async pause(queue: string, options: TimeoutOptions = {}): Promise<void> {
    await startCall(this.#context, options, 'queues.pause').run((call) =>
      pauseQueue(call, requireGroupId(queue, 'queues.pause')),
    )
  }

  /**
   * Ends a pause, also that of a deleted queue. Jobs go out again within 2 s.
   * @throws VltavaError as `pause` does
   */
  async resume(queue: string, options: TimeoutOptions = {}): Promise<void> {
    await startCall(this.#context, options, 'queues.resume').run((call) =>
      switchOff(call, requireGroupId(queue, 'queues.resume'), PAUSE),
    )
  }

  /**
   * Keeps joining workers from changing the policy, and sets the given values in the same step. While it is pinned, every group
   * config that is set overrides the workers' option, except the dead-letter topic.
   * @throws VltavaError as `pause` does
   */
  async pin(queue: string, options: PinQueueOptions = {}): Promise<void> {
    const { configs, ...rest } = resolvePin(options)
    await startCall(this.#context, rest, 'queues.pin').run((call) =>
      switchOn(call, requireGroupId(queue, 'queues.pin'), PIN, configs),
    )
  }

  /**
   * Lets the options of workers apply again. The configs that `pin` has set stay, and those for order and limits still override
   * the workers.
   * @throws VltavaError as `pause` does
   */
  async unpin(queue: string, options: TimeoutOptions = {}): Promise<void> {
    await startCall(this.#context, options, 'queues.unpin').run((call) =>
      switchOff(call, requireGroupId(queue, 'queues.unpin'), PIN),
    )
  }

  /**
   * Makes a queue without members continue at other offsets, in all the partitions or in none. The queue forgets what it knew
   * about their records: acceptances, attempts, backoffs, and dead letters that are not written yet.
   * @throws VltavaError NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, INCONSISTENT_GROUP_PROTOCOL, OFFSET_OUT_OF_RANGE and
   * UNKNOWN_TOPIC_OR_PARTITION, all also in a dry run; INVALID_GROUP_ID, INVALID_ARGUMENT
   */
  async reset(options: ResetQueueOptions): Promise<readonly QueuePartitionReset[]> {
    const reset = resolveQueueReset(options)
    const { queue, topics, dryRun, timeoutMs, signal } = reset
    return await startCall(this.#context, { timeoutMs, signal }, 'queues.reset').run(async (call) => {
      const current = await fetchQueue(call, requireGroupId(queue, 'queues.reset')).then(
        ({ response }) => response,
        (error: unknown) => {
          // If the reset names its topics, the queue need not exist yet.
          if (topics === null || toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
          return { members: [], topics: [] }
        },
      )
      const plan = await planQueueReset(call, reset, current)
      const partitions = plan.map(({ topicId, partition, startOffset }) => ({
        topicId,
        partition,
        startOffset,
      }))
      // With `create`, the lookup of the coordinator creates its internal topic if that is missing, and does not fail with
      // GROUP_ID_NOT_FOUND.
      const coordinator = new Coordinator(this.#context, queue, { create: true })
      // The offsets are absolute, so the request is safe to retry.
      if (!dryRun) await call.send(resetQueue, { groupId: queue, partitions }, coordinator)
      return plan.map(({ topicId: _topicId, ...reset }) => reset)
    })
  }

  /**
   * Deletes a queue without members, with its progress. Its topics, dead letters, timers and group configs stay. So the next
   * queue of that name is paused or pinned if this one was, until you call `resume` or `unpin`.
   * @throws VltavaError NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, INVALID_GROUP_ID; INCONSISTENT_GROUP_PROTOCOL for a consumer group;
   * UNKNOWN_TOPIC_OR_PARTITION if one of `topics` is not the queue's
   */
  async delete(queue: string, options: DeleteQueueOptions = {}): Promise<void> {
    const { topics, ...rest } = resolveOptions(DELETE_OPTIONS, options, 'queues.delete')
    await startCall(this.#context, rest, 'queues.delete').run(async (call) => {
      // Check that the queue exists first, so that GROUP_ID_NOT_FOUND below means that an earlier attempt deleted it.
      const { response } = await fetchQueue(call, requireGroupId(queue, 'queues.delete'))
      const foreign = topics?.find((name) => !response.topics.some(({ topic }) => topic === name))
      // The broker refuses a topic that ACLs hide.
      if (foreign !== undefined && response.hidesTopics) await fetchTopic(call, foreign)
      if (foreign !== undefined) {
        const detail = `Queue "${queue}" does not read the topic ${JSON.stringify(foreign)}. Nothing was deleted; "vltava queue describe" shows its topics.`
        throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
      }
      const coordinator = new Coordinator(this.#context, queue, { create: false })
      await call.send(deleteQueue, { groupId: queue, topics }, coordinator).catch((error: unknown) => {
        if (toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
      })
    })
  }
}

export async function fetchQueues(call: Call): Promise<readonly QueueListing[]> {
  const { responses, ...staleness } = await queryGroupCoordinators(call, ({ send }, partition) =>
    send(listQueues, { partition }),
  )
  return responses
    .flatMap(({ queues }) =>
      queues.map(({ groupId, members, isPaused }) => ({
        ...staleness,
        queue: groupId,
        members,
        ...(isPaused && { isPaused }),
      })),
    )
    .toSorted((a, b) => (a.queue < b.queue ? -1 : 1))
}
