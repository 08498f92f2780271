// The options of `simulate()` and `simulateMany()`, and their validation.
import type { CreateTopicOptions } from '../../client/admin/create-topic.ts'
import {
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
  showValue,
} from '../../client/common/options.ts'
import { VltavaError } from '../../model/errors.ts'
import { PUBLIC_FAULTS } from '../cluster/faults.ts'
import {
  checkTestSettings,
  isIntegerBetween,
  isSeed,
  SEED_MAX,
  settingsOption,
} from '../cluster/test-settings.ts'

/** A broker, disk or network fault, or `'crash-process'`, which kills a process started with `sim.process()`. */
export type SimulationFault = (typeof PUBLIC_FAULTS)[number] | 'crash-process'

/**
 * All available faults. Disk replacement is not offered: clients cannot tell it from a kill, and repeating it can destroy the
 * cluster's data.
 */
export const SIMULATION_FAULTS: readonly SimulationFault[] = [...PUBLIC_FAULTS, 'crash-process']

/** The faults injected by default: common failures from which a cluster recovers by itself. */
export const DEFAULT_FAULTS: readonly SimulationFault[] = [
  'kill',
  'power-loss',
  'restart',
  'pause',
  'partition',
  'break',
  'slow-link',
  'slow-disk',
  'crash-process',
]

const MINUTE_MS = 60_000

const seedOption: Option<number> = {
  allowed: `an integer from 0 to ${SEED_MAX}`,
  check: isSeed,
}

const meanDurationOption = customOption<number | null>({
  fallback: null,
  allowed: `an integer from 10 to ${10 * MINUTE_MS}, or null`,
  check: (value) => value === null || isIntegerBetween(value, 10, 10 * MINUTE_MS),
})

const SCENARIO_OPTIONS = {
  /** The faults to inject at random; `[]` for none. Default: `DEFAULT_FAULTS`. */
  faults: customOption<readonly SimulationFault[]>({
    fallback: DEFAULT_FAULTS,
    allowed: `a list with names of ${SIMULATION_FAULTS.join(', ')}`,
    check: (value) =>
      Array.isArray(value) && value.every((name) => (SIMULATION_FAULTS as readonly unknown[]).includes(name)),
  }),
  /** The number of brokers, 1 to 9. Default 3. The first three are also controllers; in a smaller cluster only the first is. */
  brokers: integerOption({ min: 1, max: 9, fallback: 3 }),
  /** Topics to create before the scenario and the faults begin, as for `admin.createTopic`. */
  topics: customOption<readonly CreateTopicOptions[]>({
    fallback: [],
    allowed: 'a list of what admin.createTopic takes',
    check: (value) =>
      Array.isArray(value) && value.every((topic) => typeof topic === 'object' && topic !== null),
  }),
  /** Mean virtual milliseconds between two faults, 10 to 600,000. Default null: the seed chooses 1,000, 2,000 or 5,000. */
  faultEveryMs: meanDurationOption,
  /**
   * Mean virtual milliseconds until a fault ends or a dead process restarts, 10 to 600,000. Default null: the seed chooses 300,
   * 1,000 or 3,000.
   */
  faultLastsMs: meanDurationOption,
  /** The simulation fails if the scenario takes more virtual milliseconds than this. 1,000 to 86,400,000, default 300,000. */
  limitMs: integerOption({ min: 1_000, max: 1_440 * MINUTE_MS, fallback: 5 * MINUTE_MS }),
  /** Receives each line of the trace; pass `console.log` to debug a seed. */
  onLine: customOption<((line: string) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  }),
  /** Settings for every broker. Default: the production defaults. */
  settings: settingsOption,
} as const

const SIMULATE_OPTIONS = { seed: seedOption, ...SCENARIO_OPTIONS } as const
const SIMULATE_MANY_OPTIONS = {
  seeds: { allowed: 'an integer from 1 to 1000000', check: isValidSeedCount } as Option<number>,
  from: { ...seedOption, fallback: { value: 1 } } as Option<number>,
  ...SCENARIO_OPTIONS,
} as const

function isValidSeedCount(value: unknown): boolean {
  return isIntegerBetween(value, 1, 1_000_000)
}

/** The options shared by `simulate` and `simulateMany`. */
type ScenarioOptions = OptionsInput<typeof SCENARIO_OPTIONS>
/** The options of `simulate()`. Only `seed` is required. */
export type SimulateOptions = ScenarioOptions & {
  /** An integer from 0 to 2^32-1. The same seed gives the same run, event by event. */
  readonly seed: number
}
/** The options of `simulateMany()`. Only `seeds` is required. */
export type SimulateManyOptions = ScenarioOptions & {
  /** How many consecutive seeds to run, 1 to 1,000,000. */
  readonly seeds: number
  /** The first seed. 0 to 2^32-1, default 1. */
  readonly from?: number | undefined
}

export type ResolvedScenarioOptions = ResolvedOptions<typeof SCENARIO_OPTIONS> & { readonly seed: number }

export function resolveSimulateOptions(given: SimulateOptions): ResolvedScenarioOptions {
  const resolved = resolveOptions(SIMULATE_OPTIONS, requireOptionsObject(given, 'simulate'), 'simulate')
  return { ...resolved, settings: checkTestSettings('simulate', resolved.settings) }
}

export function resolveSimulateManyOptions(given: SimulateManyOptions): {
  readonly seeds: number
  readonly from: number
  readonly scenario: SimulateOptions
} {
  requireOptionsObject(given, 'simulateMany')
  const { seeds, from } = resolveOptions(SIMULATE_MANY_OPTIONS, given, 'simulateMany')
  if (from + seeds - 1 > SEED_MAX) {
    const detail = `simulateMany: ${seeds} seeds from ${from} go beyond ${SEED_MAX}, the last one.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const { seeds: _seeds, from: _from, ...scenario } = given
  return { seeds, from, scenario: { ...scenario, seed: from } }
}

function requireOptionsObject<T>(given: T, what: string): T {
  if (typeof given === 'object' && given !== null) return given
  const detail = `${what}: the options must be an object such as { seed: 1 }, got ${showValue(given)}.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
