import { describe, expect, it } from 'vitest'
import { ciSeeds, FIXED_SEEDS_MAX, landingSeeds } from './ci-seeds.ts'
import { COVERAGE, Coverage } from './coverage.ts'
import { Lanes } from './lanes.ts'
import type { RunReport, RunRequest } from './messages.ts'
import { FIRST_SEEDS, LOAD_KINDS, loadKindOf } from './seed-ranges.ts'

/** Plain seeds reach it too, which must not count for the queues. */
const RARE = 'fault clock'

/** Runs CI's seeds. Each reaches all its marks, but of the queue seeds only `lucky` reaches the rare one. */
async function runCi(lucky: number | null): Promise<{ lastSeed: number; problems: readonly string[] }> {
  const coverage = new Coverage()
  let lastSeed = 0
  const run = ({ seed }: RunRequest): Promise<RunReport> => {
    const kind = loadKindOf(seed)
    const names = COVERAGE[kind].marks.filter((name) => name !== RARE || kind !== 'queues' || seed === lucky)
    return Promise.resolve({ seed, marks: Object.fromEntries(names.map((name) => [name, 1])) } as RunReport)
  }
  await new Lanes({
    ...ciSeeds(coverage),
    flavours: [{ execArgv: [] }, { execArgv: [] }],
    lanes: 1,
    isOver: () => false,
    newWorker: () => ({ run, stop: () => {} }),
    request: { invariants: true },
    onRun: ({ seed }) => {
      lastSeed = seed
    },
    onSeed: ([report]) => coverage.add(report!),
  }).run()
  return {
    lastSeed,
    problems: coverage.report('in CI').flatMap(({ isProblem, text }) => (isProblem ? text : [])),
  }
}

describe("CI's seeds", () => {
  it('SIM-4: each kind of load -> five seeds run twice', () => {
    const { seeds, isCompared } = ciSeeds(new Coverage())
    expect(seeds.filter(isCompared).map(loadKindOf)).toEqual(
      LOAD_KINDS.flatMap((kind) => Array(5).fill(kind)),
    )
  })

  it('a landing -> the same seeds for one commit, and five others of each kind for the next', () => {
    const { seeds } = landingSeeds('a'.repeat(40))
    expect(landingSeeds('a'.repeat(40)).seeds).toEqual(seeds)
    const others = landingSeeds(`${'a'.repeat(39)}b`).seeds.filter((seed) => !seeds.includes(seed))
    expect(others.map(loadKindOf)).toEqual(LOAD_KINDS.flatMap((kind) => Array(5).fill(kind)))
  })

  it.each(['a'.repeat(40), null])(
    'a landing of the commit %s -> the first five seeds of each kind, and five more',
    (commitHash) => {
      const { seeds } = landingSeeds(commitHash)
      expect(seeds.map(loadKindOf)).toEqual(LOAD_KINDS.flatMap((kind) => Array(10).fill(kind)))
      for (const kind of LOAD_KINDS) expect(seeds).toContain(FIRST_SEEDS[kind] + 4)
    },
  )

  it('SIM-25: a mark is missing -> its kind goes on until a seed reaches it', async () => {
    const lucky = FIRST_SEEDS.queues + 300
    expect(await runCi(lucky)).toEqual({ lastSeed: lucky, problems: [] })
  })

  it('SIM-25: no seed reaches a mark -> fails at the bound, and names it', async () => {
    expect(await runCi(null)).toEqual({
      lastSeed: FIRST_SEEDS.queues + FIXED_SEEDS_MAX - 1,
      problems: [expect.stringMatching(/^queues: never reached .*: fault clock$/)],
    })
  })
})

it('SIM-25: a sweep misses marks -> always named, and a failure only with enough seeds', () => {
  const coverage = new Coverage()
  const text = expect.stringContaining(RARE)
  for (let seeds = 1; seeds <= COVERAGE.queues.runs; seeds++) {
    coverage.add({ seed: FIRST_SEEDS.queues + seeds, marks: {} })
    expect(coverage.report('with enough seeds')).toEqual([
      { text, isProblem: seeds === COVERAGE.queues.runs },
    ])
  }
  expect(coverage.report('never')).toEqual([{ text, isProblem: false }])
})

it('SIM-25: CI misses a mark that only sweeps require -> named, without a failure or more seeds', () => {
  const coverage = new Coverage()
  const names = COVERAGE.tiering.marks.filter((name) => name !== 'log backup-cut-repeated')
  coverage.add({ seed: FIRST_SEEDS.tiering, marks: Object.fromEntries(names.map((name) => [name, 1])) })
  expect(coverage.missingForCi('tiering')).toEqual([])
  expect(coverage.report('in CI')).toContainEqual({
    text: expect.stringContaining('cut-repeated'),
    isProblem: false,
  })
})
