// An advance of a test cluster's time must stop at each time at which a log becomes compactable.
import type { ClusterSurvey } from './cluster-survey.ts'

/** A segment's age counts from its first append, which is a little later than the record's timestamp. */
const APPEND_LATENCY_MAX_MS = 1_000

/** The next wall time at which a log becomes compactable. Tombstones expire only `delete.retention.ms` after that compaction. */
export function nextCompactionAtMs(survey: ClusterSurvey, afterMs: number): number {
  let nextMs = Number.POSITIVE_INFINITY
  for (const { role } of survey.ledPartitions()) {
    if (!role.log.compaction.isEnabled) continue
    const { segmentMs, minCompactionLagMs, maxCompactionLagMs } = role.log.settings
    const newestMs = role.log.retentionStats.knownNewestTimestampMs
    for (const ageMs of [segmentMs, minCompactionLagMs, maxCompactionLagMs]) {
      const atMs = newestMs + (ageMs ?? 0) + APPEND_LATENCY_MAX_MS
      if (ageMs && atMs > afterMs) nextMs = Math.min(nextMs, atMs)
    }
  }
  return nextMs
}
