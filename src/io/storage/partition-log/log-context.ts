// What all parts of one log share: its config (Kafka: LogConfig), its segments and state files, and the callbacks to its owner.

import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { ReceiveBuffers } from '../../../base/receive-buffers.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import type { DiskSpaceLimit, StorageFailure } from '../files/disk-health.ts'
import type { Journal } from '../journal/journal.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { ReadBuffers } from '../segment/read-buffers.ts'
import type { TailCache } from '../segment/tail-cache.ts'
import type { CompactionState } from '../state/compaction-state.ts'
import type { LogProducers } from '../state/log-producers.ts'
import type { SegmentTimes } from '../state/segment-times.ts'
import type { ArrivalsFile, LeaderEpochsFile } from '../state/write-ahead-state.ts'

export interface LogContext extends TopicPartition {
  readonly clock: Clock
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  /** Of the whole data directory, like the disk space, the journal and the read buffers. */
  readonly failure: StorageFailure
  readonly diskSpace: DiskSpaceLimit
  /** The write-ahead file that the small appends of all logs share. Without one, all appends go straight to the segments. */
  readonly journal: Journal | null
  readonly readBuffers: ReadBuffers
  /** The buffers in which appended batches may have arrived. */
  readonly receiveBuffers: ReceiveBuffers
  readonly segments: LocalLog
  /** Keeps the latest batches in memory for readers. */
  readonly tailCache: TailCache
  readonly epochs: LeaderEpochsFile
  /** When the records reached the leader. Retention uses that where their timestamps are old or in the future. */
  readonly arrivals: ArrivalsFile
  readonly segmentTimes: SegmentTimes
  readonly producers: LogProducers
  readonly compactionState: CompactionState
  readonly logStart: LogStartCheckpoint
  /** Called before a truncation: durably lowers the stored recovery point to the offset. */
  readonly lowerRecoveryPoint: (offset: Offset) => Promise<void>
  readonly observer: LogObserver
  /** Changed by `PartitionLog.updateSettings`. */
  settings: LogSettings
  /** True once `PartitionLog.close` has been called. */
  isClosed: boolean
}

/** One log's entry in the `log-start-offsets` checkpoint of its data directory. */
export interface LogStartCheckpoint {
  /** 0 if there is no entry; the log then starts at its first segment. */
  readonly offset: Offset
  /** Durable when it resolves; unchanged when it rejects. */
  save(offset: Offset): Promise<void>
}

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

/**
 * A broker passes these events to the log's Partition (broker/partition/partition.ts). They are called synchronously, after the log's own
 * state reflects the change, and must not throw.
 */
export interface LogObserver {
  /** The records below the offset can be read. An append in the mode `replicate-first` can be read before its write has ended. */
  onLogEndAdvanced?(endOffset: Offset): void
  onFlushed?(flushedOffset: Offset): void
  /** The log start offset has advanced durably. */
  onLogStartAdvanced?(startOffset: Offset): void
  /** Also called when the transactions were rebuilt, as after a repair, which may advance the last stable offset. */
  onCorruptionChanged?(): void
}
