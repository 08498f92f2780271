import { describe, expect, it } from 'vitest'
import {
  type GroupSurvey,
  type GroupTimeline,
  nextGroupTimeline,
} from '../../console/traffic/group-timeline.ts'

const NO_FIGURES = {
  lag: null,
  lagMs: null,
  backoff: null,
  added: null,
  finished: null,
  succeeded: 0,
  failed: 0,
}
const NONE: GroupSurvey = { history: null, absence: 'error' }

/** A history that began at `sinceS`, with a lag of 1 and one failure a second. */
function history(
  nowS: number,
  {
    sinceS = 0,
    resetS = sinceS,
    uncountedWrites = 0,
    stepS = 30,
  }: Partial<Record<'sinceS' | 'resetS' | 'uncountedWrites' | 'stepS', number>> = {},
): GroupSurvey {
  const step = { ...NO_FIGURES, durationMs: 1_000 * stepS, lag: 1, failed: stepS }
  const closed = Array.from({ length: Math.floor((nowS - sinceS) / stepS) }, () => step)
  const steps = [...closed, { ...NO_FIGURES, durationMs: 1_000 * ((nowS - sinceS) % stepS) }]
  const counters = { succeeded: 0, failed: nowS - sinceS, uncountedWrites }
  return { history: { clockMs: 1_000 * nowS, continuousSinceMs: 1_000 * resetS, ...counters, steps } }
}

/** The page's own samples have a lag of 2. */
function poll(polls: readonly (readonly [number, GroupSurvey])[]): GroupTimeline {
  let timeline: GroupTimeline | null = null
  for (const [nowS, survey] of polls)
    timeline = nextGroupTimeline(timeline, { sample: { atMs: 1_000 * nowS, lag: 2 }, survey, pollMs: 25_000 })
  return timeline!
}

const at = (nowS: number, options?: Parameters<typeof history>[1]) => [nowS, history(nowS, options)] as const

describe('the timeline of a group', () => {
  // Each point is `second:lag:failures per second`, with ? for unknown and nothing for a rate that has no interval.
  it.each([
    ['a fresh page', [at(70)], '30:1:1 60:1:1 70:2:'],
    ['a second poll', [at(70), at(75)], '30:1:1 60:1:1 70:2: 75:2:1'],
    ['samples older than a minute', [at(10), at(40), at(70), at(101)], '30:1:1 60:1:1 70:2:1 101:2:1'],
    ['a tab that was hidden', [at(10), at(100)], '30:1:1 60:1:1 90:1:1 100:2:'],
    [
      'a coordinator that sends no history',
      [
        [10, NONE],
        [15, NONE],
      ],
      '10:2: 15:2:?',
    ],
    [
      'no history, and polls that failed',
      [
        [10, NONE],
        [100, NONE],
      ],
      '10:2: gap 100:2:',
    ],
    ['a write with unknown attempts', [at(10), at(15, { uncountedWrites: 1 })], '10:2: 15:2:?'],
    [
      'a reset',
      [at(35), at(40, { resetS: 38 }), at(45, { resetS: 38 }), at(50, { resetS: 38 })],
      '30:1:1 40:2:? 45:2:? 50:2:1',
    ],
    ['a new coordinator', [at(10), at(30, { sinceS: 25 })], '10:2: gap 30:2:?'],
    [
      'its first step',
      [at(10), at(30, { sinceS: 25 }), at(100, { sinceS: 25 })],
      '10:2: gap 55:1:1 85:1:1 100:2:',
    ],
    ['a paused coordinator', [at(250, { stepS: 100 })], 'gap 100:1:1 gap 200:1:1 250:2:'],
    [
      'a clock that was set back',
      [
        [50, NONE],
        [20, NONE],
      ],
      '20:2:',
    ],
  ] as const)('%s -> the history, own samples and gaps', (_name, polls, expected) => {
    const texts = poll(polls).points.map(({ atMs, lag, failed }) =>
      lag === null ? 'gap' : `${atMs / 1_000}:${lag}:${failed === null ? '?' : (failed ?? '')}`,
    )
    expect(texts.join(' ')).toBe(expected)
  })

  it('a page that stays open -> one hour', () => {
    const { points, runs } = poll(Array.from({ length: 500 }, (_, i) => [30 * i, NONE] as const))
    expect([points.length, runs.flat().length]).toEqual([121, 121])
  })
})
