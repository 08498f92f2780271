import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ControllerNode } from '../../controller/controller-node.ts'
import type { Guard } from '../../guard/guard.ts'
import type { Capacity } from '../../net/node/listening.ts'
import type { GroupSurvey } from './group-survey.ts'

/** The roles from which the metrics of a node are read. */
export interface MeteredNode {
  readonly broker: BrokerNode | null
  readonly controller: ControllerNode | null
  readonly guard?: Guard
  readonly capacity?: Capacity | undefined
}

type Labels = Readonly<Record<string, string | number>>

export interface Sample {
  readonly value: number
  readonly labels?: Labels
}

/** One metric: its name, its meaning, and how to read it at a request. */
export interface MetricRow {
  readonly name: string
  readonly help: string
  /** A counter only grows while the process lives. */
  readonly type: 'gauge' | 'counter'
  readonly labels: readonly string[]
  /** The value repeats the metadata. A broker whose metadata is stale has no sample, because a 0 would look like health. */
  readonly needsCurrentMetadata?: boolean
  readonly samples: (
    node: MeteredNode,
    survey: () => Promise<GroupSurvey>,
  ) => Iterable<Sample> | Promise<Iterable<Sample>>
}
