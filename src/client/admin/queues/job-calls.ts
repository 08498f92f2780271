// The calls on *jobs*, the records of a queue (Kafka's share group): `admin.queues.status`, `jobs`, `retry` and `purge`. To retry a job is
// to end its backoff, so that its next attempt can start at once. To purge is to cancel all waiting jobs. A *scope* is a queue, which may
// be narrowed to one topic or partition.
//
// The leader of a job's partition knows the job's current state, so these functions send their requests there. If a leader does not
// respond, the call fails. The state that the queue's coordinator stores is no substitute, because it shows running jobs as waiting.
import type { ResponseOf } from '../../../formats/protocol/api.ts'
import {
  cancelQueueJobs,
  describeQueueJob,
  listQueueJobs,
  retryQueueJobs,
} from '../../../formats/protocol/queue-jobs.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../../model/ids.ts'
import { JOB_PAGE_MAX } from '../../../model/limits.ts'
import { type JobState, LISTED_JOB_STATES, type ListedJobState } from '../../../model/queues/jobs.ts'
import { type Attempt, type Call, fetchTopic, toLeader } from '../../cluster/call.ts'
import { fetchOffsets } from '../../cluster/partition-offsets.ts'
import { requirePartitionExists } from '../../cluster/start-position.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
  showValue,
} from '../../common/options.ts'
import type { TopicPartition } from '../../common/records.ts'
import { parseToken } from '../../common/token.ts'
import { waitForPartition } from '../../reads/open-transactions.ts'
import { FILTER_OPTION, TIMEOUT_OPTIONS, unlessCallEnded } from '../admin-call.ts'
import { fetchQueue, type QueueMember } from './queue-description.ts'

export const JOB_LIST_MAX = 10_000

/** Names a job. The receipt of a send has these fields, and so has a `QueueJob`. */
export interface JobAddress {
  /** The topic of the record. */
  readonly topic: string
  /** The partition of the record. */
  readonly partition: PartitionIndex
  /** The offset of the record. */
  readonly offset: Offset
  /** If set, a record with another timestamp is refused, because it is not the job that was sent. */
  readonly timestampMs?: number | null | undefined
}

/** The start of a job's key and value. To get a larger record whole, read it from its topic. */
export interface JobPreview {
  /** The first 256 bytes of the key; null if it has none. */
  readonly key: Uint8Array | null
  /** The size of the whole key. */
  readonly keyBytes: number
  /** The first 4 KiB of the value; null for a tombstone. */
  readonly value: Uint8Array | null
  /** The size of the whole value. */
  readonly valueBytes: number
}

/** A job and its state in one queue. */
export interface QueueJob extends JobAddress {
  /** What the queue does with the job. */
  readonly state: JobState
  /** From 1: the attempt that is running or comes next, or the last one of a job that is dead-lettering. null in other states. */
  readonly attempt: number | null
  /** When the backoff ends, in milliseconds since 1970. null in other states. */
  readonly dueMs: number | null
  /** The member that holds an active job. null in other states. */
  readonly memberId: string | null
  /** The `clientId` of that member; null if it is not known. */
  readonly clientId: string | null
  /** The timestamp of the record; null if the queue cannot read one at this offset. */
  readonly timestampMs: number | null
  /** null without such a record, or without `read` permission on the topic. */
  readonly preview: JobPreview | null
}

/** The result of `queues.jobs`. */
export interface JobList {
  /** Sorted by topic, partition and offset. */
  readonly jobs: readonly QueueJob[]
  /** The `from` of the next page; null after the last. */
  readonly next: JobAddress | null
  /** Why jobs may be missing, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}

/** The result of `queues.retry`. */
export interface RetriedJobs {
  /** The jobs whose backoff was ended. It can be too low if a request had to be repeated. */
  readonly retried: number
  /** Why jobs may still be in backoff, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}

/** The result of `queues.purge`. */
export interface PurgedJobs {
  /** The cancelled jobs. It can be too high in a topic with compaction or transactions, and too low if a request had to be repeated. */
  readonly purged: number
  /** Why jobs may still be waiting, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}

export function isJobAddress(value: unknown): value is JobAddress {
  const { topic, partition, offset } = (value ?? {}) as Partial<JobAddress>
  return typeof topic === 'string' && isNonNegativeInteger(partition) && isNonNegativeInteger(offset)
}

const ADDRESS_OPTION = customOption<JobAddress | null>({
  fallback: null,
  allowed: 'an object with topic, partition and offset, or null',
  check: (value) => value === null || isJobAddress(value),
})

const SCOPE_OPTIONS = {
  /** Only the jobs of this topic. Default (null): all topics of the queue, including its retry topics. */
  topic: FILTER_OPTION,
  /** Only the jobs of this partition of `topic`. Default (null): all. */
  partition: customOption<PartitionIndex | null>({
    fallback: null,
    allowed: 'a whole number from 0, or null',
    check: (value) => value === null || isNonNegativeInteger(value),
  }),
  ...TIMEOUT_OPTIONS,
} as const

export const LIST_JOBS_OPTIONS = {
  /** The state to list. Default `'waiting'`. */
  state: choiceOption(LISTED_JOB_STATES, 'waiting'),
  /** The most jobs to return. 1 to 10,000, default 100. */
  limit: integerOption({ min: 1, max: JOB_LIST_MAX, fallback: 100 }),
  /** Where the page begins: the `next` of the previous one. Default (null): at the first job. */
  from: ADDRESS_OPTION,
  ...SCOPE_OPTIONS,
} as const

export const RETRY_JOBS_OPTIONS = {
  /** Only this job, by its receipt. It excludes `topic` and `partition`. Default (null): all jobs in backoff. */
  job: ADDRESS_OPTION,
  ...SCOPE_OPTIONS,
} as const

/** The options of `queues.jobs`. All are optional. */
export type ListJobsOptions = OptionsInput<typeof LIST_JOBS_OPTIONS>
/** The options of `queues.retry`. All are optional. */
export type RetryJobsOptions = OptionsInput<typeof RETRY_JOBS_OPTIONS>

export const PURGE_JOBS_OPTIONS = {
  /** Also cancels the jobs that wait for their next attempt. Default false. */
  includeBackoff: booleanOption(false),
  ...SCOPE_OPTIONS,
} as const

/** The options of `queues.purge`. All are optional. */
export type PurgeJobsOptions = OptionsInput<typeof PURGE_JOBS_OPTIONS>

const CONCURRENT_PARTITIONS_MAX = 16

interface JobScope {
  readonly queue: string
  readonly topic: string | null
  readonly partition: PartitionIndex | null
}

interface JobQuery extends JobScope {
  readonly state: ListedJobState
  readonly limit: number
  readonly from: JobAddress | null
}

interface SharePartitionId {
  readonly groupId: string
  readonly topicId: TopicId
  readonly partition: PartitionIndex
}

type JobResponse = ResponseOf<typeof describeQueueJob>

export function requireReceipt(receipt: unknown): JobAddress {
  if (isJobAddress(receipt)) return receipt
  const advice =
    typeof receipt === 'string'
      ? 'A delayed send returns a timer id, and its job has no offset until it is due. Look it up with admin.timers.list({ topic, timerId }).'
      : 'A send with acks: 0 does not learn its offset.'
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `queues.status: needs a receipt, or an object with topic, partition and offset, got ${showValue(receipt)}. ${advice}`,
  )
}

/** Describes one job. Throws OFFSET_OUT_OF_RANGE if the receipt's topic id or timestamp shows that the offset now has another record. */
export async function fetchJob(call: Call, queue: string, address: JobAddress): Promise<QueueJob> {
  const { topic, partition, offset, timestampMs = null } = address
  const otherRecordError = (why: string): VltavaError =>
    new VltavaError(
      'OFFSET_OUT_OF_RANGE',
      `The receipt does not match offset ${offset}: ${why}. To see the job that has this offset now, pass only topic, partition and offset.`,
    )
  const sentTo = topicIdOf(address)
  const job = await atLeaderExplained(call, queue, address, async (send, id) => {
    if (sentTo !== null && sentTo !== id.topicId)
      throw otherRecordError('the topic was recreated or restored')
    const found = await send(describeQueueJob, { ...id, offset })
    if (timestampMs === null || found.timestampMs === null || found.timestampMs === timestampMs) return found
    throw otherRecordError(
      'that record has another timestamp, so the topic was recreated or has lost records',
    )
  })
  const members = job.memberId === null ? [] : (await fetchQueue(call, queue)).response.members
  return toQueueJob({ topic, partition }, job, members)
}

/**
 * The id of the topic that the job was sent to, from the address or else from the receipt's token. null if it has neither, as after a
 * receipt went through JSON.
 */
export function topicIdOf(address: JobAddress & { readonly topicId?: TopicId }): TopicId | null {
  if (address.topicId !== undefined) return address.topicId
  const token = 'token' in address ? address.token : null
  return typeof token === 'string' ? (parseToken(token)[0]?.topic.topicId ?? null) : null
}

/** Lists one page of the jobs in a state, sorted by topic, partition and offset. It fetches one job more, whose address becomes `next`. */
export async function fetchJobs(call: Call, query: JobQuery): Promise<JobList> {
  const { queue, state, limit, from } = query
  const { partitions, members, warnings } = await resolveScope(call, query, 'queues.jobs')
  // Where to start in each partition. Those that sort before `from` were on earlier pages.
  const pending = partitions.flatMap((one): JobAddress[] => {
    if (from === null) return [{ ...one, offset: 0 }]
    const order = comparePartitions(one, from)
    return order < 0 ? [] : [{ ...one, offset: order === 0 ? from.offset : 0 }]
  })
  const jobs: QueueJob[] = []
  // Three loops run until there are more than `limit` jobs: over rounds, over the partitions of a round, and over a partition's pages.
  // The first round asks one partition, which fills the list alone if there is a backlog. Each later round asks twice as many at once.
  for (
    let width = 1;
    pending.length > 0 && jobs.length <= limit;
    width = Math.min(2 * width, CONCURRENT_PARTITIONS_MAX)
  ) {
    const starts = pending.splice(0, width)
    const wanted = limit + 1 - jobs.length
    const firstPages = await Promise.all(starts.map((start) => fetchPage(start, wanted)))
    // The further pages of a partition are fetched before the next partition's jobs are added, which keeps the order. `at` is where
    // `page` begins, and a `nextOffset` of null marks the last page.
    for (const [i, start] of starts.entries())
      for (let page = firstPages[i]!, at = start, hasWaited = false; jobs.length <= limit; ) {
        // An open transaction may hide jobs after the partition's last page. Wait for it once, and fetch that page again.
        const isHeldBack = state === 'waiting' && page.nextOffset === null && page.heldBackOffset !== null
        if (isHeldBack && !hasWaited && jobs.length + page.jobs.length <= limit) {
          hasWaited = true
          await waitForPartition(call.context, start, call.abort)
          page = await fetchPage(at, limit + 1 - jobs.length)
        }
        jobs.push(...page.jobs.map((job) => toQueueJob(start, job, members)))
        if (page.nextOffset === null || jobs.length > limit) break
        at = { ...start, offset: page.nextOffset }
        page = await fetchPage(at, limit + 1 - jobs.length)
      }
  }
  const [next] = jobs.splice(limit)
  return {
    jobs,
    next: next ? { topic: next.topic, partition: next.partition, offset: next.offset } : null,
    warnings,
  }

  function fetchPage(start: JobAddress, wanted: number): Promise<ResponseOf<typeof listQueueJobs>> {
    const page = { state, fromOffset: start.offset, limit: Math.min(wanted, JOB_PAGE_MAX) }
    return atLeaderExplained(call, queue, start, (send, id) => send(listQueueJobs, { ...id, ...page }))
  }
}

/** Ends the backoff of one job, or of all jobs in the scope if `job` is null. */
export async function retryJobs(call: Call, scope: JobScope, job: JobAddress | null): Promise<RetriedJobs> {
  const { queue } = scope
  const retry = async (partition: TopicPartition, offset: Offset | null): Promise<number> =>
    (await atLeaderExplained(call, queue, partition, (send, id) => send(retryQueueJobs, { ...id, offset })))
      .retriedCount
  if (job !== null) {
    if ((scope.topic ?? scope.partition) !== null)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'queues.retry: option "job" excludes "topic" and "partition".',
      )
    // Refuses a receipt that names no record, or another one.
    await fetchJob(call, queue, job)
    return { retried: await retry(job, job.offset), warnings: [] }
  }
  const { partitions, warnings } = await resolveScope(call, scope, 'queues.retry')
  return { retried: await sumOver(partitions, 'retried', (partition) => retry(partition, null)), warnings }
}

/** Cancels the waiting jobs of the scope, and with `includesBackoff` also those that wait for their next attempt. Running jobs go on. */
export async function purgeJobs(call: Call, scope: JobScope, includesBackoff: boolean): Promise<PurgedJobs> {
  const { partitions, warnings } = await resolveScope(call, scope, 'queues.purge')
  const purge = async (partition: TopicPartition): Promise<number> => {
    // Look up the partition's end first, and cancel only below it. A request that arrives late then cancels no job that was sent after the
    // call.
    const queries = new Map([[partition.partition, { type: 'latest' } as const]])
    const offsets = await fetchOffsets(call, partition.topic, {
      queriesFor: () => queries,
      isolation: 'read_uncommitted',
    })
    const endOffset = offsets.get(partition.partition)!.highWatermark
    if (endOffset === 0) return 0
    const range = { firstOffset: 0, lastOffset: endOffset - 1, includesBackoff, includesActive: false }
    const { cancelledCount } = await atJobLeader(call, scope.queue, partition, (send, id) =>
      send(cancelQueueJobs, { ...id, ...range }),
    )
    return cancelledCount
  }
  return { purged: await sumOver(partitions, 'purged', purge), warnings }
}

/** Sends a request to the partition's leader. `exchange` gets the id of the queue's share partition there. */
export function atJobLeader<Result>(
  call: Call,
  queue: string,
  { topic, partition }: TopicPartition,
  exchange: (send: Attempt['send'], id: SharePartitionId) => Promise<Result>,
): Promise<Result> {
  return call.exchange(toLeader(topic, partition), ({ send, target }) =>
    exchange(send, { groupId: queue, topicId: target.topicId, partition }),
  )
}

/** Runs `change` for every partition, and adds up the counts. If some fail, it still runs the others, and then throws the first error. */
async function sumOver(
  partitions: readonly TopicPartition[],
  verb: string,
  change: (partition: TopicPartition) => Promise<number>,
): Promise<number> {
  const counts: number[] = []
  const errors: unknown[] = []
  const remaining = partitions.values()
  // A partition that fails does not keep the jobs of the others waiting.
  const work = async (): Promise<void> => {
    for (const partition of remaining)
      await change(partition).then(
        (count) => counts.push(count),
        (thrown: unknown) => errors.push(unlessCallEnded(thrown)),
      )
  }
  await Promise.all(Array.from({ length: CONCURRENT_PARTITIONS_MAX }, work))
  const total = counts.reduce((sum, count) => sum + count, 0)
  if (errors.length === 0) return total
  const error = toVltavaError(errors[0])
  throw reworded(
    error,
    `${error.message} ${errors.length} of ${partitions.length} partitions failed. Jobs ${verb} in the others: ${total}.`,
  )
}

/** Asks the queue's coordinator for the partitions of the scope and for the queue's workers (`members`). */
async function resolveScope(
  call: Call,
  { queue, topic, partition }: JobScope,
  method: string,
): Promise<{ partitions: readonly TopicPartition[]; members: readonly QueueMember[]; warnings: string[] }> {
  if (topic === null && partition !== null)
    throw new VltavaError('INVALID_ARGUMENT', `${method}: option "partition" needs "topic".`)
  const { topics, members, hidesTopics } = (await fetchQueue(call, queue)).response
  const chosen = topics.filter((one) => topic === null || one.topic === topic)
  if (topic !== null && chosen.length === 0) {
    // If ACLs hide the requested topic, this lookup throws the authorization error.
    if (hidesTopics) await fetchTopic(call, topic)
    throw foreignTopicError(queue, topic)
  }
  if (topic !== null && partition !== null)
    requirePartitionExists(topic, partition, chosen[0]!.partitions.length)
  const partitions = chosen
    .flatMap((one) => one.partitions.map((each) => ({ topic: one.topic, partition: each.partition })))
    .filter((one) => partition === null || one.partition === partition)
    .toSorted(comparePartitions)
  const warnings =
    hidesTopics && topic === null ? ['ACLs hide topics of this queue, so their jobs are left out.'] : []
  return { partitions, members, warnings }
}

/** Like `atJobLeader`, but rewords the errors for the user. */
async function atLeaderExplained<Result>(
  call: Call,
  queue: string,
  { topic, partition }: TopicPartition,
  exchange: (send: Attempt['send'], id: SharePartitionId) => Promise<Result>,
): Promise<Result> {
  try {
    if (call.isExpired)
      throw new VltavaError('REQUEST_TIMED_OUT', 'The call ran out of time. Raise its timeout.')
    return await atJobLeader(call, queue, { topic, partition }, exchange)
  } catch (thrown) {
    const error = unlessCallEnded(thrown)
    // A leader gives this error both for a missing queue and for a topic that the queue does not read. Ask the coordinator which it is.
    if (error.code === 'GROUP_ID_NOT_FOUND') {
      const { topics } = (await fetchQueue(call, queue)).response
      if (!topics.some((one) => one.topic === topic)) throw foreignTopicError(queue, topic)
    }
    throw reworded(error, `${topic}/${partition}: ${error.message}`)
  }
}

function toQueueJob(
  { topic, partition }: TopicPartition,
  job: JobResponse,
  members: readonly QueueMember[],
): QueueJob {
  const member = job.memberId === null ? undefined : members.find(({ memberId }) => memberId === job.memberId)
  return { topic, partition, ...job, clientId: member?.clientId ?? null }
}

function comparePartitions(a: TopicPartition, b: TopicPartition): number {
  if (a.topic === b.topic) return a.partition - b.partition
  return a.topic < b.topic ? -1 : 1
}

function reworded(cause: VltavaError, detail: string): VltavaError {
  return new VltavaError(cause.code, detail, { definite: cause.definite, retriable: cause.retriable, cause })
}

function foreignTopicError(queue: string, topic: string): VltavaError {
  const detail = `Queue "${queue}" does not read the topic ${JSON.stringify(topic)}. "vltava queue describe" shows its topics.`
  return new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail, {
    retriable: false,
    cause: new VltavaError('GROUP_ID_NOT_FOUND'),
  })
}

/**
 * Whether the error means that the queue does not exist, or does not read the topic. Either lasts until a worker of that queue and topic
 * has joined. `foreignTopicError` carries the code as its cause.
 */
export function isQueueMissing({ code, cause }: VltavaError): boolean {
  return (
    code === 'GROUP_ID_NOT_FOUND' || (cause instanceof VltavaError && cause.code === 'GROUP_ID_NOT_FOUND')
  )
}
