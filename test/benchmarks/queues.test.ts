import { describe, expect, it } from 'vitest'
import { Tally } from '../../benchmarks/queues/jobs.ts'
import { comparedRows, type Series, type Stage, soleRow, takeTurns } from '../../benchmarks/queues/stage.ts'

function tallyOf(ids: readonly number[]): Tally {
  const tally = new Tally()
  for (const id of ids) tally.add(id)
  return tally
}

describe('the tally of jobs', () => {
  it('each job once, in any order -> reached and verified', async () => {
    const tally = new Tally()
    const reached = tally.reach(100_000)
    for (let id = 99_999; id >= 0; id--) tally.add(id)
    await reached
    expect(() => tally.verify(100_000)).not.toThrow()
  })

  it.each([
    ['a missing job', [0, 2], '1 were not processed'],
    ['a repeated job', [0, 1, 1, 2], '1 deliveries were repeated'],
    ['a job that was not sent', [0, 1, 2, 7], '1 were of other jobs'],
  ])('%s -> fails the run', (_, ids, message) => {
    expect(() => tallyOf(ids).verify(3)).toThrow(message)
  })
})

describe('the figures of queues', () => {
  it('contenders with different warm-ups -> they alternate, and warm turns do not count', async () => {
    let turns = 0
    const turn = async () => ({ figure: turns++ })
    const stage = { pace: { rounds: 2, small: false }, print: () => {} } as unknown as Stage
    const series = await takeTurns(stage, { scenario: 's', unit: '/s' }, [
      { title: 'a', warmTurns: 1, turn },
      { title: 'b', warmTurns: 2, turn },
    ])
    expect(series.map(({ samples }) => samples)).toEqual([
      [3, 5],
      [4, 6],
    ])
  })

  it.each([
    ['/s', ['3.00', '2.0', 'met']],
    [' ms', ['0.33', '2.0', 'missed']],
  ] as const)('three times the figure in%s -> a ratio above 1 only if that is better', (unit, cells) => {
    const series = (samples: readonly number[]): Series => ({ title: 't', unit, samples })
    expect(comparedRows('m', series([1, 30, 900]), [series([10])], [2])[0]!.slice(-3)).toEqual(cells)
  })

  it('one sample beyond an upper bound -> missed, whatever the median', () => {
    expect(soleRow('m', { unit: ' ms', samples: [1, 2, 300] }, { below: 250 }).at(-1)).toBe('missed')
  })
})
