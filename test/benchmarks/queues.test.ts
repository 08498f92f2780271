import { describe, expect, it } from 'vitest'
import { Tally } from '../../benchmarks/queues/jobs.ts'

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
