// Combines a coordinator's history of a group or a queue and the page's own samples into the points of a chart. No I/O.
import type { GroupHistory, GroupHistoryResponse } from '../../src/formats/protocol/surveys.ts'
import { TRAFFIC_HISTORY_STEP_MS } from '../../src/model/limits.ts'
import { LIVE_MS, SPAN_MS } from './timeline.ts'

/** A poll may take this much longer than its interval. After a longer time, the page was hidden or got no response. */
const POLL_DELAY_MAX_MS = 10_000
/** The rates of a shorter step, as at the start of a history, would be mostly noise. */
const RATE_STEP_MIN_MS = 1_000

export interface GroupSurvey {
  readonly history: GroupHistory | null
  readonly absence?: GroupHistoryResponse['absence'] | 'error'
}

/** null is unknown, and leaves a gap. The rates are per second since the previous point, and absent if there is none. */
export interface GroupPoint {
  readonly atMs: number
  /** For a queue, its unfinished jobs. */
  readonly lag: number | null
  readonly lagMs?: number | null
  readonly backoff?: number | null
  readonly added?: number | null
  readonly finished?: number | null
  readonly failed?: number | null
}

export interface GroupTimeline extends GroupSurvey {
  /** The page's own samples, in runs without an interruption. */
  readonly runs: readonly (readonly GroupPoint[])[]
  /** From the latest response that had a history. */
  readonly continuousSinceMs: number | undefined
  /** Whether the latest poll found a reset or a new history. */
  readonly hasRestarted: boolean
  /** Times are those of the page's clock. */
  readonly points: readonly GroupPoint[]
}

const NO_RATES = { added: null, finished: null, failed: null }

/**
 * @param survey requested after the description that `sample` is from
 * @param pollMs the interval between the page's samples
 */
export function nextGroupTimeline(
  last: GroupTimeline | null,
  { sample, survey, pollMs }: { sample: GroupPoint; survey: GroupSurvey; pollMs: number },
): GroupTimeline {
  const { atMs } = sample
  const { history } = survey
  const previous = last?.runs.at(-1)?.at(-1)
  // The clock may have been set back, and a chart needs ascending times.
  const runs = (last !== null && previous!.atMs < atMs ? last.runs : [])
    .map((run) => run.filter((one) => one.atMs >= atMs - SPAN_MS))
    .filter((run) => run.length > 0)
  const continuousSinceMs = history?.continuousSinceMs ?? last?.continuousSinceMs
  const hasRestarted = continuousSinceMs !== (last?.continuousSinceMs ?? continuousSinceMs)
  if (hasRestarted) runs.push([{ ...sample, ...NO_RATES }])
  else if (runs.length === 0 || atMs - previous!.atMs > pollMs + POLL_DELAY_MAX_MS) {
    const { added: _added, finished: _finished, ...levels } = sample
    runs.push([levels])
  } else {
    const failed = sample.lag === null ? null : failuresPerSecond(last!.history, history)
    // A reset may have come between the previous description and its survey.
    runs.at(-1)!.push({ ...sample, failed, ...(last!.hasRestarted && NO_RATES) })
  }
  return { ...survey, runs, continuousSinceMs, hasRestarted, points: combine(runs, history, atMs) }
}

function failuresPerSecond(before: GroupHistory | null, after: GroupHistory | null): number | null {
  if (
    !before ||
    !after ||
    after.uncountedWrites !== before.uncountedWrites ||
    after.clockMs <= before.clockMs
  )
    return null
  return (1_000 * (after.failed - before.failed)) / (after.clockMs - before.clockMs)
}

/** The history draws the time that it covers, except for the last minute. Own samples draw the time before it. */
function combine(runs: GroupTimeline['runs'], history: GroupHistory | null, nowMs: number): GroupPoint[] {
  const past = history === null ? [] : historyPoints(history, nowMs)
  if (past.length === 0) return withGaps(runs)
  const startMs = past[0]!.atMs - history!.steps[0]!.durationMs
  const before = runs.map((run) => run.filter(({ atMs }) => atMs < startMs - POLL_DELAY_MAX_MS))
  const live = runs.at(-1)!.filter(({ atMs }) => atMs >= Math.max(nowMs - LIVE_MS, startMs))
  const covered = past.filter(({ atMs }) => atMs >= nowMs - SPAN_MS && atMs < live[0]!.atMs)
  return withGaps([...before, [...covered, ...live]])
}

/** One point for each finished step. It counts back from now, so the coordinator's wall clock does not matter. */
function historyPoints({ steps }: GroupHistory, nowMs: number): GroupPoint[] {
  let atMs = steps.reduce((startMs, { durationMs }) => startMs - durationMs, nowMs)
  return steps.slice(0, -1).flatMap(({ durationMs, lag, lagMs, backoff, added, finished, failed }) => {
    atMs += durationMs
    const perSecond = (count: number | null): number | null =>
      count === null || lag === null || durationMs < RATE_STEP_MIN_MS ? null : (1_000 * count) / durationMs
    const rates = { added: perSecond(added), finished: perSecond(finished), failed: perSecond(failed) }
    const point = { atMs, lag, lagMs, backoff, ...rates }
    // The coordinator has missed samples, as while its process was paused.
    return durationMs > 2 * TRAFFIC_HISTORY_STEP_MS ? [gapAt(atMs - 1), point] : [point]
  })
}

function withGaps(runs: GroupTimeline['runs']): GroupPoint[] {
  return runs
    .filter((run) => run.length > 0)
    .flatMap((run, i) => (i === 0 ? run : [gapAt(run[0]!.atMs - 0.5), ...run]))
}

function gapAt(atMs: number): GroupPoint {
  return { atMs, lag: null, lagMs: null, backoff: null, ...NO_RATES }
}
