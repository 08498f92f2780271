// The config of a log (Kafka: LogConfig), and the callbacks through which it notifies its owner.
import type { Offset } from '../../../model/ids.ts'

export interface LogSettings {
  /** `segment.bytes`: the largest size of a segment. 1 to 2^31-1, default 1 GiB. */
  readonly segmentBytes: number
  /** `index.interval.bytes`: bytes of batches between two entries of an index. 0 or more, default 4,096. */
  readonly indexIntervalBytes: number
  /** `flush.messages`: the number of unflushed records that starts an fsync. 1 or more, default 1. */
  readonly flushMessages: number
  /**
   * Bytes of appends that may be queued for the disk; further ones fail with SERVER_BUSY. 1 or more, default 32 MiB. A single
   * larger append is accepted if the queue is empty.
   */
  readonly appendQueueBytes: number
  /** `flush.ms`: the longest time a written record waits for an fsync when `flushMessages` is above 1. null, the default: no limit. */
  readonly flushMs: number | null
  /** `segment.ms`: the active segment is rolled when its first record is this old. 1 or more, default 7 days. */
  readonly segmentMs: number
  /** `cleanup.policy` includes `delete`: retention by time and size applies. */
  readonly cleanupDeletes: boolean
  /** `cleanup.policy` includes `compact`. */
  readonly cleanupCompacts: boolean
  /** `retention.ms`; null: no limit. */
  readonly retentionMs: number | null
  /** `retention.bytes`; null, the default: no limit. */
  readonly retentionBytes: number | null
  /** `retention.wait.for.queues`. Default false. */
  readonly retentionWaitsForQueues: boolean
  /** `file.delete.delay.ms`: how long the files of a deleted segment stay on disk. 0 or more, default 60 s. */
  readonly fileDeleteDelayMs: number
  /** `min.cleanable.dirty.ratio`, 0 to 1, default 0.5. */
  readonly minCleanableDirtyRatio: number
  /** `min.compaction.lag.ms`, 0 or more, default 0. */
  readonly minCompactionLagMs: number
  /** `max.compaction.lag.ms`, 1 or more; null, the default: no limit. */
  readonly maxCompactionLagMs: number | null
  /** `delete.retention.ms`, 0 or more, default 1 day. */
  readonly deleteRetentionMs: number
}

const DAY_MS = 86_400_000

export const LOG_SETTINGS_DEFAULT: LogSettings = {
  segmentBytes: 1024 * 1024 * 1024,
  indexIntervalBytes: 4096,
  flushMessages: 1,
  appendQueueBytes: 32 * 1024 * 1024,
  flushMs: null,
  segmentMs: 7 * DAY_MS,
  cleanupDeletes: true,
  cleanupCompacts: false,
  retentionMs: 7 * DAY_MS,
  retentionBytes: null,
  retentionWaitsForQueues: false,
  fileDeleteDelayMs: 60_000,
  minCleanableDirtyRatio: 0.5,
  minCompactionLagMs: 0,
  maxCompactionLagMs: null,
  deleteRetentionMs: DAY_MS,
}

/** Called synchronously, after the log's own state reflects the change. The callbacks must not throw. */
export interface LogObserver {
  onWritten?(endOffset: Offset): void
  onFlushed?(flushedOffset: Offset): void
  /** The log start offset has advanced durably. */
  onLogStartAdvanced?(startOffset: Offset): void
  /** Also called when the transactions were rebuilt, as after a repair, which may advance the last stable offset. */
  onCorruptionChanged?(): void
}
