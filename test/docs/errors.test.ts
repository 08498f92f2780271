// Holds docs/reference/errors.md to the table of errors, and the operations pages to the codes in it.
import { describe, expect, it } from 'vitest'
import { KAFKA_ERRORS } from '../../src/kafka/serving/kafka-errors.ts'
import { ERRORS, type ErrorRow } from '../../src/model/errors.ts'
import { expectGenerated, readDocument } from './documents.ts'
import { code, table } from './markdown.ts'

const path = 'docs/reference/errors.md'
const yesNo = (value: boolean): string => (value ? 'yes' : 'no')

describe('docs/reference/errors.md', () => {
  it('the table of all codes: as in the code', () => {
    const rows = (Object.entries(ERRORS) as [string, ErrorRow][])
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, row]) => [
        code(name),
        String(row.code),
        yesNo(row.retriable),
        yesNo(row.definite),
        row.message,
      ])
    const body = table(['Code', 'Number', 'Retriable', 'Definite', 'Meaning'], rows)
    expectGenerated({ path, name: 'errors', body })
  })

  it.each([path, 'docs/reference/guarantees.md', 'docs/operations/troubleshooting.md'])(
    'the codes that %s names: exist',
    (page) => {
      const named = readDocument(page).match(/(?<![\w$])[A-Z]+(?:_[A-Z]+)+\b/g)!
      expect(named.filter((name) => !Object.hasOwn({ ...ERRORS, ...KAFKA_ERRORS }, name))).toEqual([])
    },
  )
})
