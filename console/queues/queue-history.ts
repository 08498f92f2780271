// Turns successive descriptions of a queue into the points of its charts. No I/O.
import type { QueueCounts, QueueDescription, QueuePartition } from '../../src/client/browser.ts'

/** An hour at the shortest poll interval. Brokers keep no history of a queue, so the charts start when the page opens. */
export const SAMPLES_MAX = 720

/** null is unknown, and leaves a gap. */
export interface QueueSample {
  readonly atMs: number
  readonly unfinished: number | null
  readonly backoff: number | null
  /** Per second, since the previous sample. */
  readonly added: number | null
  readonly finished: number | null
}

export interface QueueHistory {
  readonly description: QueueDescription
  readonly samples: readonly QueueSample[]
}

export function nextHistory(
  last: QueueHistory | null,
  description: QueueDescription,
  atMs: number,
): QueueHistory {
  // The clock may have been set back, and a chart needs ascending times.
  const earlier = last !== null && last.samples.at(-1)!.atMs < atMs ? last.samples : []
  const previous = earlier.at(-1)
  const unfinished = unfinishedJobs(description)
  const change = previous && unfinished !== null ? changeBetween(last!.description, description) : null
  const perSecond = (jobs: number): number => (1_000 * jobs) / (atMs - previous!.atMs)
  const sample = {
    atMs,
    unfinished,
    backoff: unfinished === null ? null : description.backoff,
    added: change && perSecond(change.added),
    finished: change && perSecond(change.finished),
  }
  return { description, samples: [...earlier, sample].slice(-SAMPLES_MAX) }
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
