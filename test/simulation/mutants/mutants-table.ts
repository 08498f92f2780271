// The mutants as a table in Markdown, for the documents.
import type { Mutant } from './mutant.ts'
import { MUTANTS } from './mutants.ts'
import type { RecordedSeeds } from './recorded-seeds.ts'

/** One row for each mutant. */
export function mutantsTable(recorded: RecordedSeeds): string {
  const rows = MUTANTS.map((mutant) => rowOf(mutant, recorded))
  rows.sort(([a], [b]) => a!.localeCompare(b!, 'en', { numeric: true }))
  const head = [
    ['Mutant', 'What the code does wrong', 'Hazard', 'Seed', 'Noticed by'],
    ['---', '---', '---', '--:', '---'],
  ]
  return [...head, ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')
}

function rowOf({ id, name, item, killer }: Mutant, recorded: RecordedSeeds): readonly string[] {
  if (killer.kind === 'tests') {
    const files = killer.files.map((file) => `\`${file}\``).join(', ')
    return [id, name, item, '', `${files}: ${killer.reason}`]
  }
  const kill = recorded[id]
  return kill === undefined
    ? [id, name, item, '', 'nothing yet']
    : [id, name, item, String(kill.seeds[0]), kill.noticedBy]
}
