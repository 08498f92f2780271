import { describe, expect, it } from 'vitest'
import { type LoadSpec, type ScheduledSends, scheduleSends } from '../../../src/cli/bench/load.ts'

const ENDLESS: LoadSpec = { records: Infinity, durationMs: Infinity, sizeBytes: 100, rate: null }

/** @param costsMs the time that the sender needs for each step */
async function stepsOf(
  load: Partial<LoadSpec>,
  costsMs: readonly number[] = [],
): Promise<readonly ScheduledSends[]> {
  let nowMs = 0
  const pause = async (ms: number): Promise<void> => {
    nowMs += ms
  }
  const steps: ScheduledSends[] = []
  for await (const due of scheduleSends({ ...ENDLESS, ...load }, { nowMs: () => nowMs, pause })) {
    expect(due.firstDueMs + (due.count - 1) * due.recordIntervalMs).toBeLessThanOrEqual(nowMs)
    nowMs += costsMs[steps.length] ?? 0
    steps.push(due)
  }
  return steps
}

describe('the load of a benchmark', () => {
  it('a rate, and a sender that stalls -> the late records keep the times at which they were due', async () => {
    expect(await stepsOf({ rate: 100, records: 7 }, [55])).toEqual([
      { count: 1, firstDueMs: 0, recordIntervalMs: 10 },
      { count: 5, firstDueMs: 10, recordIntervalMs: 10 },
      { count: 1, firstDueMs: 60, recordIntervalMs: 10 },
    ])
  })

  it('a rate and a duration -> their product in records', async () => {
    expect(await stepsOf({ rate: 50, durationMs: 2_000 })).toHaveLength(100)
  })

  it('no rate -> bounded steps, each due when it is taken', async () => {
    expect(await stepsOf({ records: 1_200 }, [7])).toEqual([
      { count: 1_000, firstDueMs: 0, recordIntervalMs: 0 },
      { count: 200, firstDueMs: 7, recordIntervalMs: 0 },
    ])
  })

  it('large records and a duration -> one in each step, until the time is up', async () => {
    const steps = await stepsOf({ sizeBytes: 1e6, durationMs: 100 }, [60, 60])
    expect(steps.map(({ count }) => count)).toEqual([1, 1])
  })
})
