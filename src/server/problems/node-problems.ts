// Collects the problems that a node knows of.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { overdueProblems } from './load-problems.ts'
import { replicaProblems } from './replica-problems.ts'

export interface ProblemSource {
  readonly broker: BrokerNode
}

/** Does no I/O. */
export function nodeProblems({ broker }: ProblemSource): readonly NodeFinding[] {
  return [
    ...broker.featureProblems,
    ...overdueProblems(broker),
    ...replicaProblems(broker.image, broker.internalTopicFactors),
  ]
}
