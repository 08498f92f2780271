import { randomElement } from '../process/random-choices.ts'
import type { RandomStreams } from '../simulation/random-streams.ts'
import type { EnvironmentConfig } from '../simulation/simulation-environment.ts'
import type { ResolvedScenarioOptions } from './simulate-options.ts'

const VOTERS_MAX = 3

/** Combines the user's options with network and disk speeds chosen by the seed. */
export function scenarioEnvironmentConfig(
  streams: RandomStreams,
  scenario: ResolvedScenarioOptions,
): EnvironmentConfig {
  const random = streams.stream('plan')
  const { brokers, faults, faultEveryMs, faultLastsMs } = scenario
  const everyMs = randomElement(random, [1_000, 2_000, 5_000])
  const lastsMs = randomElement(random, [300, 1_000, 3_000])
  return {
    nodes: brokers,
    voters: brokers < VOTERS_MAX ? 1 : VOTERS_MAX,
    latency: randomElement(random, [
      { minMs: 0.1, meanMs: 0.5 },
      { minMs: 0.5, meanMs: 3 },
      { minMs: 2, meanMs: 20 },
    ]),
    bytesPerMs: 100_000,
    disk: randomElement(random, [
      { syncMs: 0.5, otherMs: 0.05 },
      { syncMs: 3, otherMs: 0.3 },
      { syncMs: 25, otherMs: 1 },
    ]),
    faults: faults.filter((name) => name !== 'crash-process'),
    faultEveryMs: faultEveryMs ?? everyMs,
    faultLastsMs: faultLastsMs ?? lastsMs,
  }
}
