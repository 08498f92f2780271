import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { deleteQueue, describeQueue, listQueues, resetQueue } from '../../../protocol/queues/queue-admin.ts'
import type { Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { Coordinator } from '../../cluster/coordinator.ts'
import { fetchTopic } from '../../cluster/routes.ts'
import { booleanOption, customOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { queryGroupCoordinators, startCall } from '../admin-call.ts'
import { TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-options.ts'
import { requireGroupId } from '../config-calls.ts'
import type { MaybeStale } from '../metadata-freshness.ts'
import { type CountPendingLetters, countDeadLetters, countDelayed, NOT_COUNTED } from './outside-counts.ts'
import {
  buildQueueDescription,
  type DescribeQueueResponse,
  type QueueDescription,
} from './queue-description.ts'
import {
  planQueueReset,
  type QueuePartitionReset,
  type ResetQueueOptions,
  resolveQueueReset,
} from './queue-reset.ts'

/** A queue, as `queues.list` returns it. */
export interface QueueListing extends MaybeStale {
  /** The name of the queue. */
  readonly queue: string
  /** The number of members. */
  readonly members: number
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
   * Makes a queue without members continue at other offsets, in all the partitions or in none. The queue forgets what it knew
   * about their records: acceptances, attempts, backoffs, and dead letters that are not written yet.
   * @throws VltavaError NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND, INCONSISTENT_GROUP_PROTOCOL, OFFSET_OUT_OF_RANGE and
   * UNKNOWN_TOPIC_OR_PARTITION, all also in a dry run; INVALID_GROUP_ID, INVALID_ARGUMENT
   */
  async reset(options: ResetQueueOptions): Promise<readonly QueuePartitionReset[]> {
    const { queue, to, topics, dryRun, ...rest } = resolveQueueReset(options)
    return await startCall(this.#context, rest, 'queues.reset').run(async (call) => {
      const current = await fetchQueue(call, requireGroupId(queue, 'queues.reset')).then(
        ({ response }) => response,
        (error: unknown) => {
          if (topics === null || toVltavaError(error).code !== 'GROUP_ID_NOT_FOUND') throw error
          return { members: [], topics: [] }
        },
      )
      const plan = await planQueueReset(call, { queue, to, topics, current })
      const partitions = plan.map(({ topicId, partition, startOffset }) => ({
        topicId,
        partition,
        startOffset,
      }))
      const coordinator = new Coordinator(this.#context, queue, { create: true })
      // The offsets are absolute, so the request is safe to retry.
      if (!dryRun) await call.send(resetQueue, { groupId: queue, partitions }, coordinator)
      return plan.map(({ topicId: _topicId, ...reset }) => reset)
    })
  }

  /**
   * Deletes a queue without members, with its progress. Its topics, dead letters, timers and group configs stay.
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
  const { responses, ...staleness } = await queryGroupCoordinators(
    call,
    // A release without queues coordinates none.
    async ({ connection, send }, partition) =>
      connection.supports(listQueues) ? send(listQueues, { partition }) : { queues: [] },
  )
  return responses
    .flatMap(({ queues }) =>
      queues.map(({ groupId, members }) => ({ ...staleness, queue: groupId, members })),
    )
    .toSorted((a, b) => (a.queue < b.queue ? -1 : 1))
}

export async function fetchQueue(
  call: Call,
  groupId: string,
): Promise<{ readonly response: DescribeQueueResponse; readonly coordinator: NodeId }> {
  const coordinator = new Coordinator(call.context, groupId, { create: false })
  try {
    const response = await call.send(describeQueue, { groupId }, coordinator)
    return { response, coordinator: coordinator.brokerId! }
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.code !== 'GROUP_ID_NOT_FOUND') throw cause
    const detail = `There is no queue "${groupId}". Its first worker creates it; "vltava queue list" shows those that exist.`
    throw new VltavaError(cause.code, detail, { cause })
  }
}
