import type { GroupPartition, PositionReset, TopicPartition } from '../../src/client/browser.ts'
import { plural } from '../ui/format.ts'

/** Formats an assignment, for example `orders 0–3, 7; payments 1`. */
export function assignmentText(assignment: readonly TopicPartition[]): string {
  const topics = new Map<string, [first: number, last: number][]>()
  for (const { topic, partition } of assignment.toSorted(
    (a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition,
  )) {
    const runs = topics.get(topic) ?? []
    const run = runs.at(-1)
    if (run?.[1] === partition - 1) run[1] = partition
    else runs.push([partition, partition])
    topics.set(topic, runs)
  }
  const runText = ([first, last]: [number, number]): string =>
    first === last ? `${first}` : `${first}–${last}`
  return [...topics].map(([topic, runs]) => `${topic} ${runs.map(runText).join(', ')}`).join('; ')
}

export interface ResetEffect extends PositionReset {
  /** The offset from which the lag is measured. */
  readonly lagStartOffset?: number | undefined
}

/**
 * Adds the lag's start offset to each reset, so that the skipped count includes partitions without a committed offset and
 * excludes deleted records.
 */
export function resetEffects(
  resets: readonly PositionReset[],
  partitions: readonly Pick<GroupPartition, 'topic' | 'partition' | 'position' | 'highWatermark' | 'lag'>[],
): readonly ResetEffect[] {
  // The key includes the committed offset, because the two responses may have been taken at different times.
  const starts = new Map<string, number>()
  for (const { topic, partition, position, highWatermark, lag } of partitions)
    if (highWatermark !== null && lag !== null)
      starts.set(`${topic}/${partition}@${position}`, highWatermark - lag)
  return resets.map((reset) => ({
    ...reset,
    lagStartOffset: starts.get(`${reset.topic}/${reset.partition}@${reset.before}`),
  }))
}

/** Describes the effect of an offset reset. It counts offsets, so it overstates the records of a compacted log. */
export function effectText(resets: readonly ResetEffect[]): string {
  let [repeated, skipped] = [0, 0]
  for (const { before, position, lag, lagStartOffset } of resets) {
    // Unlike the difference of offsets, the lag leaves out markers and aborted records.
    repeated += Math.max(0, Math.min(lag, (before ?? position) - position))
    skipped += Math.max(0, position - (lagStartOffset ?? before ?? position))
  }
  const effects = [
    repeated > 0 && `reads ${plural(repeated, 'record')} again`,
    skipped > 0 && `skips ${plural(skipped, 'record')}`,
  ]
  if (repeated + skipped > 0) return effects.filter(Boolean).join(' and ')
  if (resets.some(({ before }) => before === null)) return 'gets a first position'
  return resets.every(({ before, position }) => before === position)
    ? 'stays in place'
    : 'passes only deleted records'
}
