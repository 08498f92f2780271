// Holds the table of mutants in docs/internals/mutants.md to the mutants and their recorded seeds.
import { it } from 'vitest'
import { mutantsTable } from '../simulation/mutants/mutants-table.ts'
import { readRecordedSeeds } from '../simulation/mutants/recorded-seeds.ts'
import { expectGenerated } from './documents.ts'

it('docs/internals/mutants.md: the mutants as they are, with the checks that kill them', () => {
  expectGenerated({
    path: 'docs/internals/mutants.md',
    name: 'mutants',
    body: mutantsTable(readRecordedSeeds()).trimEnd(),
  })
})
