// The stories of `vltava demo`. Each demonstrates one replication failure on real brokers and checks the outcome.
import type { TestSettings } from '../../testing/cluster/test-settings.ts'
import type { ByHand } from './by-hand.ts'
import type { Stage } from './stage.ts'

/** One line of the verdict. It passes if `seen` and `expected` are deeply equal. */
export interface Check {
  readonly claim: string
  readonly seen: unknown
  readonly expected: unknown
}

export interface Story {
  readonly name: string
  /** One sentence, for the list and the title. */
  readonly summary: string
  /** Overrides the timeouts that the story demonstrates. All others are very long. */
  readonly settings?: TestSettings
  readonly play: (stage: Stage) => Promise<readonly Check[]>
  readonly byHand: ByHand
}
