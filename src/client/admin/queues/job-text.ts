// How the CLI and the console name a job, and explain its state.
import type { JobState } from '../../../model/queues/job-states.ts'
import type { JobAddress } from './job-types.ts'

export const JOB_STATE_TEXTS: Readonly<Record<JobState, string>> = {
  waiting: "It waits for a worker, or for the queue's pause, limits or order by key.",
  active: 'A worker holds it.',
  backoff: 'It waits for the time of its next attempt.',
  'dead-lettering': 'It failed for good, and its dead letter is not written yet.',
  uncommitted:
    'The queue cannot read it yet: it is not replicated, or it is in or after an open transaction.',
  finished: 'It succeeded, failed for good, or was cancelled or skipped. Check its dead letters.',
  deleted: 'The topic no longer has it. Whether it was finished before is unknown.',
  'no-record': 'It is a transaction marker, its transaction was aborted, or compaction removed it.',
}

export function jobName({ topic, partition, offset }: JobAddress): string {
  return `${topic}/${partition}@${offset}`
}

/** Returns null unless the text has the form of `jobName`. */
export function parseJobName(name: string): JobAddress | null {
  const [, topic, partition, offset] = /^([\w.-]+)\/(\d{1,9})@(\d{1,15})$/.exec(name) ?? []
  return topic === undefined ? null : { topic, partition: Number(partition), offset: Number(offset) }
}
