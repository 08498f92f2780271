import { describe, expect, it } from 'vitest'
import { Judge, type Verdict } from './judge.ts'
import { mutantOf } from './mutants.ts'

const LOST = 'CHK-4: lost'

/** `failures` holds the runs that fail, under the names that `runs` lists. */
async function judged(
  failures: Readonly<Record<string, string>>,
): Promise<Verdict & { readonly runs: string }> {
  const runs: string[] = []
  const run = (name: string): Promise<string | null> => {
    runs.push(name)
    return Promise.resolve(failures[name] ?? null)
  }
  const judge = new Judge(
    { failureOf: (id, seed) => run(id === null ? `control-${seed}` : `${seed}`) },
    { failedTests: async () => [await run('scenario')].filter((title) => title !== null) },
  )
  const scenario = { files: [], expected: /the scenario/ }
  const verdict = await judge.judge(mutantOf('M1'), { hints: [2], scenario, search: [1, 2, 3] })
  return { ...verdict, runs: runs.join(' ') }
}

describe('Judge', () => {
  it('the hint kills -> only its control runs besides', async () => {
    expect(await judged({ 2: LOST })).toEqual({
      kind: 'killed',
      seed: 2,
      noticedBy: 'CHK-4',
      runs: '2 control-2',
    })
  })

  it('a stale hint -> the scenario kills, without a search', async () => {
    expect(await judged({ scenario: 'the scenario' })).toMatchObject({
      kind: 'killed',
      seed: null,
      runs: '2 scenario',
    })
  })

  it('the scenario misses too -> searches the other seeds', async () => {
    expect(await judged({ 3: LOST })).toMatchObject({
      kind: 'killed',
      seed: 3,
      runs: '2 scenario 1 3 control-3',
    })
  })

  it('only failures that prove nothing -> survives at the bound, with the reasons', async () => {
    expect(await judged({ 2: LOST, 'control-2': LOST, scenario: 'another', 1: 'INV-3: other' })).toEqual({
      kind: 'survived',
      reason:
        'seed 2 fails without the mutant: CHK-4; other tests failed: another; seed 1 failed otherwise: INV-3; seeds ran clean',
      runs: '2 control-2 scenario 1 3',
    })
  })
})
