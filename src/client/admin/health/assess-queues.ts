// The problems of queues. No I/O.
import type { Finding } from '../../../model/problems.ts'
import { stuckQueueRemedy } from './conditions.ts'
import type { ObservedCluster } from './observation.ts'

export function* queueProblems({ stuckQueues }: ObservedCluster): Iterable<Finding> {
  const [first] = stuckQueues
  if (first === undefined) return
  const others = stuckQueues.length > 1 ? ` and ${stuckQueues.length - 1} more` : ''
  const message = `Queue ${JSON.stringify(first.queue)}${others} cannot write dead letters`
  yield { code: 'dead-letters-stuck', message, ...stuckQueueRemedy(first) }
}
