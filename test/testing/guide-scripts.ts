// The samples of docs/guides/testing.md and docs/guides/simulation.md, as they stand there.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { readDocument } from '../docs/documents.ts'
import { ENTRIES } from '../docs/entries.ts'
import { type CodeBlock, codeBlocks } from '../docs/markdown.ts'

export const SIMULATION_GUIDE = 'docs/guides/simulation.md'

const markedIn = (path: string): CodeBlock[] =>
  codeBlocks(readDocument(path)).filter(({ mark }) => mark === 'runs in CI')
export const vitestFiles = markedIn('docs/guides/testing.md')
export const [bookkeeper, difference] = markedIn(SIMULATION_GUIDE) as [CodeBlock, CodeBlock]

/** Runs a script of the guide; resolves when its top level is through. */
export async function runScript(directory: string, name: string, text: string): Promise<void> {
  const path = join(directory, `${name}.ts`)
  expect(text).toContain("'vltava/testing'")
  const source = text
    .replaceAll(/'(vltava\/\w+)'/g, (_, entry: string) => JSON.stringify(ENTRIES.get(entry)))
    .replace("'vitest'", JSON.stringify(import.meta.resolve('vitest')))
  writeFileSync(path, `${source}\nexport {}\n`)
  await import(path)
}
