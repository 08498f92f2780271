// Decides when the active segment is full or old enough, and rolls it. No call may overlap with a write to the log.
// Small appends reach the segment later than the journal, so a roll first writes and fsyncs them. `agingTimeMs` is monotonic time plus the
// time that a test has skipped.
import type { Clock } from '../../../base/clock.ts'
import { agingTimeMs } from '../../../base/time-skips.ts'
import { segmentRollBytes, segmentRollMs } from '../../../core/log/retention.ts'
import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import type { DiskSpaceLimit } from '../files/disk-space-monitor.ts'
import { readRange } from '../files/file-io.ts'
import { parseBatchHeader } from '../segment/batch-scan.ts'
import type { LocalLog } from '../segment/local-log.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import type { Flusher } from './flusher.ts'
import type { JournalAppender } from './journal-appender.ts'
import type { LogDerivedStateManager } from './log-derived-state.ts'
import type { LogSettings } from './log-settings.ts'
import type { SegmentTimes } from './segment-times.ts'

interface SegmentRollerOptions {
  readonly localLog: LocalLog
  readonly flusher: Flusher
  readonly journalAppender: JournalAppender
  readonly derived: LogDerivedStateManager
  readonly segmentTimes: SegmentTimes
  readonly clock: Clock
  readonly diskSpace: Pick<DiskSpaceLimit, 'space'>
}

export class SegmentRoller {
  readonly #options: SegmentRollerOptions
  /**
   * The monotonic time of the first append to the active segment; null while unknown. `segment.ms` counts from here, so neither
   * wall clock jumps nor producer timestamps can cause a roll.
   */
  #firstAppendAtMs: number | null = null

  constructor(options: SegmentRollerOptions) {
    this.#options = options
  }

  onFirstAppend(): void {
    this.#firstAppendAtMs = agingTimeMs(this.#options.clock)
  }

  mustRollBefore(addedBytes: number, endOffset: Offset, settings: LogSettings): boolean {
    const { localLog, diskSpace } = this.#options
    const { sizeBytes, baseOffset } = localLog.activeSegmentView
    if (sizeBytes === 0) return false
    return (
      sizeBytes + addedBytes > segmentRollBytes(settings, diskSpace.space?.totalBytes) ||
      this.isOlderThan(segmentRollMs(settings)) ||
      localLog.isIndexFull ||
      endOffset - baseOffset > RELATIVE_OFFSET_MAX
    )
  }

  /** Whether the first record of the active segment is known to be this old. */
  isOlderThan(ms: number): boolean {
    return this.#firstAppendAtMs !== null && agingTimeMs(this.#options.clock) - this.#firstAppendAtMs >= ms
  }

  /** After a restart, estimates the age once from the first batch's timestamp. A timestamp in the future counts as age 0. */
  async loadActiveSegmentAge(): Promise<void> {
    const { localLog, clock } = this.#options
    const { handle, sizeBytes } = localLog.activeSegmentView
    if (this.#firstAppendAtMs !== null || sizeBytes < HEADER_BYTES) return
    const header = await readRange(handle, { position: 0, endPosition: HEADER_BYTES })
    const batch = parseBatchHeader({ bytes: header, at: 0, position: 0 })
    const timestampMs = typeof batch === 'string' ? -1 : batch.maxTimestampMs
    const ageMs = timestampMs < 0 ? 0 : Math.max(0, clock.wallMs() - timestampMs)
    this.#firstAppendAtMs = agingTimeMs(clock) - ageMs
  }

  async roll(baseOffset: Offset): Promise<void> {
    const { localLog, flusher, journalAppender, derived, segmentTimes } = this.#options
    await journalAppender.syncSegment()
    await flusher.pause()
    try {
      await localLog.roll(baseOffset)
      derived.onRoll()
    } finally {
      flusher.resume()
    }
    await segmentTimes.saveIfBehind()
  }
}
