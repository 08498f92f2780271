// Collects the problems that a node knows of.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { overdueProblems } from './load-problems.ts'
import { replicaProblems } from './replica-problems.ts'
import { taskProblems } from './task-problems.ts'

export interface ProblemSource {
  readonly broker: BrokerNode
}

/** Does no I/O. */
export function nodeProblems({ broker }: ProblemSource): readonly NodeFinding[] {
  return [
    ...broker.featureProblems,
    ...overdueProblems(broker),
    ...taskProblems(broker.tasks.monitor, {
      nodeId: broker.services.nodeId,
      nowMs: broker.services.environment.clock.monotonicMs(),
    }),
    ...replicaProblems(broker.image, broker.internalTopicFactors),
  ]
}
