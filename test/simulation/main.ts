// npm run sim: runs seeds of the simulation of whole clusters, on all cores.
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { FAULT_NAMES, type FaultName } from '../../src/testing/simulation/nemesis.ts'
import { COVERAGE, missingMarks } from './coverage.ts'
import { Lanes } from './lanes.ts'
import type { RunReport } from './messages.ts'
import { commitOf, describeDivergence, describeFailure, Totals } from './report.ts'
import { runSeed } from './run-seed.ts'
import { FIRST_SEEDS, type LoadKind, loadKindOf, SEED_MAX } from './seed-ranges.ts'
import { freshSeeds, regressionSeeds, seedsFrom } from './seeds.ts'
import { shrink } from './shrink.ts'
import { orUsageError, reportUsageError, UsageError } from './usage.ts'
import { PLAIN, UNDER_PRESSURE, Worker } from './worker-pool.ts'

const FIXED_SEEDS = 270
const FIXED_TRANSACTION_SEEDS = 60
const FIXED_QUEUE_SEEDS = 20
const FIXED_TIERING_SEEDS = 10
const FRESH_SEEDS = 5
const FRESH_QUEUE_SEEDS = 2
const FRESH_TIERING_SEEDS = 2
/** A second run only checks determinism and finds no other bug, so CI repeats only the first of its fixed seeds. */
const FIXED_SEEDS_RUN_TWICE = 50
/** Of the measurement of speed: enough that compiling does not count. */
const MEASURED_SEEDS = 40

const USAGE = `npm run sim -- [options]

  --minutes N       fresh seeds on all cores for so long (default: 1)
  --seeds N         N fresh seeds instead
  --transactions    take fresh seeds that run transactions: those from ${FIRST_SEEDS.transactions} on
  --queues          take fresh seeds that run queues and timers: those from ${FIRST_SEEDS.queues} on
  --tiering         take fresh seeds that run tiered topics, backups and restores: those from ${FIRST_SEEDS.tiering} on
  --from S          take the seeds from S on instead of fresh ones
  --twice           run every seed in two processes and compare their traces
  --ci              what CI runs: ${FIXED_SEEDS + FIXED_TRANSACTION_SEEDS + FIXED_QUEUE_SEEDS + FIXED_TIERING_SEEDS} fixed seeds, all regressions and ${2 * FRESH_SEEDS + FRESH_QUEUE_SEEDS + FRESH_TIERING_SEEDS} fresh ones; most fixed seeds once, the others twice
  --seed S          one seed, in this process
    --verbose       print its trace
    --until E       stop it after E events
    --faults a,b    only these faults, of ${FAULT_NAMES.join(', ')}
    --shrink        find the fewest kinds of faults with which it still fails
    --no-invariants leave the checks after each event out, and with them what the flips of bits go by
  --marks           print how often what happened
  --measure         events per second and core, with and without invariants`

function integerFlag(
  value: string | undefined,
  name: string,
  range: { readonly min: number; readonly max: number },
): number | undefined {
  if (value === undefined) return undefined
  const number = Number(value)
  if (value.trim() !== '' && Number.isInteger(number) && number >= range.min && number <= range.max)
    return number
  throw new UsageError(
    `--${name}: must be an integer from ${range.min} to ${range.max}, got ${JSON.stringify(value)}`,
  )
}

function faultsFlag(value: string | undefined): readonly FaultName[] | undefined {
  if (value === undefined) return undefined
  const names = value === 'none' ? [] : value.split(',')
  const unknown = names.filter((name) => !(FAULT_NAMES as readonly string[]).includes(name))
  if (unknown.length > 0)
    throw new UsageError(`--faults: unknown ${unknown.join(', ')}; there are none, ${FAULT_NAMES.join(', ')}`)
  return names as FaultName[]
}

interface Flags {
  readonly minutes?: number
  readonly seeds?: number
  readonly from?: number
  readonly seed?: number
  readonly until?: number
  readonly faults?: readonly FaultName[]
  readonly twice: boolean
  readonly kind: LoadKind
  readonly ci: boolean
  readonly verbose: boolean
  readonly invariants: boolean
  readonly measure: boolean
  readonly marks: boolean
  readonly shrink: boolean
}

const KIND_FLAGS = ['transactions', 'queues', 'tiering'] as const
const TEXT = { type: 'string' } as const
const FLAG = { type: 'boolean', default: false } as const
const OPTIONS = {
  minutes: TEXT,
  seeds: TEXT,
  from: TEXT,
  seed: TEXT,
  until: TEXT,
  faults: TEXT,
  twice: FLAG,
  transactions: FLAG,
  queues: FLAG,
  tiering: FLAG,
  ci: FLAG,
  verbose: FLAG,
  'no-invariants': FLAG,
  measure: FLAG,
  marks: FLAG,
  shrink: FLAG,
  help: FLAG,
} as const

function parse(args: readonly string[]): ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values'] {
  return orUsageError(() => parseArgs({ args: [...args], options: OPTIONS }).values)
}

/** Options that mean something only with a seed, or only without one. */
function checkTogether(values: ReturnType<typeof parse>): void {
  const withSeed = (['until', 'verbose', 'shrink', 'no-invariants'] as const).filter((name) => values[name])
  const withoutSeed = (['minutes', 'seeds', 'from', 'twice', 'ci', 'marks', ...KIND_FLAGS] as const).filter(
    (name) => values[name],
  )
  if (values.seed === undefined && withSeed.some((name) => name !== 'no-invariants'))
    throw new UsageError(`--${withSeed[0]}: needs --seed`)
  if (values.seed !== undefined && withoutSeed.length > 0)
    throw new UsageError(`--${withoutSeed[0]}: does not go with --seed, which runs one seed once`)
  const [kind, other] = KIND_FLAGS.filter((name) => values[name])
  if (other !== undefined)
    throw new UsageError(`--${other}: does not go with --${kind}, because a seed runs one kind of load`)
  if (kind !== undefined && (values.from !== undefined || values.ci))
    throw new UsageError(`--${kind}: does not go with --from or --ci, which choose the seeds themselves`)
}

function readFlags(args: readonly string[]): Flags | null {
  const values = parse(args)
  if (values.help) return null
  const optional = {
    minutes: integerFlag(values.minutes, 'minutes', { min: 1, max: 100_000 }),
    seeds: integerFlag(values.seeds, 'seeds', { min: 1, max: 10_000_000 }),
    from: integerFlag(values.from, 'from', { min: 0, max: SEED_MAX }),
    seed: integerFlag(values.seed, 'seed', { min: 0, max: SEED_MAX }),
    until: integerFlag(values.until, 'until', { min: 1, max: Number.MAX_SAFE_INTEGER }),
    faults: faultsFlag(values.faults),
  }
  const given = Object.fromEntries(Object.entries(optional).filter(([, value]) => value !== undefined))
  checkTogether(values)
  const { twice, ci, verbose, measure, marks, shrink: shrinks } = values
  return {
    ...given,
    twice: twice || ci,
    kind: KIND_FLAGS.find((name) => values[name]) ?? 'plain',
    ci,
    verbose,
    measure,
    marks,
    shrink: shrinks,
    invariants: !values['no-invariants'],
  }
}

interface ChosenSeeds {
  readonly seeds: readonly number[]
  /** Whether the seed runs twice, so that its traces can be compared. */
  readonly isCompared: (seed: number) => boolean
  /** A description with which they can be run again. */
  readonly described: string
}

/** The seeds to run, until they or the time are used up. */
function chooseSeeds(flags: Flags): ChosenSeeds {
  if (!flags.ci) {
    const count = flags.seeds ?? 1_000_000
    const seeds = flags.from === undefined ? freshSeeds(count, flags.kind) : seedsFrom(flags.from, count)
    const described = `${flags.seeds ?? 'all'} seeds from ${seeds[0]} on${flags.twice ? ', each twice' : ''}`
    return { seeds, isCompared: () => flags.twice, described }
  }
  const regressions = regressionSeeds().map(({ seed }) => seed)
  const fresh = [
    freshSeeds(FRESH_SEEDS),
    freshSeeds(FRESH_SEEDS, 'transactions'),
    freshSeeds(FRESH_QUEUE_SEEDS, 'queues'),
    freshSeeds(FRESH_TIERING_SEEDS, 'tiering'),
  ]
  const fixed = [
    ...seedsFrom(1, FIXED_SEEDS),
    ...seedsFrom(FIRST_SEEDS.transactions, FIXED_TRANSACTION_SEEDS),
    ...seedsFrom(FIRST_SEEDS.queues, FIXED_QUEUE_SEEDS),
    ...seedsFrom(FIRST_SEEDS.tiering, FIXED_TIERING_SEEDS),
  ]
  const once = new Set(fixed.slice(FIXED_SEEDS_RUN_TWICE))
  return {
    seeds: [...new Set([...regressions, ...fixed, ...fresh.flat()])],
    isCompared: (seed) => !once.has(seed),
    described: `seeds 1 to ${FIXED_SEEDS}, ${FIXED_TRANSACTION_SEEDS} from ${FIRST_SEEDS.transactions} on, ${FIXED_QUEUE_SEEDS} from ${FIRST_SEEDS.queues} on, ${FIXED_TIERING_SEEDS} from ${FIRST_SEEDS.tiering} on, ${regressions.length} regressions, and fresh ones: ${fresh.map((seeds) => `${seeds.length} from ${seeds[0]} on`).join(', ')}; each twice except the fixed ones after ${FIXED_SEEDS_RUN_TWICE}`,
  }
}

class Runner {
  readonly #flags: Flags
  readonly #commit = commitOf(process.cwd())
  readonly #totals = new Totals()
  readonly #problems: string[] = []
  readonly #workers = new Set<Worker>()
  readonly #startMs = performance.now()
  #lastSaidMs = performance.now()
  readonly #runs: Record<LoadKind, number> = { plain: 0, transactions: 0, queues: 0, tiering: 0 }

  constructor(flags: Flags) {
    this.#flags = flags
  }

  async run(): Promise<boolean> {
    const { seeds, isCompared, described } = chooseSeeds(this.#flags)
    const until =
      this.#flags.seeds === undefined && !this.#flags.ci
        ? this.#startMs + (this.#flags.minutes ?? 1) * 60_000
        : Number.POSITIVE_INFINITY
    console.log(`simulation of ${this.#commit} on Node ${process.version}: ${described}`)
    const { faults, invariants } = this.#flags
    await new Lanes({
      seeds,
      flavours: (this.#flags.twice ? [PLAIN, UNDER_PRESSURE] : [PLAIN]).map((execArgv) => ({ execArgv })),
      isCompared,
      lanes: availableParallelism(),
      isOver: () => performance.now() >= until,
      request: { invariants, ...(faults === undefined ? {} : { faults }) },
      newWorker: (flavour) => {
        const worker = new Worker(flavour)
        this.#workers.add(worker)
        return worker
      },
      onRun: (report) => {
        this.#totals.add(report)
        this.#say()
      },
      onSeed: (reports) => this.#judge(reports),
    }).run()
    return this.#conclude()
  }

  stop(): void {
    for (const worker of this.#workers) worker.stop()
  }

  #judge(reports: readonly RunReport[]): void {
    const failed = reports.find(({ failure }) => failure !== null)
    const [a, b] = reports
    const kind = loadKindOf(a!.seed)
    this.#runs[kind] += kind === 'plain' ? reports.length : 1
    if (failed !== undefined) this.#problem(describeFailure(failed, this.#commit))
    else if (b !== undefined && a!.digest !== b.digest) this.#problem(describeDivergence(a!, b))
  }

  #problem(text: string): void {
    this.#problems.push(text)
    console.log(text)
  }

  #say(): void {
    const nowMs = performance.now()
    if (nowMs - this.#lastSaidMs < 30_000) return
    this.#lastSaidMs = nowMs
    console.log(
      `${Math.round((nowMs - this.#startMs) / 1_000)} s: ${this.#totals.describe()}, ${this.#problems.length} problems`,
    )
  }

  #conclude(): boolean {
    const required = Object.entries(COVERAGE).flatMap(([kind, { runs, marks }]) =>
      this.#runs[kind as LoadKind] >= runs ? marks : [],
    )
    const missing = this.#flags.faults === undefined ? missingMarks(this.#totals.marks, required) : []
    if (this.#flags.marks) {
      const sorted = [...this.#totals.marks].sort(([a], [b]) => (a < b ? -1 : 1))
      for (const [name, count] of sorted) console.log(`  ${name}: ${count}`)
    }
    if (missing.length > 0)
      this.#problem(`never reached in ${this.#totals.runs} runs, so not tested: ${missing.join(', ')}`)
    console.log(
      `${this.#totals.describe()}, ${Math.round((performance.now() - this.#startMs) / 1_000)} s in all`,
    )
    console.log(
      this.#problems.length === 0 ? 'simulation: clean' : `simulation: ${this.#problems.length} PROBLEMS`,
    )
    return this.#problems.length === 0
  }
}

async function runHere(flags: Flags & { readonly seed: number }): Promise<boolean> {
  const { print } = { print: console.log.bind(console) }
  const report = await runSeed({
    seed: flags.seed,
    invariants: flags.invariants,
    ...(flags.faults === undefined ? {} : { faults: flags.faults }),
    ...(flags.until === undefined ? {} : { eventsMax: flags.until }),
    ...(flags.verbose ? { onLine: print } : {}),
  })
  if (report.failure !== null) console.log(describeFailure(report, commitOf(process.cwd())))
  console.log(
    `seed ${report.seed}: ${report.failure === null ? 'clean' : 'FAILED'}, ${report.events} events, ${Math.round(report.virtualMs)} ms of virtual time, ${report.acknowledged} acknowledged records, trace ${report.digest}`,
  )
  if (flags.verbose) console.log(JSON.stringify(report.marks))
  return report.failure === null
}

async function shrinkHere(seed: number): Promise<boolean> {
  const shrunk = await shrink((faults) => runSeed({ seed, ...(faults === undefined ? {} : { faults }) }))
  if (shrunk === null) {
    console.log(`seed ${seed}: clean, so there is nothing to shrink`)
    return true
  }
  console.log(describeFailure(shrunk.report, commitOf(process.cwd())))
  console.log(`still fails with --faults ${shrunk.faults.join(',') || 'none'} (${shrunk.runs} runs)`)
  return false
}

async function measure(): Promise<boolean> {
  for (const invariants of [false, true, false, true]) {
    const totals = new Totals()
    for (const seed of seedsFrom(1, MEASURED_SEEDS)) totals.add(await runSeed({ seed, invariants }))
    console.log(
      `${invariants ? 'with' : 'without'} invariants: ${Math.round(totals.eventsPerSecond).toLocaleString('en')} events per second and core (${totals.describe()})`,
    )
  }
  return true
}

async function main(): Promise<boolean> {
  const flags = readFlags(process.argv.slice(2))
  if (flags === null) {
    console.log(USAGE)
    return true
  }
  if (flags.measure) return measure()
  const { seed } = flags
  if (seed !== undefined && flags.shrink) return shrinkHere(seed)
  if (seed !== undefined) return runHere({ ...flags, seed })
  const runner = new Runner(flags)
  process.on('SIGINT', () => {
    runner.stop()
    process.exit(130)
  })
  return runner.run()
}

try {
  process.exitCode = (await main()) ? 0 : 1
} catch (error) {
  reportUsageError(error, USAGE)
}
