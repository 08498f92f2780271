// Holds the index of decisions to the records in docs/adr.
import { expect, it } from 'vitest'
import { documentPaths, readDocument } from './documents.ts'

it('docs/internals/decisions.md: each record of docs/adr -> one row, with its number and title', () => {
  const expected = documentPaths()
    .filter((path) => path.startsWith('docs/adr/'))
    .map((path) => {
      const [, number, title] = /^# (\d+)\. (.+)/.exec(readDocument(path))!
      return `| ${number} | [${title}](${path.replace('docs/', '../')}) |`
    })
  const rows = readDocument('docs/internals/decisions.md').match(/^\| \d+ \| \[.*?\) \|/gm)!
  expect(rows.toSorted()).toEqual(expected.toSorted())
})
