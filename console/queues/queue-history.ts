// Turns successive descriptions of a queue into the points of its charts, and its history into a share of failures. No I/O.
import type { QueueCounts, QueueDescription, QueuePartition } from '../../src/client/browser.ts'
import type { GroupHistoryStep } from '../../src/formats/protocol/surveys.ts'
import { TRAFFIC_HISTORY_STEP_MS } from '../../src/model/limits.ts'
import { type GroupSurvey, type GroupTimeline, nextGroupTimeline } from '../traffic/group-timeline.ts'
import { count } from '../ui/format.ts'

/** Five minutes, to the nearest step. */
const FAILURES_SPAN_MS = 300_000 - TRAFFIC_HISTORY_STEP_MS / 2
const UNKNOWN_FAILURES = { share: '–', basis: 'not known' } as const

export interface QueueHistory {
  readonly description: QueueDescription
  readonly timeline: GroupTimeline
}

export function nextHistory(
  last: QueueHistory | null,
  description: QueueDescription,
  { atMs, ...poll }: { readonly atMs: number; readonly survey: GroupSurvey; readonly pollMs: number },
): QueueHistory {
  const lag = unfinishedJobs(description)
  const change = last && lag !== null ? changeBetween(last.description, description) : null
  const perSecond = (jobs: number): number => (1_000 * jobs) / (atMs - last!.timeline.points.at(-1)!.atMs)
  const sample = {
    atMs,
    lag,
    backoff: lag === null ? null : description.backoff,
    added: change && perSecond(change.added),
    finished: change && perSecond(change.finished),
  }
  return { description, timeline: nextGroupTimeline(last?.timeline ?? null, { sample, ...poll }) }
}

/** The share of the attempts that failed in the last five minutes, or since the last step whose attempts are unknown. */
export function failureFigure(
  steps: readonly Pick<GroupHistoryStep, 'durationMs' | 'succeeded' | 'failed'>[],
): Record<'share' | 'basis', string> {
  let [spanMs, attempts, failures] = [0, 0, 0]
  for (const { durationMs, succeeded, failed } of steps.toReversed()) {
    if (spanMs >= FAILURES_SPAN_MS) break
    if (succeeded === null || failed === null) {
      // "No attempts" would hide that there were some just before.
      if (attempts === 0) return UNKNOWN_FAILURES
      break
    }
    spanMs += durationMs
    attempts += succeeded + failed
    failures += failed
  }
  if (spanMs === 0) return UNKNOWN_FAILURES
  const span = spanMs < 120_000 ? `${Math.ceil(spanMs / 1_000)} s` : `${Math.round(spanMs / 60_000)} min`
  if (attempts === 0) return { share: '–', basis: `no attempts in the last ${span}` }
  return { share: percentText(failures / attempts), basis: `of ${count(attempts)} in the last ${span}` }
}

/** Only none and all read as 0 % and 100 %. */
function percentText(share: number): string {
  if (share > 0 && share < 0.001) return '< 0.1 %'
  if (share > 0.999 && share < 1) return '> 99.9 %'
  return `${Number((100 * share).toFixed(1))} %`
}

function unfinishedJobs({ waiting, active, backoff, deadLettering }: QueueCounts): number | null {
  return waiting === null ? null : waiting + active + backoff + deadLettering
}

function partitionsByName({ topics }: QueueDescription): ReadonlyMap<string, QueuePartition> {
  return new Map(
    topics.flatMap(({ topic, partitions }) =>
      partitions.map((one) => [`${topic}/${one.partition}`, one] as const),
    ),
  )
}

/** Returns null if a partition is new, has just got its start offset, was reset to an earlier one, or has unknown counts. */
function changeBetween(
  before: QueueDescription,
  after: QueueDescription,
): Record<'added' | 'finished', number> | null {
  const earlier = partitionsByName(before)
  const change = { added: 0, finished: 0 }
  for (const [name, now] of partitionsByName(after)) {
    const then = earlier.get(name)
    if (then === undefined || (then.finishedOffsets === null) !== (now.finishedOffsets === null)) return null
    const finished = (now.finishedOffsets ?? 0) - (then.finishedOffsets ?? 0)
    const [from, to] = [unfinishedJobs(then), unfinishedJobs(now)]
    if (from === null || to === null || finished < 0) return null
    change.finished += finished
    // Retention can shrink a backlog that nobody works on.
    change.added += Math.max(0, finished + to - from)
  }
  return change
}
