// Holds docs/start/replication.md to the demos and to its sources.
import { describe, expect, it } from 'vitest'
import { DEMO_SCENARIOS } from '../../../src/cli/stories/catalog.ts'
import { readDocument } from '../documents.ts'

const page = readDocument('docs/start/replication.md')
const comparison = readDocument('docs/reference/replication-compared.md')

const found = (text: string, pattern: RegExp): ReadonlySet<string> => new Set(text.match(pattern))

describe('the page on replication', () => {
  it('its stories: those of the command', () => {
    expect(found(page, /(?<=vltava demo )\w[\w-]+/g)).toEqual(new Set(DEMO_SCENARIOS.map(({ name }) => name)))
  })

  it('the sources of its comparison: each is defined and used', () => {
    expect(found(comparison, /(?<=\]\[)[\w-]+/g)).toEqual(found(comparison, /(?<=^\[)[\w-]+(?=\]: https:)/gm))
  })
})
