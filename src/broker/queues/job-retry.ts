// Ends the backoffs of a share partition at an operator's request, whether or not a worker runs.

import type { SharePartitionState } from '../../core/queues/share-partition.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { retryQueueJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import { VltavaError } from '../../model/errors.ts'
import { type JobsContext, viewSharePartition } from './share-partition-view.ts'

const LOAD_POLL_MS = 20
const LOAD_WAIT_MAX_MS = 60_000

/** Resolves to the number of ended backoffs, once they are stored. */
export async function retryJobs(
  context: JobsContext,
  request: RequestOf<typeof retryQueueJobs>,
): Promise<number> {
  const { shares, tasks, environment } = context
  const deadlineMs = environment.clock.monotonicMs() + Math.min(request.timeoutMs, LOAD_WAIT_MAX_MS)
  const [first, last] = [request.offset ?? 0, request.offset ?? Number.MAX_SAFE_INTEGER]
  const hasBackoffs = ({ ranges }: SharePartitionState): boolean =>
    ranges.some(
      ({ state, firstOffset, lastOffset }) =>
        state === 'backoff' && firstOffset <= last && lastOffset >= first,
    )
  // The stored state counts too: an earlier attempt of this request may have changed only the memory.
  if (
    !(await viewSharePartition(context, request).then((view) =>
      [view.current, view.stored].some(hasBackoffs),
    ))
  )
    return 0
  shares.load(request)
  const host = shares.findHost(request)
  if (host === undefined) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  // Without a session, the host would be unloaded during a slow load.
  host.attachSession()
  try {
    while (host.loaded === null) {
      if (host.endError !== null) throw host.endError
      if (tasks.isStopped || environment.clock.monotonicMs() >= deadlineMs)
        throw new VltavaError(
          'COORDINATOR_NOT_AVAILABLE',
          `The state of the queue is not loaded yet. ${host.stateError?.message ?? 'Check the brokers that hold __consumer_offsets.'}`,
        )
      await tasks.sleep(LOAD_POLL_MS)
    }
    const { core, stateWriter } = host.loaded
    const count = core.endBackoffs(first, last)
    host.onChange()
    const error = await stateWriter.confirm()
    if (error === null) return count
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `The retry is not confirmed, and may still take effect. ${error.message}`,
    )
  } finally {
    host.detachSession('', null)
  }
}
