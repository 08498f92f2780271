// The order of the turns. A JVM compiles again when a new topic or load takes another branch, so scenarios never alternate. A run
// is a sequence of heats: some contenders of one scenario create their topics, warm up under its load, and then take turns.
import { isCompiling, warmUp } from '../warm-up.js'
import type { Entry } from './entry.js'
import {
  CONTENDERS,
  familyOf,
  HEADLINE_SECONDS,
  isHeadline,
  type Pair,
  type Plan,
  SCENARIOS,
  type ScenarioName,
} from './plan.js'
import { Missing } from './processes.js'
import { figureText, type Sample } from './results.js'

/** Each failure may cost a whole timeout, so a contender leaves the run after this many. */
const FAILURES_MAX = 2
const HEADLINE_ATTEMPTS_MAX = 4
const COLD_TURN_MS = 10_000
/** A small run only proves that each load works. */
const SMALL_TURN_MS = 400
/** `limitShare` is a share of `--warm-seconds`. */
const WARM_UPS = {
  long: { turnMs: 5_000, minTurns: 3, limitShare: 1 },
  short: { turnMs: 3_000, minTurns: 1, limitShare: 0.1 },
} as const
/** At the low rate of `production`, V8 needs this long to compile a broker's code. Kafka's brokers warm up by measurement. */
const PRODUCTION_WARM_MS = 90_000

/**
 * The most important heats come first, so that an interrupted run has them. Idle partitions slow a broker down, so outside the
 * headlines, contenders that write to the same servers get separate heats.
 */
export function heatsOf<T extends Pair>(pairs: readonly T[]): readonly (readonly T[])[] {
  const rankOf = (pair: T, index: number): number => {
    if (isHeadline(pair)) return 0
    // Reads follow each other, because they share a topic.
    if (SCENARIOS[pair.scenario].verb === 'consume') return 1
    const { system } = CONTENDERS[pair.contender]
    const earlier = pairs.slice(0, index).filter(({ scenario }) => scenario === pair.scenario)
    const rank = 2 + earlier.filter(({ contender }) => CONTENDERS[contender].system === system).length
    // Deleting so many partitions keeps servers busy for long.
    return SCENARIOS[pair.scenario].partitions >= 1_000 ? rank + pairs.length : rank
  }
  const ranked = pairs.map((pair, index) => ({ pair, rank: rankOf(pair, index) }))
  const heats = new Map<string, readonly T[]>()
  for (const { pair, rank } of ranked.toSorted((a, b) => a.rank - b.rank)) {
    const key = `${rank} ${familyOf(pair.scenario)}`
    heats.set(key, [...(heats.get(key) ?? []), pair])
  }
  return [...heats.values()]
}

export class Rounds {
  readonly #entries: readonly Entry[]
  readonly #plan: Plan
  readonly #print: (line: string) => void

  constructor(entries: readonly Entry[], plan: Plan, print: (line: string) => void) {
    this.#entries = entries
    this.#plan = plan
    this.#print = print
  }

  /** @param onMeasured is called after each heat, for each of its scenarios */
  async run(onMeasured: (scenario: ScenarioName) => void): Promise<void> {
    for (const heat of heatsOf(this.#entries)) {
      // Kafka's compilers can then finish their queues while the others warm up.
      const onKafka = heat.filter(({ contender }) => CONTENDERS[contender].system === 'kafka')
      for (const entry of new Set([...onKafka, ...heat])) await this.#warmUp(entry)
      for (let round = 1; round <= this.#plan.rounds; round++)
        for (const entry of round % 2 === 0 ? heat.toReversed() : heat) {
          const sample = await this.#takeCounted(entry, `round ${round}`)
          if (sample !== null) entry.samples.push(sample)
        }
      for (const scenario of new Set(heat.map((entry) => entry.scenario))) onMeasured(scenario)
      await Promise.all(heat.map((entry) => this.#attempt(entry, 'cleaning up', () => entry.close())))
    }
  }

  #turnMs(entry: Entry): number {
    if (this.#plan.small) return SMALL_TURN_MS
    if (SCENARIOS[entry.scenario].isCold) return COLD_TURN_MS
    return isHeadline(entry) ? this.#plan.headlineTurnMs : this.#plan.turnMs
  }

  async #warmUp(entry: Entry): Promise<void> {
    if (this.#plan.small || SCENARIOS[entry.scenario].isCold || entry.problem !== null) return
    // Starting servers and filling a topic do not count toward the limit.
    await this.#attempt(entry, 'starting', () => entry.open())
    const countedMs = this.#turnMs(entry)
    const { turnMs, minTurns, limitShare } = WARM_UPS[countedMs < 1_000 * HEADLINE_SECONDS ? 'short' : 'long']
    const maxMs = limitShare * this.#plan.warmMaxMs
    const isSlowToWarm = entry.scenario === 'production' && CONTENDERS[entry.contender].system !== 'kafka'
    await warmUp(
      async () => (await this.#take(entry, 'warming up', Math.min(turnMs, countedMs)))?.compilingShare,
      {
        minTurns: Math.max(minTurns, isSlowToWarm ? Math.min(PRODUCTION_WARM_MS, maxMs) / turnMs : 0),
        maxMs,
      },
    )
  }

  /** A JVM can start compiling again after a calm warm-up. In a headline, such a turn only counts if it is the last attempt. */
  async #takeCounted(entry: Entry, phase: string): Promise<Sample | null> {
    const attempts = isHeadline(entry) && this.#plan.warmMaxMs > 0 ? HEADLINE_ATTEMPTS_MAX : 1
    for (let attempt = 1; ; attempt++) {
      const sample = await this.#take(entry, phase, this.#turnMs(entry))
      if (attempt === attempts || !isCompiling(sample?.compilingShare)) return sample
    }
  }

  async #take(entry: Entry, phase: string, turnMs: number): Promise<Sample | null> {
    if (entry.problem !== null) return null
    const sample = await this.#attempt(entry, phase, () => entry.turn(turnMs))
    if (sample !== null) this.#log(entry, phase, sampleText(sample))
    return sample
  }

  /** @returns null if the step failed, which ends the turns of the entry. */
  async #attempt<T>(entry: Entry, phase: string, step: () => Promise<T>): Promise<T | null> {
    try {
      return await step()
    } catch (error) {
      entry.problem = error instanceof Missing ? 'skipped' : 'failed'
      this.#log(entry, phase, `${entry.problem}: ${(error as Error).message}`)
      const same = this.#entries.filter(({ contender }) => contender === entry.contender)
      // Without Java, Vltava loses only the scenario with Kafka's tool.
      const isAbsent = error instanceof Missing && SCENARIOS[entry.scenario].readApi !== 'perf-test'
      if (isAbsent || same.filter(({ problem }) => problem === 'failed').length >= FAILURES_MAX)
        for (const other of same) if (other.samples.length === 0) other.problem ??= 'skipped'
      return null
    }
  }

  #log({ scenario, contender }: Entry, phase: string, text: string): void {
    this.#print(`peers, ${Math.round(process.uptime())} s, ${phase}: ${scenario}, ${contender}: ${text}`)
  }
}

function sampleText({
  recordsPerSecond,
  serverSeconds,
  p50Ms,
  p99Ms,
  compilingShare,
  isOverloaded,
}: Sample): string {
  return [
    `${figureText(recordsPerSecond, 'recordsPerSecond')}/s`,
    `servers ${figureText(serverSeconds, 'serverSeconds')}`,
    ...(p50Ms === undefined
      ? []
      : [`p50 ${figureText(p50Ms, 'p50Ms')}`, `p99 ${figureText(p99Ms!, 'p99Ms')}`]),
    ...(isOverloaded ? ['overloaded'] : []),
    ...(compilingShare ? [`${Math.round(100 * compilingShare)} % compiling`] : []),
  ].join(', ')
}
