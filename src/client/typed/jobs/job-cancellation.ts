// Implements `job.cancel()`. It finds where the job is now, and cancels it there:
// - A delayed job is a timer until it is published. Only for a timer does `findJob` return a `sendId`, which tells this send from others
//   with the same job id.
// - Any other job is a record of its queue. If it became a dead letter and was replayed, it also has copies in the queue's retry topic.
//   These are its *replays*, and each unfinished one is cancelled too.
//
// Each request names one offset or one send, so a repeated request cannot hit a later job with the same id. The attempt returns an error,
// instead of throwing it, to be tried again.
import { cancelDelayedJob, cancelQueueJobs } from '../../../formats/protocol/queues/queue-jobs.ts'
import { VltavaError } from '../../../model/errors.ts'
import { cancelWithoutQueueError, isUnfinished } from '../../../model/queues/jobs.ts'
import { atJobLeader } from '../../admin/queues/job-calls.ts'
import type { Call } from '../../cluster/call.ts'
import {
  type FoundJob,
  fetchStatus,
  findJob,
  type JobId,
  type JobQuery,
  type JobStatus,
  needsCancellation,
  pinJob,
} from './job-status.ts'

export function cancelJob(call: Call, named: JobQuery): Promise<JobStatus> {
  let query = named
  let cancelledCount = 0
  return call.retry(async () => {
    const found = await findJob(call, query)
    const { status, location, sendId } = found
    if (status.state === 'unknown' && status.receipt === null) warnIfUnknownId(call, named.job)
    query = { ...query, job: pinJob(query.job, found) }
    if (sendId === null) {
      const { otherReplays = [] } = found
      if (status.receipt === null || !(needsCancellation(status.state) || otherReplays.length > 0))
        return status
      cancelledCount += await cancelRecord(call, query.queue, found)
      for (const replay of otherReplays)
        cancelledCount += await cancelRecord(call, query.queue, await fetchStatus(call, query.queue, replay))
      const after = (await findJob(call, { ...query, job: status.receipt })).status
      if (isUnfinished(after.state))
        return new VltavaError('REQUEST_TIMED_OUT', 'The job has another replay, which is not cancelled yet.')
      // Many other cancellations may have pushed this one out of the queue's history already.
      return cancelledCount > 0 && after.state === 'unknown' ? { ...after, state: 'cancelled' } : after
    }
    const { key, id } = query.job as JobId
    const { isCancelled } = await atJobLeader(call, query.queue, location, (send, { topicId }) =>
      send(cancelDelayedJob, { topicId, key, id, sendId }),
    )
    return isCancelled
      ? { ...status, state: 'cancelled', attempt: 0, dueMs: null }
      : new VltavaError(
          'REQUEST_TIMED_OUT',
          'The job is due, and can be cancelled once its topic has taken it. "vltava timer list" shows what blocks it.',
        )
  })
}

/**
 * A job that was sent with a key is found only with that key. A caller who left it out would not see from the status `unknown` that the job
 * will still run.
 */
function warnIfUnknownId({ context }: Call, job: JobQuery['job']): void {
  if ('offset' in job || job.send !== undefined) return
  const id = JSON.stringify(context.environment.cpu.decodeUtf8(job.id))
  const detail = `cancel() found no job with the id ${id} and ${job.key === null ? 'no' : 'the given'} key, so it cancelled nothing. An id is scoped to its key: pass job() the key with which the job was sent, if any.`
  context.warnings.warn('job-not-found', job.topic, detail)
}

/** Resolves to 1 if this call has cancelled the record, and otherwise to 0. */
async function cancelRecord(
  call: Call,
  queue: string,
  { status, location, hasQueue }: FoundJob,
): Promise<number> {
  const { offset } = location
  if (offset === null || !needsCancellation(status.state)) return 0
  if (!hasQueue) throw cancelWithoutQueueError(queue)
  const range = { firstOffset: offset, lastOffset: offset, includesBackoff: true, includesActive: true }
  const { cancelledCount } = await atJobLeader(call, queue, location, (send, id) =>
    send(cancelQueueJobs, { ...id, ...range }),
  )
  return cancelledCount
}
