// Finds the status of a job, which it asks of the leader of the job's partition.
//
// A job that has failed for good becomes a dead letter. Replaying that letter copies it into the queue's retry topic, where the copy, a
// *replay*, runs as a job of its own. So for a failed job, this file also looks for its replays and its dead letter, and reports what
// became of those. A letter is *pending* until it is replayed or skipped.

import { fromByteString } from '../../../base/bytes.ts'
import { groupBy } from '../../../base/collections.ts'
import type { RequestOf, ResponseOf } from '../../../formats/protocol/api.ts'
import { findJobs } from '../../../formats/protocol/queue-jobs.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { JOB_PAGE_MAX } from '../../../model/limits.ts'
import { retryTopicName } from '../../../model/queues/dead-letter-format.ts'
import { isUnfinished, type JobStatusState, SEND_ID_MAX_BYTES } from '../../../model/queues/jobs.ts'
import { attemptWithin } from '../../admin/admin-call.ts'
import { atJobLeader, type JobAddress, topicIdOf } from '../../admin/queues/job-calls.ts'
import { fetchQueue } from '../../admin/queues/queue-description.ts'
import { type Call, fetchMetadata, fetchTopic } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { isNonNegativeInteger, type Option } from '../../common/options.ts'
import type { TopicPartition } from '../../common/records.ts'
import type { AppendReceipt } from '../../keys/append-api.ts'
import { toIdBytes } from '../../keys/append-item.ts'
import type { TopicClient } from '../common/topic-client.ts'
import { ID_OPTION } from '../keys/key-options.ts'
import { findLetter, findReplays } from './job-copies.ts'

/**
 * The time limit of the search for a job's dead letter where it only adds details to a status. It can be slow, because a leader's first
 * search reads all pending letters.
 */
const LETTER_SEARCH_MAX_MS = 5_000

export const QUEUE_OPTION: Option<string> = {
  allowed: 'the name of the queue, as given to work()',
  check: (value) => typeof value === 'string',
}

/** What a queue knows about a job. */
export interface JobStatus {
  /** Where the job is, or how it has ended. */
  readonly state: JobStatusState
  /** From 1: the attempt that is running, comes next or was the last. 0 if the job was cancelled before any; null if unknown. */
  readonly attempt: number | null
  /** The start of the error of the last failed attempt. null if none has failed, if it is forgotten, or without `read` on the topic. */
  readonly lastError: string | null
  /** When the delay or the backoff ends, in milliseconds since 1970. null in other states. */
  readonly dueMs: number | null
  /** The job's id, if it has one. */
  readonly id: string | null
  /** Look the job up by this receipt to find the same job after its id was used again. null while the topic has no record of it, as for a delayed job. */
  readonly receipt: (JobAddress & { readonly timestampMs: number }) | null
}

export interface JobId {
  readonly topic: string
  readonly key: Uint8Array | null
  readonly id: Uint8Array
  /** Names the job of one delayed send instead of the latest with the id. */
  readonly send?: RequestOf<typeof findJobs>['send']
}

export interface JobQuery {
  readonly client: TopicClient
  readonly queue: string
  readonly job: JobId | JobAddress
}

export interface FoundJob {
  readonly status: JobStatus
  /** The partition that has or gets the record in question, which may be a replay. */
  readonly location: TopicPartition & { readonly offset: Offset | null }
  /** Identifies the send of a job that is still a timer; null for any other job. */
  readonly sendId: Uint8Array | null
  readonly hasQueue: boolean
  /** The job's replays that are unfinished or cancelled, apart from the one at `location`. */
  readonly otherReplays?: readonly JobAddress[]
}

interface ReplayState {
  readonly address: JobAddress
  readonly state: JobStatusState
}

/**
 * The field `delayed` of a receipt. A delayed job is not in the log yet, so its receipt has no offset. This has the job's id and key
 * instead, with which the key index finds it, and what identifies this send of the id.
 */
type DelayedPart = Partial<NonNullable<AppendReceipt['delayed']>> & { readonly id: string }

const UNKNOWN: JobStatus = {
  state: 'unknown',
  attempt: null,
  lastError: null,
  dueMs: null,
  id: null,
  receipt: null,
}

/**
 * Returns the status of the job, or of the replay that stands for it. The first case that applies decides:
 * 1. The topic has no record of the job, or the job is unfinished or has succeeded: its own status.
 * 2. A replay is unfinished: the latest such replay. A letter can be replayed twice, so a later replay may have ended before it.
 * 3. The job is cancelled: its own status.
 * 4. The job has replays, which have all ended: the latest. If that is cancelled but a dead letter is still pending, the job has failed.
 * 5. Otherwise the job has failed or its outcome is unknown: its own status, which a pending dead letter completes.
 */
export async function findJob(call: Call, query: JobQuery): Promise<FoundJob> {
  const { queue } = query
  const found = await fetchStatus(call, queue, query.job)
  const { state, receipt, lastError } = found.status
  // A job that was cancelled can have replays from before a reset of its queue.
  if (receipt === null || isUnfinished(state) || state === 'succeeded') return found
  const replays = await fetchReplayStates(call, queue, await listReplays(call, query, receipt))
  // The replay of case 2 or 4.
  const described =
    replays.findLast((one) => isUnfinished(one.state)) ?? (state === 'cancelled' ? undefined : replays.at(-1))
  const otherReplays = replays
    .filter((one) => one !== described && needsCancellation(one.state))
    .map(({ address }) => address)
  if (described !== undefined) {
    const replay = await fetchStatus(call, queue, described.address)
    // This replay has ended since its state was read. Another one may still be unfinished, so start over.
    if (isUnfinished(described.state) && !isUnfinished(replay.status.state)) return await findJob(call, query)
    const status = { ...replay.status, lastError: replay.status.lastError ?? lastError, receipt }
    if (status.state !== 'cancelled') return { ...replay, status, otherReplays }
    // A job that still has a pending dead letter is not cancelled, because the next replay of the dead letters would deliver it.
    const failure = await findFailure(call, query, receipt, call.remainingMs)
    // This search decides between `cancelled` and `failed`, so an error that a retry can cure fails the lookup.
    if (failure instanceof VltavaError && failure.retriable) throw failure
    if (failure === null || failure instanceof VltavaError) return { ...replay, status, otherReplays }
    return { ...found, status: { ...status, ...failure }, otherReplays: [...otherReplays, described.address] }
  }
  if (state === 'cancelled') return { ...found, otherReplays }
  if (state === 'failed' && lastError !== null) return found
  // The job's own status is true without its letter, only less complete. So this search gets little time, and its errors are ignored.
  const failure = await findFailure(
    call,
    query,
    receipt,
    Math.min(LETTER_SEARCH_MAX_MS, call.remainingMs / 2),
  )
  if (failure === null || failure instanceof VltavaError) return found
  return { ...found, status: { ...found.status, ...failure } }
}

/** What the job's pending dead letter reports; null if it has none, or the error of the search. */
function findFailure(
  call: Call,
  { client, queue }: JobQuery,
  job: NonNullable<JobStatus['receipt']>,
  timeoutMs: number,
): Promise<Pick<JobStatus, 'state' | 'attempt' | 'lastError'> | VltavaError | null> {
  return attemptWithin(call, timeoutMs, async (part, signal) => {
    const { topics } = (await fetchQueue(part, queue)).response
    const deadLetterTopic = topics.find(({ topic }) => topic === job.topic)?.policy.deadLetterTopic
    const letter = deadLetterTopic ? await findLetter({ client, queue, signal }, job, deadLetterTopic) : null
    if (letter === null) return null
    const { name, message } = letter.error
    return {
      state: 'failed',
      attempt: letter.attempts,
      lastError: name === null ? message : `${name}: ${message}`,
    } as const
  })
}

/**
 * Whether to send a cancellation for a job in this state. It is sent even for a job that is stored as cancelled: a previous leader may
 * still hand out that job until its lease ends, and the response to a cancellation waits for that.
 */
export function needsCancellation(state: JobStatusState): boolean {
  return isUnfinished(state) || state === 'cancelled'
}

/** Names the job that was found, so that the next lookup cannot find a later one with its id. */
export function pinJob(job: JobQuery['job'], { status, sendId }: FoundJob): JobQuery['job'] {
  if ('offset' in job) return job
  return status.receipt ?? (sendId === null ? job : { ...job, send: { sendId, dueMs: status.dueMs! } })
}

/** Returns the statuses of at least the first of the ascending offsets. The jobs of other keys are unknown. */
export async function fetchStatuses(
  call: Call,
  queue: string,
  target: TopicPartition,
  key: Uint8Array | null,
  offsets: readonly Offset[],
): Promise<JobStatus[]> {
  const request = { key, id: null, offsets: offsets.slice(0, JOB_PAGE_MAX) }
  const { jobs } = await atJobLeader(call, queue, target, (send, id) => send(findJobs, { ...id, ...request }))
  return jobs.map((job) => toStatus(call, target, job))
}

/** The status of this very record or timer. Unlike `findJob`, it follows no replay. */
export async function fetchStatus(call: Call, queue: string, job: JobId | JobAddress): Promise<FoundJob> {
  const isAddress = 'offset' in job
  const target = isAddress ? job : await partitionOf(call, job)
  const request = isAddress
    ? { key: null, id: null, offsets: [job.offset] }
    : { key: job.key, id: job.id, offsets: [], send: job.send }
  return await atJobLeader(call, queue, target, async (send, id) => {
    const { jobs, hasQueue } = await send(findJobs, { ...id, ...request })
    const { record, sendId, id: storedId } = jobs[0]!
    // Offsets are used again after a topic was recreated, or has lost records.
    const isOtherJob =
      isAddress &&
      (differsIfGiven(topicIdOf(job), id.topicId) || differsIfGiven(job.timestampMs, record?.timestampMs))
    const status = isOtherJob ? UNKNOWN : toStatus(call, target, { ...jobs[0]!, id: request.id ?? storedId })
    const location = {
      topic: target.topic,
      partition: target.partition,
      offset: status.receipt?.offset ?? null,
    }
    return { status, location, sendId: isOtherJob ? null : sendId, hasQueue }
  })
}

function differsIfGiven(given: unknown, actual: unknown): boolean {
  return given !== undefined && given !== null && given !== actual
}

/** The metadata is fetched anew, because the topic may have been recreated with other partitions. */
async function partitionOf(call: Call, { topic, key, id }: JobId): Promise<TopicPartition> {
  const { partitions } = (await fetchTopic(call, topic)).topic
  return { topic, partition: partitionForKey(key ?? id, partitions.length) }
}

/** The oldest first. A caller who may not read the retry topic finds none. */
async function listReplays(
  call: Call,
  { client, queue }: JobQuery,
  job: NonNullable<JobStatus['receipt']>,
): Promise<JobAddress[]> {
  const [retryTopic] = (await fetchMetadata(call, [retryTopicName(job.topic, queue)])).topics
  const isVisible = retryTopic?.error === null
  if (!isVisible) return []
  const replays = await attemptWithin(call, call.remainingMs, (_, signal) =>
    findReplays({ client, queue, signal }, job),
  )
  if (!(replays instanceof VltavaError)) return replays
  if (replays.code === 'TOPIC_AUTHORIZATION_FAILED') return []
  throw replays
}

async function fetchReplayStates(
  call: Call,
  queue: string,
  replays: readonly JobAddress[],
): Promise<ReplayState[]> {
  const states = new Map<JobAddress, JobStatusState>()
  for (const group of groupBy(replays, ({ partition }) => partition).values()) {
    const unread = group.toSorted((a, b) => a.offset - b.offset)
    // A response may cover only a prefix of the offsets, so ask again for the rest. Another timestamp means that the offset was reused.
    while (unread.length > 0) {
      const offsets = unread.map(({ offset }) => offset)
      for (const { state, receipt } of await fetchStatuses(call, queue, unread[0]!, null, offsets)) {
        const replay = unread.shift()!
        states.set(replay, receipt?.timestampMs === replay.timestampMs ? state : 'unknown')
      }
    }
  }
  return replays.map((address) => ({ address, state: states.get(address)! }))
}

function toStatus(
  { context }: Call,
  { topic, partition }: TopicPartition,
  { state, attempt, lastError, dueMs, id, record }: ResponseOf<typeof findJobs>['jobs'][number],
): JobStatus {
  return {
    state,
    attempt,
    lastError,
    dueMs,
    id: id && context.environment.cpu.decodeUtf8(id),
    receipt: record && { topic, partition, ...record },
  }
}

export function isDelayedPart(delayed: unknown): delayed is DelayedPart {
  const { id, dueMs = 0, sendId = '' } = Object(delayed)
  const isSendId = typeof sendId === 'string' && sendId.length <= SEND_ID_MAX_BYTES
  return ID_OPTION.check(id) && isNonNegativeInteger(dueMs) && isSendId
}

/** Without `dueMs`, the result names the latest job with the id. */
export function toJobId(
  { environment }: ClientContext,
  topic: string,
  { id, key = null, dueMs, sendId }: DelayedPart,
  method: string,
): JobId {
  return {
    topic,
    id: toIdBytes(id, environment, method),
    key: key === null ? null : fromByteString(key),
    send: dueMs === undefined ? undefined : { dueMs, sendId: sendId ? fromByteString(sendId) : null },
  }
}
