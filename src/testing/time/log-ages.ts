// Retention and compaction depend on the age of records, which matters to `advanceTime` of a test cluster in two ways. An advance must stop
// at each time at which a log becomes compactable. And it must be refused if retention would delete records too early, because their
// producer stamped them with the system clock, which is behind the cluster's after an earlier advance.
import { VltavaError } from '../../model/errors.ts'
import { type Offset, type PartitionKey, partitionKey } from '../../model/ids.ts'
import type { ClusterSurvey } from './cluster-survey.ts'
import type { ClusterTime } from './cluster-time.ts'

/** A segment's age counts from its first append, which is a little later than the record's timestamp. */
const APPEND_LATENCY_MAX_MS = 1_000

interface LogEnd {
  readonly offset: Offset
  /** If the log's newest timestamp seems to come from the system clock, how far that clock was behind the cluster's time; otherwise 0. */
  readonly behindMs: number
}

export class LogAges {
  readonly #time: ClusterTime
  readonly #logEnds = new Map<PartitionKey, LogEnd>()
  #lastAdvance: { readonly systemMs: number; readonly clusterMs: number } | null = null

  constructor(time: ClusterTime) {
    this.#time = time
  }

  /** The next wall time at which a log becomes compactable. Tombstones expire only `delete.retention.ms` after that compaction. */
  nextCompactionAtMs(survey: ClusterSurvey, afterMs: number): number {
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

  /** Throws if retention would delete records too early, because their producer did not see the earlier advances. */
  checkTimestamps(survey: ClusterSurvey, advanceMs: number): void {
    if (this.#lastAdvance === null) return
    const { systemMs, clusterMs } = this.#lastAdvance
    for (const { topic, role } of survey.ledPartitions()) {
      const { log } = role
      const key = partitionKey(role.topicId, role.partition)
      const newestMs = log.retentionStats.knownNewestTimestampMs
      if (this.#logEnds.get(key)?.offset !== log.logEndOffset) {
        const isSystemTime =
          newestMs >= systemMs && newestMs <= this.#time.clock.wallMs() && newestMs < clusterMs
        this.#logEnds.set(key, {
          offset: log.logEndOffset,
          behindMs: isSystemTime ? clusterMs - systemMs : 0,
        })
      }
      const { cleanupDeletes, retentionMs } = log.settings
      if (!cleanupDeletes || retentionMs === null) continue
      const overdueMs = this.#time.wallMs() + advanceMs - newestMs - retentionMs
      if (overdueMs > 0 && overdueMs <= this.#logEnds.get(key)!.behindMs)
        throw new VltavaError(
          'INVALID_TIMESTAMP',
          `advanceTime: retention would delete records of ${topic} too early, because their timestamps ignore an earlier advance. Kafka clients and other processes use the system clock. Take the timestamps from cluster.now(), or give the topic message.timestamp.type=LogAppendTime.`,
        )
    }
  }

  onAdvanced(survey: ClusterSurvey): void {
    this.#lastAdvance = { systemMs: this.#time.clock.wallMs(), clusterMs: this.#time.wallMs() }
    for (const { role } of survey.ledPartitions()) {
      const key = partitionKey(role.topicId, role.partition)
      const offset = role.log.logEndOffset
      if (this.#logEnds.get(key)?.offset !== offset) this.#logEnds.set(key, { offset, behindMs: 0 })
    }
  }
}
