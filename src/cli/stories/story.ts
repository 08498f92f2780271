// A "story" is a narrated scenario of `vltava demo`. It shows one replication failure on real brokers and checks the outcome.
import type { TestSettings } from '../../testing/cluster/test-settings.ts'
import type { ManualReproductionSteps } from './by-hand.ts'
import type { DemoScenarioCluster } from './stage.ts'

/** An assertion printed at the end of a demo. It passes if `actual` and `expected` are deeply equal. */
export interface DemoAssertion {
  readonly claim: string
  readonly actual: unknown
  readonly expected: unknown
}

export interface DemoScenario {
  readonly name: string
  readonly summary: string
  /** Broker settings for the timeouts that this scenario demonstrates. All other timeouts are very long. */
  readonly settings?: TestSettings
  readonly run: (stage: DemoScenarioCluster) => Promise<readonly DemoAssertion[]>
  readonly manualSteps: ManualReproductionSteps
}
