// Serves an operator's request to retry jobs now. A job that has failed waits in the state `backoff` until its next attempt. This ends that
// wait for the job at one offset, or for all jobs of the share partition if the offset is null. It works whether or not a worker runs.

import type { SharePartitionState } from '../../core/queues/share-partition.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { retryQueueJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import { VltavaError } from '../../model/errors.ts'
import { type JobsContext, viewSharePartition } from './share-partition-view.ts'
import { withLoadedHost } from './with-loaded-host.ts'

/** Resolves to the number of ended backoffs, once they are stored. */
export async function retryJobs(
  context: JobsContext,
  request: RequestOf<typeof retryQueueJobs>,
): Promise<number> {
  const [first, last] = [request.offset ?? 0, request.offset ?? Number.MAX_SAFE_INTEGER]
  const hasBackoffs = ({ ranges }: SharePartitionState): boolean =>
    ranges.some(
      ({ state, firstOffset, lastOffset }) =>
        state === 'backoff' && firstOffset <= last && lastOffset >= first,
    )
  // Without a backoff, the share partition need not be loaded. Check the state that the coordinator has stored too: an earlier attempt of
  // this request may have ended the backoffs only in memory.
  if (
    !(await viewSharePartition(context, request).then((view) =>
      [view.current, view.stored()].some(hasBackoffs),
    ))
  )
    return 0
  return await withLoadedHost(context, request, async (host, { core, stateWriter }) => {
    const count = core.endBackoffs(first, last)
    host.onChange()
    const error = await stateWriter.confirm()
    if (error === null) return count
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `The retry is not confirmed, and may still take effect. ${error.message}`,
    )
  })
}
