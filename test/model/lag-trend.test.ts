import { describe, expect, it } from 'vitest'
import {
  type LagSample,
  lagGrowthPerSecond,
  unsubscribedTopicMatcher,
  withSample,
} from '../../src/model/group-lag.ts'

/** Records by the second. */
type Curve = (second: number) => number

/** The growth at second 60, for each phase between the samples and the commits. */
function growths(produced: Curve, processed: Curve, commitEverySeconds: number): readonly number[] {
  return Array.from({ length: 20 }, (_, i) => {
    const phase = (i / 20) * commitEverySeconds
    let history: readonly LagSample[] = []
    for (let second = 0; second <= 60; second += 5) {
      const committedAt = Math.floor((second - phase) / commitEverySeconds) * commitEverySeconds + phase
      history = withSample(history, {
        atMs: second * 1_000,
        highWatermark: Math.floor(produced(second)),
        committedOffset: Math.floor(processed(committedAt)),
        committedAtMs: committedAt * 1_000,
      })
    }
    return lagGrowthPerSecond(history)!
  })
}

const steady =
  (perSecond: number, start = 0): Curve =>
  (second) =>
    start + perSecond * second

describe('the trend of a lag', () => {
  describe.each([0.5, 5, 20])('a commit every %d s', (commitEverySeconds) => {
    it.each<[string, Curve, Curve, number]>([
      ['five times too slow', steady(25), steady(5), 1],
      ['slightly too slow', steady(105, 5_000), steady(100), 1],
      ['too slow for a batch every 10 s', (second) => 1_000 * Math.ceil(second / 10), steady(50), 1],
      ['slightly faster', steady(95, 5_000), steady(100), -1],
      ['as fast', steady(100, 5_000), steady(100), 0],
      ['after a burst 15 s ago', (second) => 10 * second + (second < 45 ? 900 : 90_000), steady(20), -1],
      ['after the producer stopped', (second) => 25 * Math.min(second, 50), steady(5), -1],
    ])('%s -> its sign, whenever the samples are taken', (_what, produced, processed, sign) => {
      expect(new Set(growths(produced, processed, commitEverySeconds).map(Math.sign))).toEqual(
        new Set([sign]),
      )
    })
  })

  const sample = (second: number, highWatermark: number, committedOffset: number): LagSample => ({
    ...{ atMs: second * 1_000, highWatermark, committedOffset },
    committedAtMs: Math.min(second, 15) * 1_000,
  })

  it('a group that kept up and has not committed for 15 s -> growth', () => {
    const history = [0, 5, 10, 15, 20, 25, 30].map((at) => sample(at, 100 * at + 1, 100 * Math.min(at, 15)))
    expect(lagGrowthPerSecond(history)).toBeGreaterThan(0)
  })

  it.each([
    ['the group has caught up', sample(10, 300, 300)],
    ['the group moved back', sample(10, 300, 0)],
    ['the log was truncated', sample(10, 150, 30)],
    ['the clock went back', sample(1, 300, 30)],
    ['samples were missed', sample(60, 300, 30)],
  ])('%s -> no trend', (_what, next) => {
    expect(lagGrowthPerSecond(withSample([sample(0, 100, 10), sample(5, 200, 20)], next))).toBeNull()
  })

  it('samples without end -> a history of 30 s', () => {
    const samples = Array.from({ length: 100 }, (_, i) => sample(5 * i, i + 1, 0))
    expect(samples.reduce(withSample, [])).toEqual(samples.slice(-7))
  })
})

describe('a topic with committed offsets of a group', () => {
  it.each([
    ['no members', 'consumer', [], false],
    ['a member subscribes to another', 'classic', [{ topics: ['u'], assignment: [] }], true],
    ['a member still owns a partition', 'consumer', [{ topics: ['u'], assignment: [{ topic: 't' }] }], false],
    ['a subscription cannot be read', 'classic', [{ topics: [], assignment: [] }], false],
  ] as const)('%s -> whether it is a former topic', (_what, kind, members, isFormer) => {
    expect(unsubscribedTopicMatcher({ kind, members })('t')).toBe(isFormer)
  })
})
