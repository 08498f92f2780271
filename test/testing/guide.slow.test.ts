// Runs the samples of docs/guides/testing.md and docs/guides/simulation.md. guide-output.slow.test.ts checks the failure that
// the second page shows.
import { afterAll, describe, expect, it } from 'vitest'
import { SimulationError } from '../../src/testing/scenario/simulation-error.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { bookkeeper, difference, runScript, vitestFiles } from './guide-scripts.ts'

const directory = makeDirectory('guide')
afterAll(() => removeDirectory(directory))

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
    await runScript(directory, `line-${line}`, text)
  }
})

describe('the guide for tests', () => {
  it('the bookkeeper: passes without faults', async () => {
    await runScript(directory, 'quiet', bookkeeper.text.replace('seeds: 20,', 'seeds: 1, faults: [],'))
  })

  it('the bookkeeper: with the difference applied -> passes under all seeds', async () => {
    await runScript(directory, 'mended', applied(bookkeeper.text, difference.text))
  })

  it('the bookkeeper: saves its position before the work instead -> fails as well, as the guide says', async () => {
    const later = '    if (handled % 10 === 0) ledger.position = offset + 1\n'
    const work = '    await worker.sleep(5)'
    expect(bookkeeper.text).toContain(later)
    // Slower work keeps the bookkeeper busy, so that the test needs no lucky moment for a kill.
    const early = bookkeeper.text
      .replace(later, '')
      .replace(work, '    ledger.position = offset + 1\n    await worker.sleep(100)')
    await expect(runScript(directory, 'early', early)).rejects.toBeInstanceOf(SimulationError)
  })
})
