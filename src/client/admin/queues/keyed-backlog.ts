// Finds out whether a queue has an unfinished job with a key in one partition. Adding partitions moves keys, so with `orderByKey` later
// jobs could overtake such a job. It reads the log and asks for the state of each keyed record. Listing the jobs of each state would not
// do: a job that changes its state between two listings would be in neither.
import { findJobs } from '../../../formats/protocol/queues/queue-jobs.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { JOB_PAGE_MAX } from '../../../model/limits.ts'
import type { JobStatusState } from '../../../model/queues/jobs.ts'
import type { Call } from '../../cluster/call.ts'
import type { TopicPartition } from '../../common/records.ts'
import { OneShotReader } from '../../session/one-shot-reader.ts'
import { atJobLeader } from './job-calls.ts'

/** The size limit of a read usually ends a page first. */
const PAGE_RECORDS_MAX = 20_000
const UNFINISHED_STATES: readonly JobStatusState[] = ['waiting', 'active', 'backoff']

export interface Backlog extends TopicPartition {
  readonly queue: string
  /** Every job below this offset is finished. */
  readonly startOffset: Offset
}

/** @throws VltavaError if that cannot be known, as without `read` on the topic */
export async function hasKeyedJob(call: Call, backlog: Backlog, signal: AbortSignal): Promise<boolean> {
  const { topic, partition, startOffset } = backlog
  const reader = new OneShotReader(call.context)
  const options = {
    topic,
    partition,
    signal,
    limit: PAGE_RECORDS_MAX,
    isolation: 'read_uncommitted',
  } as const
  try {
    for (let from = startOffset; ; ) {
      const page = await reader.read({ ...options, from }, null).catch((thrown: unknown) => {
        // Retention has deleted the oldest jobs.
        if (thrown instanceof VltavaError && thrown.code === 'OFFSET_OUT_OF_RANGE')
          return reader.read({ ...options, from: 'beginning' }, null)
        throw thrown
      })
      const keyed = page.records.filter(({ key }) => key !== null).map(({ offset }) => offset)
      if (await isAnyUnfinished(call, backlog, keyed)) return true
      if (page.nextOffset >= page.highWatermark) return false
      from = page.nextOffset
    }
  } finally {
    reader.close()
  }
}

async function isAnyUnfinished(call: Call, backlog: Backlog, all: readonly Offset[]): Promise<boolean> {
  for (let start = 0; start < all.length; ) {
    const offsets = all.slice(start, start + JOB_PAGE_MAX)
    const { jobs } = await atJobLeader(call, backlog.queue, backlog, (send, id) =>
      send(findJobs, { ...id, key: null, id: null, offsets }),
    )
    if (jobs.some(({ state }) => UNFINISHED_STATES.includes(state))) return true
    start += jobs.length
  }
  return false
}
