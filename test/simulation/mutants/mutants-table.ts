// The mutants as a table in Markdown, for the documents.
import type { Mutant, Scenario } from './mutant.ts'
import { MUTANTS } from './mutants.ts'
import type { RecordedSeeds } from './recorded-seeds.ts'
import { SCENARIOS } from './scenarios.ts'

/** One row for each mutant. */
export function mutantsTable(recorded: RecordedSeeds): string {
  const rows = MUTANTS.map((mutant) => rowOf(mutant, recorded))
  rows.sort(([a], [b]) => a!.localeCompare(b!, 'en', { numeric: true }))
  const head = [
    ['Mutant', 'What the code does wrong', 'Hazard', 'Noticed by'],
    ['---', '---', '---', '---'],
  ]
  return [...head, ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

function rowOf({ id, name, item, killer }: Mutant, recorded: RecordedSeeds): readonly string[] {
  if (killer.kind === 'tests') return [id, name, item, `${fileList(killer)}: ${killer.reason}`]
  const check = recorded[id]?.noticedBy ?? 'the simulation'
  const scenario = SCENARIOS[id]
  return [id, name, item, scenario === undefined ? check : `${check}, or ${fileList(scenario)}`]
}

function fileList({ files }: Scenario): string {
  return files.map((file) => `\`${file}\``).join(', ')
}
