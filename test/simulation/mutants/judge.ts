// Finds out whether a mutant is killed. No verdict depends on one seed, because any change of timing changes what a seed does.
import type { Mutant, Scenario, SimulationKiller } from './mutant.ts'
import type { SeedRunner } from './seed-runner.ts'
import type { TestRunner } from './test-runner.ts'

export type Verdict =
  /** `seed` is null if a test killed it. */
  | { readonly kind: 'killed'; readonly seed: number | null; readonly noticedBy: string }
  | { readonly kind: 'survived'; readonly reason: string }

/** What to try on a mutant of the simulation, in this order, until something kills it. */
export interface Attempts {
  /** Seeds that killed it before. */
  readonly hints: readonly number[]
  readonly scenario: Scenario | undefined
  readonly search: readonly number[]
}

export class Judge {
  readonly #seeds: Pick<SeedRunner, 'failureOf'>
  readonly #tests: Pick<TestRunner, 'failedTests'>
  /** The failures of the unchanged product, by rule and seed. A seed that fails without the mutant proves nothing. */
  readonly #controls = new Map<string, Promise<string | null>>()

  constructor(seeds: Pick<SeedRunner, 'failureOf'>, tests: Pick<TestRunner, 'failedTests'>) {
    this.#seeds = seeds
    this.#tests = tests
  }

  async judge({ id, killer }: Mutant, { hints, scenario, search }: Attempts): Promise<Verdict> {
    if (killer.kind === 'tests') return await this.#runTests(id, killer)
    const attempts = [...hints, ...(scenario === undefined ? [] : [scenario]), ...search]
    const reasons = new Set<string>()
    for (const attempt of new Set(attempts)) {
      const verdict = await (typeof attempt === 'number'
        ? this.#runSeed(id, killer, attempt)
        : this.#runTests(id, attempt))
      if (verdict.kind === 'killed') return verdict
      reasons.add(verdict.reason)
    }
    return { kind: 'survived', reason: [...reasons].join('; ') }
  }

  async #runSeed(id: string, { rule, expected }: SimulationKiller, seed: number): Promise<Verdict> {
    const failure = await this.#seeds.failureOf(id, seed, rule)
    if (failure === null) return { kind: 'survived', reason: 'seeds ran clean' }
    if (!expected.test(failure))
      return { kind: 'survived', reason: `seed ${seed} failed otherwise: ${nameOf(failure)}` }
    const key = `${rule} ${seed}`
    if (!this.#controls.has(key)) this.#controls.set(key, this.#seeds.failureOf(null, seed, rule))
    const control = await this.#controls.get(key)!
    if (control === null) return { kind: 'killed', seed, noticedBy: nameOf(failure) }
    return { kind: 'survived', reason: `seed ${seed} fails without the mutant: ${nameOf(control)}` }
  }

  async #runTests(id: string, scenario: Scenario): Promise<Verdict> {
    const failed = await this.#tests.failedTests(id, scenario)
    const noticedBy = failed.find((title) => scenario.expected.test(title))
    if (noticedBy !== undefined) return { kind: 'killed', seed: null, noticedBy }
    return {
      kind: 'survived',
      reason: failed.length === 0 ? 'no test failed' : `other tests failed: ${failed.join('; ')}`,
    }
  }
}

/** The invariant or check that a failure begins with; the whole first line where it begins with none. */
export function nameOf(failure: string): string {
  const named =
    /\b(?:INV|CHK|SIM|JEP|OBJ|REP|SBY|STO|TXN?)-\d+\b|\b(?:ABORTED-READ|AFTER-ACCEPT|AFTER-CANCEL|AT-LEAST-ONCE|ATOMICITY|BACKUP-CUT|BACKUP-RECORDS|BLACKOUT|CALM|CAUSAL|CONDITION|CRASH|DEFINITE|DRAIN|EARLY|ERASURE|EXACTLY-ONCE|FRESH-POINT|GARBAGE|GRAY|HANGING|HISTORY|ID-ONCE|IMMUTABLE|JOB-STATUS|KEPT|KEY-ORDER|IDLE-SLOT|LIMITS|LIVENESS|LOST-JOB|LOST-OBJECT|MONOTONIC|NO-GAP|ONE-CLUSTER|ONE-HOLDER|ONE-NODE|ONE-OWNER|OWN-WRITES|POINT|POSITION|PREFIX|PROGRESS-AHEAD|PROGRESS|HOSTS|RACKS|RECEIPT|REMEDY|REMOVAL|RESTORE|RETENTION|SAME-AS-SCAN|SAME-BYTES|SCHEDULE|SINGLE-CONNECTION|SKIPPED|STABLE-OFFSET|STALE-LEADER|TIMER-ONCE|UNIQUE-ID|UPLOAD|WHOLE-COPY|WHOLE)\b/.exec(
      failure,
    )
  const line = failure.split('\n')[0]!.slice(0, 160)
  return named === null ? line : named[0]
}
