// Guards `createPartitions`. A queue with `orderByKey` runs the jobs of one key in order, which works only within a partition. Adding
// partitions moves keys, so a key's new jobs could overtake its unfinished ones in the old partition.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import {
  describeOrderRisk,
  describeUncheckedOrder,
  ORDER_CHECK_CONCURRENCY,
  ORDER_CHECK_TIMEOUT_MS,
  orderedBacklogs,
  type TopicGrowth,
} from '../../../formats/protocol/queue-admin.ts'
import { findJobs } from '../../../formats/protocol/queue-jobs.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { JOB_PAGE_MAX } from '../../../model/limits.ts'
import { type JobStatusState, QUEUE_ORDER_EVENT } from '../../../model/queues/jobs.ts'
import type { Call } from '../../cluster/call.ts'
import type { TopicPartition } from '../../common/records.ts'
import { OneShotReader } from '../../session/one-shot-reader.ts'
import { attemptWithin } from '../admin-call.ts'
import { atJobLeader } from './job-calls.ts'
import { fetchQueues } from './queue-admin.ts'
import { fetchQueue } from './queue-description.ts'

/**
 * Throws if an ordered queue has unfinished jobs in the topic, unless it can show that none of them has a key. A queue that cannot be
 * described only causes a warning: most topics have no ordered queue, and adding partitions should not depend on a coordinator.
 * @throws VltavaError POLICY_VIOLATION, ABORTED, CLOSED
 */
export async function requireOrderedQueuesDrained(call: Call, growth: TopicGrowth): Promise<void> {
  const { topic } = growth
  /** For each queue at risk: what the error adds about the keys of its jobs. */
  const risks = new Map<string, string>()
  let failure: VltavaError | undefined
  const timeoutMs = Math.min(ORDER_CHECK_TIMEOUT_MS, Math.ceil(call.remainingMs / 2))
  const outcome = await attemptWithin(call, timeoutMs, async (part, signal) =>
    forEachConcurrently(await fetchQueues(part), ORDER_CHECK_CONCURRENCY, async ({ queue }) => {
      try {
        const backlogs = orderedBacklogs((await fetchQueue(part, queue)).response, growth)
        // Assume the worst until the check has ended, so that a timeout leaves the queue at risk.
        risks.set(queue, ` Its jobs could not be checked for keys within ${timeoutMs} ms.`)
        for (const { partition, status } of backlogs) {
          const backlog = { queue, topic, partition, startOffset: status?.startOffset ?? 0 }
          if (await hasKeyedJob(part, backlog, signal)) return void risks.set(queue, '')
        }
        risks.delete(queue)
      } catch (thrown) {
        if (signal.aborted) throw thrown
        const error = toVltavaError(thrown)
        if (risks.has(queue)) risks.set(queue, ` Its jobs could not be checked for keys: ${error.message}`)
        else if (error.code !== 'GROUP_ID_NOT_FOUND') failure = error
      }
    }),
  )
  const [queue] = [...risks.keys()].sort()
  if (queue !== undefined) {
    const detail = `${describeOrderRisk(queue, topic)}${risks.get(queue)} No partition was added. Stop the producers until the queue is drained, or confirm with --allow-reordering (allowReordering: true).`
    throw new VltavaError('POLICY_VIOLATION', detail, { definite: true })
  }
  if (outcome instanceof VltavaError) failure = outcome
  if (failure !== undefined)
    call.context.environment.log.warn(QUEUE_ORDER_EVENT, {
      topic,
      detail: describeUncheckedOrder(failure.message),
    })
}

/** The size limit of a read usually ends a page first. */
const PAGE_RECORDS_MAX = 20_000
const UNFINISHED_STATES: readonly JobStatusState[] = ['waiting', 'active', 'backoff']

interface Backlog extends TopicPartition {
  readonly queue: string
  /** Every job below this offset is finished. */
  readonly startOffset: Offset
}

/**
 * Whether a queue has an unfinished job with a key in one partition. It reads the log and asks for the state of each keyed record. Listing
 * the jobs of each state would not do: a job that changes its state between two listings would be in neither.
 * @throws VltavaError if that cannot be known, as without `read` on the topic
 */
async function hasKeyedJob(call: Call, backlog: Backlog, signal: AbortSignal): Promise<boolean> {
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
