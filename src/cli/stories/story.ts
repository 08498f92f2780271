// A "story" is a narrated scenario of `vltava demo`. It shows one replication failure on real brokers and checks the outcome.
import type { ManualReproductionSteps } from './by-hand.ts'
import type { DemoClusterOptions, DemoScenarioCluster } from './stage.ts'

/** An assertion printed at the end of a demo. It passes if `actual` and `expected` are deeply equal. */
export interface DemoAssertion {
  readonly claim: string
  readonly actual: unknown
  readonly expected: unknown
}

export interface DemoTimeline {
  readonly legend: readonly string[]
  readonly columns: readonly string[]
}

export interface DemoScenario extends DemoClusterOptions {
  readonly name: string
  readonly summary: string
  /** For a scenario that gives `narrate` its own cells. By default, the columns show the log of each broker. */
  readonly timeline?: DemoTimeline
  readonly run: (stage: DemoScenarioCluster) => Promise<readonly DemoAssertion[]>
  readonly manualSteps: ManualReproductionSteps
}
