// What the parts of a run with standbys share.
import type { Random } from '../../../src/base/random.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import type { StandbyPlan } from './standby-plan.ts'

/** A client dials one address at a time, and must get past those of a lost region within the short timeouts of this load. */
export const CLIENT_OPTIONS = { connectTimeoutMs: 700 } as const

export interface StandbyContext {
  readonly world: SimulationEnvironment
  readonly plan: StandbyPlan
  /** The operator's. */
  readonly clock: SimulatedClock
  readonly random: Random
  readonly onMark: (name: string) => void
  readonly onFailure: (thrown: unknown) => void
}
