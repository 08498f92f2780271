// The health check's findings about queues that cannot write their dead letters. A current broker reports that problem itself, so these
// findings matter only while a queue's coordinator runs an older release. No I/O.
import type { Finding } from '../../../model/problems.ts'
import { stuckQueueRemedy } from './conditions.ts'
import type { ObservedCluster } from './observation.ts'

const QUEUES_NAMED_MAX = 10

/** The message must equal the one that a newer coordinator reports, so that the health check merges the two findings. */
export function queueProblems({ stuckQueues }: ObservedCluster): readonly Finding[] {
  return stuckQueues.slice(0, QUEUES_NAMED_MAX).map((stuck) => ({
    code: 'dead-letters-stuck',
    message: `Queue ${JSON.stringify(stuck.queue)} cannot write dead letters`,
    subject: { queue: stuck.queue },
    ...stuckQueueRemedy(stuck),
  }))
}
