// npm run mutants: proves that the mutants are noticed.
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { FIRST_SEEDS, SEED_MAX } from '../seed-ranges.ts'
import { orUsageError, reportUsageError, UsageError } from '../usage.ts'
import { Judge, type Verdict } from './judge.ts'
import type { Mutant } from './mutant.ts'
import { MUTANTS, mutantOf } from './mutants.ts'
import { mutantsTable } from './mutants-table.ts'
import { QUEUE_MUTANTS } from './queues/queue-mutants.ts'
import { RECORDED_MAX, type RecordedSeeds, readRecordedSeeds, writeRecordedSeeds } from './recorded-seeds.ts'
import { TIERING_MUTANTS } from './tiering/tiering-mutants.ts'
import { TRANSACTION_MUTANTS } from './transactions/transaction-mutants.ts'

const PROOF_SEEDS = 200

const USAGE = `npm run mutants -- [options] [<mutant>...]

Proves that the tests notice faults that are put into the product on purpose. Without options, each mutant runs on
its recorded seeds or its tests, as in CI. Without a <mutant>, such as M1, all of them run.

  --prove           search for seeds instead, until ${RECORDED_MAX} have noticed the mutant
    --from S        begin with seed S (default: 1, ${FIRST_SEEDS.transactions} for a mutant of transactions, ${FIRST_SEEDS.queues} for one of queues, ${FIRST_SEEDS.tiering} for one of tiering)
    --seeds N       try at most N seeds for each mutant (default: ${PROOF_SEEDS})
  --record          write the seeds that noticed into killing-seeds.json
  --jobs N          run N processes at once (default: one for each core)
  --table           run nothing, and print the mutants as a table for the documents`

interface Options {
  readonly mutants: readonly Mutant[]
  readonly proves: boolean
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
        record: { type: 'boolean', default: false },
        table: { type: 'boolean', default: false },
        from: { type: 'string' },
        seeds: { type: 'string', default: String(PROOF_SEEDS) },
        jobs: { type: 'string', default: String(availableParallelism()) },
        help: { type: 'boolean', default: false },
      },
    }),
  )
  if (values.help) return null
  return {
    mutants: positionals.length === 0 ? MUTANTS : orUsageError(() => positionals.map(mutantOf)),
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
  const judge = new Judge()
  const waiting = [...options.mutants]
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const verdict = options.proves
        ? await judge.prove(mutant, { ...options, from: options.from ?? firstSeedFor(mutant) })
        : await judge.confirm(mutant, recorded[mutant.id])
      verdicts.set(mutant, verdict)
      console.log(lineOf(mutant, verdict))
      // At once: a proof of all takes hours, and may be cut off.
      if (options.records) writeRecordedSeeds(merged(recorded, verdicts))
    }
  }
  await Promise.all(Array.from({ length: Math.max(1, options.jobs) }, work))
  const survivors = options.mutants.filter((mutant) => verdicts.get(mutant)!.kind === 'survived')
  if (survivors.length > 0) console.log(`Survived: ${survivors.map(({ id }) => id).join(', ')}`)
  return survivors.length === 0
}

function firstSeedFor(mutant: Mutant): number {
  if (TIERING_MUTANTS.includes(mutant)) return FIRST_SEEDS.tiering
  if (QUEUE_MUTANTS.includes(mutant)) return FIRST_SEEDS.queues
  return TRANSACTION_MUTANTS.includes(mutant) ? FIRST_SEEDS.transactions : 1
}

function lineOf({ id, name }: Mutant, verdict: Verdict): string {
  if (verdict.kind === 'survived') return `${id} SURVIVED ${verdict.seeds} seeds (${name}): ${verdict.reason}`
  const { needed, seeds, noticedBy } = verdict
  const how =
    seeds.length === 0 ? 'by a test' : `on seed ${seeds.join(', ')}, found with the ${needed}. tried,`
  return `${id} killed ${how} by ${noticedBy} (${name})`
}

function merged(recorded: RecordedSeeds, verdicts: ReadonlyMap<Mutant, Verdict>): RecordedSeeds {
  const found: Record<string, RecordedSeeds[string]> = {}
  for (const mutant of MUTANTS) {
    if (mutant.killer.kind === 'tests') continue
    const verdict = verdicts.get(mutant)
    if (verdict?.kind === 'killed') {
      const { seeds, needed, noticedBy } = verdict
      found[mutant.id] = { seeds, needed, noticedBy }
    } else {
      const before = recorded[mutant.id]
      if (before !== undefined) found[mutant.id] = before
    }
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
