// Loads a share partition for a change that a client requests, whether or not a worker runs. The *host* is the object that serves a share
// partition at the partition's leader. It loads the state from the queue's coordinator, and may be unloaded while no worker's session uses
// it.
import { VltavaError } from '../../model/errors.ts'
import type { SharePartitionHost } from './share-partition-host.ts'
import type { JobsContext } from './share-partition-view.ts'
import type { SharePartitionId } from './share-state-client.ts'

const LOAD_POLL_MS = 20
const LOAD_WAIT_MAX_MS = 60_000

export async function withLoadedHost<Result>(
  { shares, tasks, environment }: JobsContext,
  request: SharePartitionId & { readonly timeoutMs: number },
  change: (host: SharePartitionHost, loaded: NonNullable<SharePartitionHost['loaded']>) => Promise<Result>,
): Promise<Result> {
  const deadlineMs = environment.clock.monotonicMs() + Math.min(request.timeoutMs, LOAD_WAIT_MAX_MS)
  shares.load(request)
  const host = shares.findHost(request)
  if (host === undefined) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  // Count as a session, so that the host is not unloaded during a slow load. This session has no member and holds no jobs.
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
    return await change(host, host.loaded)
  } finally {
    host.detachSession('', null)
  }
}
