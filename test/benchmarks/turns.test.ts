import { describe, expect, it } from 'vitest'
import { paceOf } from '../../benchmarks/peers/plan.ts'
import { takeTurns } from '../../benchmarks/turns.ts'
import { warmUp } from '../../benchmarks/warm-up.ts'

describe('warm-up and turns', () => {
  it.each([
    ['no JVM -> the least number of turns', [], 2],
    ['an unknown share -> the least number of turns', [Number.NaN, Number.NaN], 2],
    ['one calm turn between bursts -> until two in a row', [0.4, 0.01, 0.1, 0.09, 0.09], 5],
    ['a JVM that never settles -> until the limit', Array(99).fill(0.3), 10],
  ])('%s', async (_, shares, expected) => {
    let turns = 0
    await warmUp(
      async () => shares[turns++],
      { minTurns: 2, maxMs: 10_000 },
      () => 1_000 * turns,
    )
    expect(turns).toBe(expected)
  })

  it('two contenders -> the order reverses, only a headline takes long turns, and the warm-up does not count', async () => {
    let turns = 0
    const turn = async (turnMs: number) => ({ figure: turns++, seconds: turnMs / 1_000 })
    const stage = { pace: paceOf({ rounds: '2' }), print: () => {} }
    const series = await takeTurns(stage, { scenario: 's', unit: '/s' }, [
      { title: 'a', warmTurns: 1, isHeadline: true, turn },
      { title: 'b', warmTurns: 2, turn },
    ])
    expect(series).toMatchObject([
      { samples: [3, 6], seconds: 10 },
      { samples: [4, 5], seconds: 3 },
    ])
  })
})
