// The order of the turns. Each round gives the contenders one turn in every scenario, so a slow minute of the machine costs a
// figure at most one of its turns. All rounds that write come before those that read: a filled topic and the topic of committed
// offsets stay to the end, and their idle partitions would slow down the writes.
import type { Entry } from './entry.js'
import { type Plan, SCENARIOS, type Scenario } from './plan.js'
import { Missing } from './processes.js'
import { figureText, type Sample } from './results.js'

/** Each failure may cost a whole timeout, so a contender leaves the run after this many. */
const FAILURES_MAX = 2
/** JVMs and V8 both compile for long on few cores, and again when a new topic or load takes another branch. */
const WARM_CYCLES = 4
const WARM_CONTENDERS = ['kafka', 'vltava', 'vltava-second-node'] as const
/** A compiler counts calls, and large batches make few. Many small appends warm up the servers sooner. */
const WARM_LOADS: readonly Partial<Scenario>[] = [
  { verb: 'produce', partitions: 6, turnShare: 2 },
  { verb: 'keyed', partitions: 24, turnShare: 2 },
]
/** Code that runs once per request is optimized only after several thousand requests, and the loads above make fewer. */
const WARM_REQUESTS = { verb: 'awaited', partitions: 6, producers: 1, fsync: true, turnShare: 12 } as const
const WARM_REQUESTS_CONTENDERS = ['pipeline', 'kafka-no-linger', 'vltava', 'vltava-second-node'] as const
/** The rounds that write leave the rest of the budget to those that read. */
const WRITE_BUDGET_SHARE = 0.82

export class Rounds {
  readonly #entries: readonly Entry[]
  readonly #plan: Plan
  readonly #print: (line: string) => void
  readonly #warmLoops = new Set<string>()
  readonly #startMs = performance.now()

  constructor(entries: readonly Entry[], plan: Plan, print: (line: string) => void) {
    this.#entries = entries
    this.#plan = plan
    this.#print = print
  }

  async run(): Promise<void> {
    const { small, budgetMs } = this.#plan
    if (!small) await this.#warmServers()
    const reads = this.#entries.filter(({ scenario }) => SCENARIOS[scenario].verb === 'consume')
    const writes = this.#entries.filter((entry) => !reads.includes(entry))
    await this.#runStage(writes, WRITE_BUDGET_SHARE * budgetMs)
    await this.#runStage(reads, budgetMs)
  }

  async #warmServers(): Promise<void> {
    for (const name of WARM_CONTENDERS) {
      const first = this.#entries.find(({ contender }) => contender === name)
      for (let left = WARM_CYCLES; first !== undefined && left > 0; left--)
        for (const load of WARM_LOADS) await this.#warmUp(first, { ...load, fsync: left % 2 === 1 })
    }
    for (const name of WARM_REQUESTS_CONTENDERS) {
      const first = this.#entries.find(({ contender }) => contender === name)
      if (first !== undefined) await this.#warmUp(first, WARM_REQUESTS)
    }
  }

  /** Each client runs each of its loops once, with and without fsync. */
  async #warmClients(entries: readonly Entry[]): Promise<void> {
    for (const entry of entries) if (!this.#warmLoops.has(loopKey(entry, {}))) await this.#warmUp(entry, {})
  }

  async #warmUp(entry: Entry, changes: Partial<Scenario>): Promise<void> {
    this.#warmLoops.add(loopKey(entry, changes))
    await this.#take(entry, 'warming up', changes)
  }

  async #runStage(entries: readonly Entry[], budgetMs: number): Promise<void> {
    const { small, rounds } = this.#plan
    if (!small) await this.#warmClients(entries)
    for (let round = 1; round <= rounds && entries.length > 0; round++) {
      let repeatedMs = 0
      for (const [name, { firstRoundOnly }] of Object.entries<Scenario>(SCENARIOS)) {
        const rivals = entries.filter(({ scenario }) => scenario === name)
        for (const entry of round % 2 === 0 ? rivals.toReversed() : rivals) {
          const isRepeated = !firstRoundOnly.includes(entry.contender)
          const turnStartMs = performance.now()
          if (isRepeated || round === 1) entry.samples.push(...(await this.#take(entry, `round ${round}`)))
          if (isRepeated) repeatedMs += performance.now() - turnStartMs
        }
      }
      if (round < rounds && performance.now() - this.#startMs + repeatedMs > budgetMs) {
        this.#print(
          `peers: another round would make the run longer than ${this.#plan.budgetMs / 60_000} minutes; --rounds ${rounds} lifts that limit`,
        )
        return
      }
    }
  }

  async #take(entry: Entry, phase: string, changes: Partial<Scenario> = {}): Promise<readonly Sample[]> {
    if (entry.problem !== null) return []
    const log = (text: string): void => {
      const seconds = Math.round((performance.now() - this.#startMs) / 1_000)
      this.#print(
        `peers, ${seconds} s, ${phase}: ${changes.verb ?? entry.scenario}, ${entry.contender}: ${text}`,
      )
    }
    try {
      const sample = await entry.turn(changes)
      log(sampleText(sample))
      return [sample]
    } catch (error) {
      entry.problem = error instanceof Missing ? 'skipped' : 'failed'
      log(`${entry.problem}: ${(error as Error).message}`)
      const same = this.#entries.filter(({ contender }) => contender === entry.contender)
      // Without Java, Vltava loses only the scenario with Kafka's tool.
      const isAbsent = error instanceof Missing && SCENARIOS[entry.scenario].readApi !== 'perf-test'
      if (isAbsent || same.filter(({ problem }) => problem === 'failed').length >= FAILURES_MAX)
        for (const other of same) other.problem ??= entry.problem
      return []
    }
  }
}

function loopKey({ scenario, contender }: Entry, changes: Partial<Scenario>): string {
  const { verb, fsync, readApi } = { ...SCENARIOS[scenario], ...changes }
  return `${contender} ${verb} ${fsync} ${readApi}`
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
