// Looks up one *job*, a record of a queue (Kafka's share group), for the CLI and the console. It combines two sources. The job's handle
// (`topic.job()`) knows its outcome and its last error. `admin.queues.status()` knows its worker and its record.
import type { JobState } from '../model/queues/jobs.ts'
import { unlessCallEnded } from './admin/admin-call.ts'
import type { JobAddress, QueueJob } from './admin/queues/job-calls.ts'
import type { QueueDescription } from './admin/queues/queue-description.ts'
import { JOB_STATE_TEXTS, jobName } from './admin/queues/queue-text.ts'
import type { Client } from './client.ts'
import { bytes } from './typed/codecs/codec.ts'
import type { Job } from './typed/jobs/job.ts'
import type { JobStatus } from './typed/jobs/job-status.ts'

export type JobTarget =
  | JobAddress
  | { readonly topic: string; readonly id: string; readonly key: string | undefined }

export interface JobReport {
  /** The state from `status` or from `job`, whichever is more exact. */
  readonly state: JobState | JobStatus['state']
  readonly explanation: string
  /** null if it is unavailable; `warning` then says why. */
  readonly status: JobStatus | null
  /** null for a job without an offset: a delayed one, or an unknown id. */
  readonly job: QueueJob | null
  readonly warning: string | null
}

const STATE_TEXTS: Readonly<Record<JobReport['state'], string>> = {
  ...JOB_STATE_TEXTS,
  delayed: 'It is not due yet.',
  succeeded: 'A worker has completed it.',
  failed: 'It failed for good.',
  cancelled: 'It was cancelled, and is not delivered again.',
  unknown: 'The queue has no unfinished job at this offset, and knows no outcome for it.',
}

/** The topics in which an id can be looked up. */
export function jobTopics({ topics }: QueueDescription): readonly string[] {
  return topics.flatMap(({ topic, retryOf }) => (retryOf === null ? [topic] : []))
}

export function jobHandle(client: Client, queue: string, target: JobTarget): Job {
  const topic = client.topic(target.topic, { value: bytes() })
  return topic.job('id' in target ? { queue, id: target.id, key: target.key } : { queue, receipt: target })
}

export function targetName(target: JobTarget): string {
  return 'id' in target ? JSON.stringify(target.id) : jobName(target)
}

function hasEnded({ state }: JobStatus): boolean {
  return state === 'succeeded' || state === 'failed' || state === 'cancelled'
}

export async function lookUpJob(
  client: Client,
  queue: string,
  target: JobTarget,
  timeoutMs?: number,
): Promise<JobReport> {
  const handle = jobHandle(client, queue, target)
  if ('id' in target) {
    const status = await handle.status({ timeout: timeoutMs })
    const job = status.receipt && (await client.admin.queues.status(queue, status.receipt, { timeoutMs }))
    return combine(target, status, job)
  }
  const job = await client.admin.queues.status(queue, target, { timeoutMs })
  try {
    return combine(target, await handle.status({ timeout: timeoutMs }), job)
  } catch (thrown) {
    const { message } = unlessCallEnded(thrown)
    const warning = `Its outcome and last error cannot be shown: ${message}`
    return { state: job.state, explanation: STATE_TEXTS[job.state], status: null, job, warning }
  }
}

/**
 * Chooses the more exact state. That is the admin call's (`job`) while the handle's `status` knows of no end, and while the dead letter is
 * being written. It is never the admin call's `finished`, which does not say how the job ended.
 */
function combine(target: JobTarget, status: JobStatus, job: QueueJob | null): JobReport {
  const isJobMoreExact =
    job !== null && job.state !== 'finished' && (job.state === 'dead-lettering' || !hasEnded(status))
  const state = isJobMoreExact ? job.state : status.state
  return { state, explanation: explain(job ?? target, state), status, job, warning: null }
}

export function describeCancellation(target: JobTarget, { state, receipt }: JobStatus): string {
  if (state === 'cancelled') return `Job ${targetName(target)} is cancelled.`
  return `Job ${targetName(target)} was not cancelled. ${explain(receipt ?? target, state)}`
}

function explain(target: JobTarget, state: JobReport['state']): string {
  if (state !== 'unknown' || !('id' in target)) return STATE_TEXTS[state]
  const key = target.key === undefined ? 'no key' : `the key ${JSON.stringify(target.key)}`
  return `Found no job in ${target.topic} with this id and ${key}. An id is scoped to its key, so give the key that the job was sent with, if any.`
}
