// Runs the examples of docs/guides/testing.md as they stand there: the first version fails under the seed that the text shows, and
// passes once its difference is applied. UPDATE_DOCS=1 writes down what the first version says now.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { SimulationError } from '../../src/testing/scenario/simulation-error.ts'
import { readDocument } from '../docs/documents.ts'
import { ENTRIES } from '../docs/entries.ts'
import { type CodeBlock, codeBlocks } from '../docs/markdown.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'

const GUIDE = 'docs/guides/testing.md'

const guide = readDocument(GUIDE)
const blocks = codeBlocks(guide)
const marked = blocks.filter(({ mark }) => mark === 'runs in CI')
const vitestFiles = marked.slice(0, -2)
const [bookkeeper, difference] = marked.slice(-2) as [CodeBlock, CodeBlock]
const said = blocks.find(({ mark }) => mark === 'what the script says')!

const directory = makeDirectory('guide')
afterAll(() => removeDirectory(directory))

/** Runs a script of the guide; resolves when its top level is through. */
async function runScript(name: string, text: string): Promise<void> {
  const path = join(directory, `${name}.ts`)
  expect(text).toContain("'vltava/testing'")
  const source = text
    .replaceAll(/'(vltava\/\w+)'/g, (_, entry: string) => JSON.stringify(ENTRIES.get(entry)))
    .replace("'vitest'", JSON.stringify(import.meta.resolve('vitest')))
  writeFileSync(path, `${source}\nexport {}\n`)
  await import(path)
}

/** The text with the lines of a difference exchanged. */
function applied(text: string, changes: string): string {
  const lines = changes.split('\n')
  const side = (skipped: string): string =>
    lines
      .filter((line) => !line.startsWith(skipped))
      .map((line) => line.slice(1))
      .join('\n')
  const [before, after] = [side('+'), side('-')]
  expect(text.split(before)).toHaveLength(2)
  return text.replace(before, () => after)
}

// Importing a sample while tests are collected registers its tests here.
describe('the guide for tests: its Vitest samples', async () => {
  for (const { line, text } of vitestFiles) {
    expect(text).toContain("from 'vitest'")
    await runScript(`line-${line}`, text)
  }
})

describe('the guide for tests', () => {
  it('the bookkeeper: passes without faults', async () => {
    await runScript('quiet', bookkeeper.text.replace('seeds: 20,', 'seeds: 1, faults: [],'))
  })

  it('the bookkeeper: fails under a seed, with the message that the guide shows', async () => {
    const error: unknown = await runScript('bookkeeper', bookkeeper.text).then(
      () => null,
      (thrown: unknown) => thrown,
    )
    expect(error).toBeInstanceOf(SimulationError)
    const { message, cause } = error as SimulationError
    expect(cause).toMatchObject({ name: 'AssertionError', expected: 500 })
    const summary = message.split('\nwhat happened last')[0]!
    if (process.env['UPDATE_DOCS'] === '1') {
      const fence = '<!-- what the script says -->\n```text\n'
      const from = guide.indexOf(fence) + fence.length
      const to = guide.indexOf('```', from)
      writeFileSync(join(REPOSITORY_ROOT, GUIDE), `${guide.slice(0, from)}${summary}\n${guide.slice(to)}`)
      return
    }
    // Any change of timing changes the seed, the time and the balance.
    const withoutNumbers = (text: string): string => text.trim().replaceAll(/\d[\d.]*/g, 'N')
    expect(withoutNumbers(said.text), `${GUIDE}: run the tests with UPDATE_DOCS=1`).toBe(
      withoutNumbers(summary),
    )
  })

  it('the bookkeeper: with the difference applied -> passes under all seeds', async () => {
    await runScript('mended', applied(bookkeeper.text, difference.text))
  })

  it('the bookkeeper: saves its position before the work instead -> fails as well, as the guide says', async () => {
    const later = '    if (handled % 10 === 0) ledger.position = offset + 1\n'
    const work = '    await worker.sleep(5)'
    expect(bookkeeper.text).toContain(later)
    const early = bookkeeper.text
      .replace(later, '')
      .replace(work, `    ledger.position = offset + 1\n${work}`)
    await expect(runScript('early', early)).rejects.toBeInstanceOf(SimulationError)
  })
})
