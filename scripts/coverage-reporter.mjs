// The reporter of `npm run coverage`. It adapts Vitest's V8 coverage to this checkout's TypeScript hooks, and prints a table of folders.
import { readFileSync } from 'node:fs'
import { relative, sep } from 'node:path'
import { transform } from './typescript-hooks.mjs'

/**
 * The part of Istanbul's coverage map that the table needs.
 * @typedef {object} CoverageMap
 * @property {() => string[]} files
 * @property {(path: string) => { toSummary(): { lines: { covered: number, total: number } } }} fileCoverageFor
 */

export default class CoverageReporter {
  /** @type {import('vitest/node').Vitest | null} */
  #vitest = null
  /** @type {CoverageMap | null} */
  #coverageMap = null

  /** @param {import('vitest/node').Vitest} vitest */
  onInit(vitest) {
    this.#vitest = vitest
  }

  /** V8 reports positions in the code that it ran. Vitest would apply them to the output of another compiler, and count wrong lines. */
  onTestRunStart() {
    // Vitest's types leave this property out, so check that it is still there.
    const provider = Reflect.get(this.#vitest ?? {}, 'coverageProvider')
    if (!provider || !('transformFile' in provider))
      throw new Error(
        'The coverage provider has no method transformFile to replace, so its figures would be wrong.',
      )
    provider.transformFile = async (/** @type {string} */ path) => transform(path, readFileSync(path, 'utf8'))
  }

  /** @param {CoverageMap} coverageMap */
  onCoverage(coverageMap) {
    this.#coverageMap = coverageMap
  }

  onTestRunEnd() {
    if (this.#coverageMap !== null) printFolders(this.#coverageMap)
  }
}

/**
 * A line counts if a statement begins on it, so comments and types do not count.
 * @param {CoverageMap} coverageMap
 */
function printFolders(coverageMap) {
  /** @type {Map<string, { covered: number, total: number }>} */
  const rows = new Map()
  for (const path of coverageMap.files()) {
    const { covered, total } = coverageMap.fileCoverageFor(path).toSummary().lines
    for (const folder of foldersOf(path)) {
      const row = rows.get(folder) ?? { covered: 0, total: 0 }
      rows.set(folder, { covered: row.covered + covered, total: row.total + total })
    }
  }
  console.log('\nLines that `npm test` runs. coverage/index.html shows each file.')
  for (const [folder, { covered, total }] of [...rows].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (total === 0) continue
    const percent = Math.floor((100 * covered) / total)
    console.log(`${folder.padEnd(30)}${String(percent).padStart(4)} %  ${covered} of ${total}`)
  }
}

/**
 * The rows that a file counts in: src/, its folder in src/, and its folder in src/broker/.
 * @param {string} path
 */
function foldersOf(path) {
  const names = relative(process.cwd(), path).split(sep).slice(0, -1)
  const depth = Math.min(names.length, names[1] === 'broker' ? 3 : 2)
  return Array.from({ length: depth }, (_, index) => `${names.slice(0, index + 1).join('/')}/`)
}
