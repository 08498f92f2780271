// Serves `find-jobs`, which reports the state of jobs by id or by offset. An id leads to a timer if the job is still delayed, and otherwise
// through the key index to a record. The queue's share partition then tells what became of that record.
// A *job* is a record of a queue, and a *timer* is a record that waits in an internal topic until it is due.

import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type KeyEntry, type KeyHash, sliceOf } from '../../core/keys/key-entry.ts'
import { hasEnded, statusAt } from '../../core/queues/job-status.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import type { findJobs } from '../../formats/protocol/queue-jobs.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { CANCELLED_JOB_TIMER_MS } from '../../model/queues/jobs.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../model/timers.ts'
import {
  INDEX_WAIT_MAX_MS,
  indexRequiredError,
  requireKeyPartition,
  toLookupError,
} from '../keys/key-context.ts'
import type { IndexedReplica, KeyLookup } from '../keys/key-lookup.ts'
import type { KeysFeature } from '../keys/keys-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { JobInspector } from '../queues/job-inspector.ts'
import { pollSlowestQueues } from '../queues/queue-progress-poll.ts'
import { type JobsContext, type SharePartitionView, viewIfExists } from '../queues/share-partition-access.ts'
import { type JobTimer, requestJobTimers } from '../timers/job-timer-client.ts'

/** The timeout is long because the timer's coordinator may wait for a write before it responds. Clients usually give up earlier. */
export const TIMER_REQUEST_TIMEOUT_MS = 30_000

type Request = RequestOf<typeof findJobs>
type Response = ResponseOf<typeof findJobs>
type Job = Response['jobs'][number]

const UNKNOWN: Job = {
  state: 'unknown',
  attempt: null,
  lastError: null,
  dueMs: null,
  id: null,
  record: null,
  sendId: null,
}
const NOT_STARTED = { endOffset: 0, ranges: [] } as const

export interface JobLookupContext extends JobsContext {
  readonly keys: KeysFeature
  readonly inspector: JobInspector
}

/** @param showsContent whether the caller may read the topic, and so may see the contents and the last errors of its jobs */
export async function lookUpJobs(
  context: JobLookupContext,
  request: Request,
  showsContent: boolean,
): Promise<Response> {
  const { topicId, partition, id, key, offsets, send } = request
  if (offsets.some((offset, i) => i > 0 && offset <= offsets[i - 1]!))
    throw new VltavaError('INVALID_REQUEST', 'The offsets must be ascending.')
  const role = context.registry.require(partitionKey(topicId, partition)).requireLeader()
  // A deposed leader lacks the jobs that its successor has stored, and would report them as unknown. So confirm the leadership first.
  if (offsets.some((offset) => offset >= role.highWatermark)) await context.keys.leadership.confirm(role)
  // `found` is undefined for a request by offsets. For one by id, it is the job's offset, or else a timer or null, which have no record.
  const found = id === null ? undefined : await findById(context, role, { key, id, send })
  return await context.inspector.admit(async () => {
    const view = await viewQueue(context, role, request)
    const hasQueue = view !== null
    if (typeof found === 'object') return { jobs: [found === null ? UNKNOWN : delayedJob(found)], hasQueue }
    const query = { role, view, key, showsContent, offsets: found === undefined ? offsets : [found] }
    return { jobs: await describeOffsets(context, query), hasQueue }
  })
}

/**
 * Finds the latest job with the id. Several jobs can have had one id in turn, so a request can name one delayed send in `send`, and then
 * gets the job of that send.
 * @returns the offset of the job's record, its timer if it has no record yet, or null if there is no such job
 */
async function findById(
  context: JobLookupContext,
  role: LeaderRole,
  { key, id, send }: Pick<Request, 'key' | 'send'> & { readonly id: Uint8Array },
): Promise<Offset | JobTimer | null> {
  const { registry, environment, keys } = context
  const { topicId, partition } = role
  const index = registry.require(partitionKey(topicId, partition)).keyIndex
  if (index === null || !role.limits.keyPartition)
    throw indexRequiredError(context, role, 'Finding a job by its id')
  requireKeyPartition(context, role, key ?? id)
  // Look up the timer before the index: a timer ends only once its record is committed, so the job cannot be missed in both.
  const [timer = null] = await requestJobTimers(context, [{ key, id }], topicId, TIMER_REQUEST_TIMEOUT_MS)
  if (timer instanceof VltavaError) throw timer
  await keys.leadership.confirm(role)
  const deadlineMs = environment.clock.monotonicMs() + INDEX_WAIT_MAX_MS
  while (!index.isCurrent) await keys.indexes.whenAdvanced(index, deadlineMs)
  const hash = index.hasher.ofId(key && index.hasher.ofKey(sliceOf(key)), sliceOf(id))
  const jobs = { cpu: environment.cpu, lookup: keys.lookup, source: { replica: role, index }, hash, timer }
  return await (send === undefined ? findLatestJob(jobs) : findSentJob(jobs, send)).catch((thrown: unknown) =>
    Promise.reject(fromWireError(toLookupError(thrown))),
  )
}

function delayedJob({ state, dueMs, sendId }: JobTimer): Job {
  return state === 'cancelled'
    ? { ...UNKNOWN, state, attempt: 0 }
    : { ...UNKNOWN, state: 'delayed', attempt: 1, dueMs, sendId }
}

/**
 * The queue's state in the partition; null if the topic has no queue yet. If it has only other queues, the name is probably a typo, so
 * this throws GROUP_ID_NOT_FOUND.
 */
async function viewQueue(
  context: JobsContext,
  role: LeaderRole,
  request: Request,
): Promise<SharePartitionView | null> {
  const first = await viewIfExists(context, request)
  if (first !== null) return first
  const [anyQueue] = await pollSlowestQueues(context, [role])
  if (!anyQueue) return null
  // Look again, because the queue that the coordinators have reported may be the requested one, whose first worker has just joined.
  const second = await viewIfExists(context, request)
  if (second !== null) return second
  throw new VltavaError(
    'GROUP_ID_NOT_FOUND',
    `Topic ${role.limits.topicName} has other queues, but no worker of ${request.groupId} has read it. Start the first one, or check the name with "vltava queue list".`,
  )
}

interface OffsetsQuery extends Pick<Request, 'key' | 'offsets'> {
  readonly role: LeaderRole
  readonly view: SharePartitionView | null
  readonly showsContent: boolean
}

/** Returns the jobs at the leading offsets, as far as one scan of the log reaches. So the result may be shorter than `offsets`. */
async function describeOffsets(
  { inspector, environment: { clock } }: JobLookupContext,
  { role, view, key, offsets, showsContent }: OffsetsQuery,
): Promise<Job[]> {
  const { current = NOT_STARTED, isolation: bound = 'lastStableOffset' } = view ?? {}
  // Report a job as finished only once that state is stored. Until then, a failover would deliver the job again.
  if (offsets.some((offset) => hasEnded(current, offset))) {
    const error = await view?.loaded?.stateWriter.whenStored()
    if (error) throw new VltavaError('COORDINATOR_NOT_AVAILABLE', error.message)
  }
  const [first = 0] = offsets
  if (first >= role.log.logEndOffset) return offsets.map(() => UNKNOWN)
  if (first >= role.highWatermark)
    throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The job is not replicated yet; try again.')
  // `bound` is how far the queue may read. A job beyond it, which an open transaction holds back, is waiting too. One scan covers one side
  // of that bound, and the first offset decides which.
  const isolation = first < role.bounds[bound] ? bound : 'highWatermark'
  const readable = offsets.filter((offset) => offset < role.bounds[isolation])
  const ranges = readable.map((offset) => ({ firstOffset: offset, lastOffset: offset }))
  const { records, nextOffset } = await inspector.scan(role, {
    ranges,
    limit: ranges.length,
    isolation,
    showsContent,
    key,
  })
  return readable
    .filter((offset) => offset < nextOffset)
    .map((offset) => {
      const record = records.get(offset)
      if (record === undefined) return UNKNOWN
      const { state, attempt, lastError, dueMs } = statusAt(current, offset)
      return {
        state,
        attempt,
        lastError: showsContent ? lastError : null,
        dueMs: dueMs === null ? null : Math.round(clock.wallMs() + dueMs - clock.monotonicMs()),
        id: record.id ?? null,
        record: { offset, timestampMs: record.timestampMs! },
        sendId: null,
      }
    })
}

/** A search by due time reads the records of the id one by one, newest first. Jobs beyond this limit are reported as unknown. */
const RECORDS_BY_DUE_TIME_MAX = 100

type Send = NonNullable<RequestOf<typeof findJobs>['send']>
/** The offset of the job's record, or its timer if it is not published, or null if the job is unknown. */
type Found = Offset | JobTimer | null

/**
 * An application can reuse the id of a job, so a lookup must choose among the jobs that have had that id. Each is a record in the log,
 * except that the latest delayed one is a timer. A send id is a random id that tells one send of the job id from the others.
 */
interface JobsOfId {
  readonly cpu: ChecksumsAndCodecs
  readonly lookup: KeyLookup
  readonly source: IndexedReplica
  readonly hash: KeyHash
  /** Looked up before the index is searched, because a job is in the log before its timer ends. */
  readonly timer: JobTimer | null
}

/**
 * Finds the latest job with the id. When the timer was stored, no job below the offset `freeBelow` occupied the id any more, so the timer
 * is newer than those records. A record at or after that offset is newer than the timer, or is the job that the timer has published.
 */
async function findLatestJob(jobs: JobsOfId): Promise<Found> {
  const entry = await latestRecord(jobs, jobs.source.replica.bounds.highWatermark)
  return entry !== null && entry.offset >= (jobs.timer?.freeBelow ?? 0) ? entry.offset : jobs.timer
}

/**
 * Finds the job of a delayed send, and never another one with its id. That is the timer if it has this send id, and is cancelled or still
 * the latest job. Otherwise it is the record that the key index has under the send id.
 */
async function findSentJob(jobs: JobsOfId, { sendId, dueMs }: Send): Promise<Found> {
  if (sendId === null) return await findByDueTime(jobs, dueMs)
  const { source, timer } = jobs
  const hash = source.index.hasher.ofId(jobs.hash, sliceOf(sendId))
  const isOwnTimer = timer !== null && equalBytes(timer.sendId, sendId)
  if (isOwnTimer && (timer.state === 'cancelled' || (await findLatestJob(jobs)) === timer)) return timer
  return (await latestRecord({ ...jobs, hash }, source.replica.bounds.highWatermark))?.offset ?? null
}

/**
 * Identifies the job by its due time, for a receipt of release 0.5.0, which has no send id. A published job has its due time in a header.
 * `readEntry` returns a number instead of a record if no record counts at that offset.
 */
async function findByDueTime(jobs: JobsOfId, dueMs: number): Promise<Found> {
  const { cpu, lookup, source, timer } = jobs
  if (timer?.state !== 'cancelled' && timer?.dueMs === dueMs && (await findLatestJob(jobs)) === timer)
    return timer
  const dueText = cpu.encodeUtf8(String(dueMs))
  let endOffset = source.replica.bounds.highWatermark
  for (let count = 0; count < RECORDS_BY_DUE_TIME_MAX; count++) {
    const entry = await latestRecord(jobs, endOffset)
    if (entry === null) break
    const read = await lookup.readEntry(source, entry)
    const headers = typeof read === 'number' ? [] : read.cursor.headers(cpu)
    const due = headers.findLast(({ key }) => key === PUBLISHED_TIMER_HEADERS.due)?.value
    if (due && equalBytes(due, dueText)) return entry.offset
    endOffset = entry.offset
  }
  // A cancelled timer no longer has the job's due time. Its `dueMs` is when it expires, CANCELLED_JOB_TIMER_MS after the cancellation. If
  // the wanted job was not due before that cancellation, it cannot have been published, so it is reported as cancelled.
  return timer?.state === 'cancelled' && timer.dueMs - CANCELLED_JOB_TIMER_MS <= dueMs ? timer : null
}

function latestRecord({ lookup, source, hash }: JobsOfId, endOffset: Offset): Promise<KeyEntry | null> {
  return lookup.latestWrite(source, hash, { startOffset: 0, endOffset })
}
