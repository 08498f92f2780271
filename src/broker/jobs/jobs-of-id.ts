// An application can reuse the id of a job, so a lookup must choose among the jobs that have had that id. Each is a record in the log,
// except that the latest delayed one is a timer. A send id is a random id that tells one send of the job id from the others.
import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type KeyEntry, type KeyHash, sliceOf } from '../../core/keys/key-entry.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { findJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import type { Offset } from '../../model/ids.ts'
import { CANCELLED_JOB_TIMER_MS } from '../../model/queues/jobs.ts'
import { PUBLISHED_TIMER_HEADERS } from '../../model/timers/timer-headers.ts'
import type { IndexedReplica, KeyLookup } from '../keys/key-lookup.ts'
import type { JobTimer } from '../timers/job-timer-client.ts'

/** A search by due time reads the records of the id one by one, newest first. Jobs beyond this limit are reported as unknown. */
const RECORDS_BY_DUE_TIME_MAX = 100

type Send = NonNullable<RequestOf<typeof findJobs>['send']>
/** The offset of the job's record, or its timer if it is not published, or null if the job is unknown. */
type Found = Offset | JobTimer | null

export interface JobsOfId {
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
export async function findLatestJob(jobs: JobsOfId): Promise<Found> {
  const entry = await latestRecord(jobs, jobs.source.replica.bounds.highWatermark)
  return entry !== null && entry.offset >= (jobs.timer?.freeBelow ?? 0) ? entry.offset : jobs.timer
}

/**
 * Finds the job of a delayed send, and never another one with its id. That is the timer if it has this send id, and is cancelled or still
 * the latest job. Otherwise it is the record that the key index has under the send id.
 */
export async function findSentJob(jobs: JobsOfId, { sendId, dueMs }: Send): Promise<Found> {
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
