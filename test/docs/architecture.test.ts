// Holds the tour of the architecture page to the source. references.slow.test.ts checks the paths of all pages.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { readDocument } from './documents.ts'

const WORDS_MAX = 1_800

const page = readDocument('docs/internals/architecture.md')
const rows = page.match(/^\| \d+ \|.*/gm)!
const stops = rows.map((row) => {
  const [, , file, names] = row.split('|').map((cell) => cell.replaceAll('`', '').trim())
  return { file: file!, names: names!.split(', ') }
})

/** A declaration begins its line: a function at the top level, and a method with the indentation of a class. */
function declares(source: string, name: string): boolean {
  return new RegExp(`^(export function |  (async )?)${name}(<.*>)?\\(`, 'm').test(source)
}

describe('the architecture page', () => {
  it.each(stops)('the tour stops at $file -> it declares the one or two named methods', ({ file, names }) => {
    const source = readFileSync(join(import.meta.dirname, '../..', file), 'utf8')
    expect(names.filter((name) => !declares(source, name))).toEqual([])
    expect(names.length).toBeLessThanOrEqual(2)
  })

  it('a method that is only called -> not declared', () => {
    const source = 'class Role {\n  tick(): void {\n    apply(this.update())\n  }\n}'
    expect(['tick', 'apply', 'update'].filter((name) => declares(source, name))).toEqual(['tick'])
  })

  it('the whole page -> short enough to read first', () => {
    expect(page.split(/\s+/).length).toBeLessThanOrEqual(WORDS_MAX)
  })
})
