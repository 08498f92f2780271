// Holds the table of hazards in docs/internals/hazards.md to the names of the tests.
import { describe, expect, it } from 'vitest'
import { readRealTree } from '../tidy/real-tree.ts'
import { expectGenerated, readDocument } from './documents.ts'
import { HAZARDS } from './hazards.ts'
import { code, table } from './markdown.ts'
import { filesByHazard, hazardsIn } from './test-names.ts'

const PAGE = 'docs/internals/hazards.md'

/** Hazards of a product have two digits, the checks and the items of the simulation as many as they need. */
const PADDED = ['REP', 'TXN', 'TX', 'RAFT', 'STO', 'SEC', 'Q', 'JOB', 'KEY', 'OBJ', 'SBY']

const numbers = (
  prefix: string,
  ranges: readonly (readonly [from: number, to: number])[],
): readonly string[] =>
  ranges.flatMap(([from, to]) =>
    Array.from(
      { length: to - from + 1 },
      (_, i) => `${prefix}-${String(from + i).padStart(PADDED.includes(prefix) ? 2 : 1, '0')}`,
    ),
  )

/** The hazards that must always have a test. */
const REQUIRED: readonly string[] = [
  ...numbers('REP', [
    [1, 1],
    [5, 5],
    [7, 8],
    [15, 20],
    [23, 27],
    [33, 33],
    [41, 41],
  ]),
  ...numbers('TXN', [[1, 5]]),
  ...numbers('RAFT', [[1, 10]]),
  ...numbers('STO', [
    [1, 4],
    [12, 15],
    [20, 23],
    [31, 31],
  ]),
  ...numbers('SEC', [
    [10, 13],
    [30, 33],
  ]),
  ...numbers('CHK', [[0, 19]]),
  ...numbers('INV', [
    [1, 1],
    [3, 7],
    [10, 11],
    [13, 17],
    [19, 19],
    [22, 23],
    [25, 25],
  ]),
  ...numbers('SIM', [
    [2, 4],
    [6, 9],
    [14, 14],
    [23, 23],
    [27, 27],
  ]),
]

const tree = readRealTree(['src', 'test'])
const files = filesByHazard(tree)
const isHazard = (name: string): boolean => /^(?:REP|TXN?|RAFT|STO|SEC|Q|JOB|KEY|OBJ|SBY)-/.test(name)

/** The hazards to which the page gives a reason why they have no test. */
function explainedHazards(): ReadonlySet<string> {
  const [reasons] = readDocument(PAGE).split('\n## ')
  return new Set([...reasons!.matchAll(/^\| ([A-Z]+-\d+) \|/gm)].map(([, hazard]) => hazard!))
}

describe('hazards', () => {
  it.each([
    ['REP-01: a restart -> no truncation', ['REP-01']],
    ['REP-14, REP-33: a matrix', ['REP-14', 'REP-33']],
    ['INV-1, 3, 16: any faults -> hold', ['INV-1', 'INV-3', 'INV-16']],
    ['REP-07 A: equal logs', ['REP-07']],
    ['a name with REP-01 behind', []],
    ['UTF-8 text', []],
  ])('the numbers of %j: %j', (name, expected) => {
    expect(hazardsIn(name).filter((hazard) => !hazard.startsWith('UTF'))).toEqual(expected)
  })

  it('hazards that must be covered: each has a test', () => {
    expect(REQUIRED.filter((hazard) => !files.has(hazard))).toEqual([])
  })

  it.each([
    ['STO', 44],
    ['REP', 46],
    ['RAFT', 40],
    ['SEC', 60],
    ['TX', 28],
    ['Q', 29],
    ['OBJ', 27],
    ['SBY', 15],
  ] as const)('hazards of %s: each has a test or a reason why not', (area, last) => {
    const explained = explainedHazards()
    const unexplained = numbers(area, [[1, last]]).filter(
      (hazard) => !files.has(hazard) && !explained.has(hazard),
    )
    expect(unexplained).toEqual([])
  })

  it('hazards that SECURITY.md names for its threats: each has a test', () => {
    const named = readDocument('SECURITY.md').match(/SEC-\d+/g)!
    expect(named.filter((hazard) => !files.has(hazard))).toEqual([])
  })

  it('hazards with a reason why they have no test: have none', () => {
    expect([...explainedHazards()].filter((hazard) => files.has(hazard))).toEqual([])
  })

  it('hazards that tests name: each has a line that says what it is', () => {
    expect([...files.keys()].filter((hazard) => isHazard(hazard) && !HAZARDS.has(hazard))).toEqual([])
  })

  it('the table in docs/internals/hazards.md: as the tests are named', () => {
    const rows = [...HAZARDS].flatMap(([hazard, sentence]) => {
      const paths = files.get(hazard)
      return paths === undefined ? [] : [[hazard, sentence, paths.map(code).join(', ')]]
    })
    const body = table(['Number', 'What could happen', 'Tests'], rows)
    expectGenerated({ path: PAGE, name: 'hazards', body })
  })

  // After the table, which `npm run generate` rewrites in the same run.
  it('numbers that src cites: each has a row on the page', () => {
    const numbersIn = (text: string) =>
      text.match(/\b(?:CHK|INV|JEP|JOB|KEY|OBJ|Q|RAFT|REP|SBY|SEC|SIM|STO|TXN?)-\d+/g) ?? []
    const firstCells = readDocument(PAGE).match(/^\|[^|]+/gm)!
    const explained = new Set(firstCells.flatMap(numbersIn))
    const cited = tree.files.flatMap(({ path, text }) => (path.startsWith('src/') ? numbersIn(text) : []))
    expect(cited.length).toBeGreaterThan(0)
    expect(cited.filter((number) => !explained.has(number))).toEqual([])
  })
})
