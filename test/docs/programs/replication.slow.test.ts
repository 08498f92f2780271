// Holds docs/start/replication.md to the demos and to its sources.
import { describe, expect, it } from 'vitest'
import { DEMO_SCENARIOS } from '../../../src/cli/stories/catalog.ts'
import { readDocument } from '../documents.ts'

const page = readDocument('docs/start/replication.md')

const found = (pattern: RegExp): ReadonlySet<string> => new Set(page.match(pattern))

describe('the page on replication', () => {
  it('its stories: those of the command', () => {
    expect(found(/(?<=vltava demo )\w[\w-]+/g)).toEqual(new Set(DEMO_SCENARIOS.map(({ name }) => name)))
  })

  it('its sources: each is defined and used', () => {
    expect(found(/(?<=\]\[)[\w-]+/g)).toEqual(found(/(?<=^\[)[\w-]+(?=\]: https:)/gm))
  })
})
