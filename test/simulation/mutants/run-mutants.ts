// npm run mutants: proves that the mutants are noticed.

import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { FIRST_SEEDS, SEED_MAX } from '../seed-ranges.ts'
import { seedsFrom } from '../seeds.ts'
import { orUsageError, reportUsageError, UsageError } from '../usage.ts'
import { HALF_BROKEN_MUTANTS } from './gray-mutants.ts'
import { type Attempts, Judge, type Verdict } from './judge.ts'
import { KEY_MUTANTS } from './keys/key-mutants.ts'
import type { Mutant } from './mutant.ts'
import { MUTANTS, mutantOf } from './mutants.ts'
import { mutantsTable } from './mutants-table.ts'
import { TIERING_MUTANTS } from './object-storage/tiering-mutants.ts'
import { OPERATIONS_MUTANTS } from './operations/operations-mutants.ts'
import { POSITION_MUTANTS } from './operations/position-mutants.ts'
import { QUEUE_MUTANTS } from './queues/queue-mutants.ts'
import { RECORDED_MAX, type RecordedSeeds, readRecordedSeeds, writeRecordedSeeds } from './recorded-seeds.ts'
import { SCENARIOS } from './scenarios.ts'
import { SeedRunner } from './seed-runner.ts'
import { SLOW_MUTANTS } from './slow/slow-mutants.ts'
import { STANDBY_MUTANTS } from './standby/standby-mutants.ts'
import { TestRunner } from './test-runner.ts'
import { TRANSACTION_MUTANTS } from './transactions/transaction-mutants.ts'

/** A mutant that one seed in ten kills survives so many with a chance of one in a billion. Rarer ones have a scenario. */
const SEARCH_SEEDS = 200

const USAGE = `npm run mutants -- [options] [<mutant>...]

Proves that the tests notice faults that are put into the product on purpose. A mutant runs on its hinted seeds, then on its
scenario, then on further seeds, until one kills it. Without a <mutant>, such as M1, all of them run.

  --prove           leave out the scenarios, so that the simulation must kill each of its mutants
  --scenarios       run only the scenarios
  --from S          search from seed S on (default: 1, ${FIRST_SEEDS.transactions} for a mutant of transactions, ${FIRST_SEEDS.queues} for one of queues, ${FIRST_SEEDS.tiering} for one of tiering)
  --seeds N         search at most N seeds for each mutant (default: ${SEARCH_SEEDS})
  --record          write the seeds that killed into killing-seeds.json, as hints
  --jobs N          run N seeds at once, beside the tests (default: one for each core but one)
  --table           run nothing, and print the mutants as a table for the documents`

interface Options {
  readonly mutants: readonly Mutant[]
  readonly proves: boolean
  readonly onlyScenarios: boolean
  readonly records: boolean
  readonly isTable: boolean
  readonly from: number | null
  readonly seedsMax: number
  readonly jobs: number
}

/**
 * @returns null for --help.
 * @throws UsageError for an unknown option or mutant, and for a wrong number.
 */
function readOptions(args: readonly string[]): Options | null {
  const { values, positionals } = orUsageError(() =>
    parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        prove: { type: 'boolean', default: false },
        scenarios: { type: 'boolean', default: false },
        record: { type: 'boolean', default: false },
        table: { type: 'boolean', default: false },
        from: { type: 'string' },
        seeds: { type: 'string', default: String(SEARCH_SEEDS) },
        jobs: { type: 'string', default: String(availableParallelism() - 1) },
        help: { type: 'boolean', default: false },
      },
    }),
  )
  if (values.help) return null
  if (values.prove && values.scenarios) throw new UsageError('--prove: does not go with --scenarios')
  const named = positionals.length === 0 ? MUTANTS : orUsageError(() => positionals.map(mutantOf))
  return {
    mutants: named.filter(({ id }) => !values.scenarios || id in SCENARIOS),
    onlyScenarios: values.scenarios,
    proves: values.prove,
    records: values.record,
    isTable: values.table,
    from: values.from === undefined ? null : wholeNumber('from', values.from),
    seedsMax: wholeNumber('seeds', values.seeds),
    jobs: wholeNumber('jobs', values.jobs),
  }
}

function wholeNumber(name: string, text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= SEED_MAX) return Number(text)
  throw new UsageError(`--${name}: must be an integer from 0 to ${SEED_MAX}, got ${JSON.stringify(text)}`)
}

async function main(options: Options): Promise<boolean> {
  const recorded = readRecordedSeeds()
  if (options.isTable) {
    process.stdout.write(mutantsTable(recorded))
    return true
  }
  const verdicts = new Map<Mutant, Verdict>()
  const [seeds, tests] = [new SeedRunner(options.mutants), new TestRunner(options.mutants)]
  const judge = new Judge(seeds, tests)
  const work = async (waiting: Mutant[]): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const startMs = performance.now()
      const verdict = await judge.judge(mutant, attemptsFor(mutant, options, recorded))
      verdicts.set(mutant, verdict)
      console.log(`${lineOf(mutant, verdict)}, ${Math.round((performance.now() - startMs) / 1_000)} s`)
      // At once: a long search may be cut off.
      if (options.records) writeRecordedSeeds(merged(recorded, verdicts))
    }
  }
  const simulated = options.mutants.filter(({ killer }) => killer.kind === 'simulation')
  const tested = options.mutants.filter(({ killer }) => killer.kind === 'tests')
  try {
    await Promise.all([
      work(tested),
      ...Array.from({ length: Math.max(1, options.jobs) }, () => work(simulated)),
    ])
  } finally {
    seeds.close()
    await tests.close()
  }
  const stale = [...verdicts].flatMap(([{ id }, verdict]) =>
    verdict.kind === 'killed' && id in recorded && verdict.seed !== recorded[id]!.seeds[0] ? [id] : [],
  )
  if (stale.length > 0 && !options.onlyScenarios && !options.records)
    console.log(
      `Stale hints, which only cost time. To renew them: npm run mutants -- --prove --record ${stale.join(' ')}`,
    )
  const survivors = options.mutants.filter((mutant) => verdicts.get(mutant)!.kind === 'survived')
  if (survivors.length > 0) console.log(`Survived: ${survivors.map(({ id }) => id).join(', ')}`)
  console.log(`mutants: ${verdicts.size - survivors.length} killed, ${survivors.length} survived`)
  return survivors.length === 0
}

function attemptsFor(mutant: Mutant, options: Options, recorded: RecordedSeeds): Attempts {
  const scenario = options.proves ? undefined : SCENARIOS[mutant.id]
  if (options.onlyScenarios) return { hints: [], scenario, search: [] }
  const search = seedsFrom(options.from ?? firstSeedFor(mutant), options.seedsMax)
  return { hints: recorded[mutant.id]?.seeds ?? [], scenario, search }
}

function firstSeedFor(mutant: Mutant): number {
  if (HALF_BROKEN_MUTANTS.includes(mutant)) return FIRST_SEEDS.gray
  if (STANDBY_MUTANTS.includes(mutant)) return FIRST_SEEDS.standby
  if (KEY_MUTANTS.includes(mutant)) return FIRST_SEEDS.keys
  if (SLOW_MUTANTS.includes(mutant)) return FIRST_SEEDS.slow
  if (OPERATIONS_MUTANTS.includes(mutant) || POSITION_MUTANTS.includes(mutant)) return FIRST_SEEDS.operations
  if (TIERING_MUTANTS.includes(mutant)) return FIRST_SEEDS.tiering
  if (QUEUE_MUTANTS.includes(mutant)) return FIRST_SEEDS.queues
  return TRANSACTION_MUTANTS.includes(mutant) ? FIRST_SEEDS.transactions : 1
}

function lineOf({ id, name }: Mutant, verdict: Verdict): string {
  if (verdict.kind === 'survived') return `${id} SURVIVED (${name}): ${verdict.reason}`
  const how = verdict.seed === null ? 'by the test' : `on seed ${verdict.seed} by`
  return `${id} killed ${how} ${verdict.noticedBy} (${name})`
}

function merged(recorded: RecordedSeeds, verdicts: ReadonlyMap<Mutant, Verdict>): RecordedSeeds {
  const found: Record<string, RecordedSeeds[string]> = {}
  for (const mutant of MUTANTS) {
    if (mutant.killer.kind === 'tests') continue
    const verdict = verdicts.get(mutant)
    const before = recorded[mutant.id]
    if (verdict?.kind === 'killed' && verdict.seed !== null) {
      const seeds = [...new Set([verdict.seed, ...(before?.seeds ?? [])])].slice(0, RECORDED_MAX)
      found[mutant.id] = { seeds, noticedBy: verdict.noticedBy }
    } else if (before !== undefined) found[mutant.id] = before
  }
  return found
}

try {
  const options = readOptions(process.argv.slice(2))
  if (options !== null) process.exit((await main(options)) ? 0 : 1)
  console.log(USAGE)
  process.exitCode = 0
} catch (error) {
  reportUsageError(error, USAGE)
}
