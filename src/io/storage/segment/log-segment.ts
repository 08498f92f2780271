// Read-only access to the segments of a log. Only LocalLog changes segments; all other code uses these interfaces. They assume no
// local file, so a segment in object storage could implement them with ranged reads.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import type { ReadableFile } from '../files/file-system.ts'
import type { OffsetIndex } from './offset-index.ts'
import type { TimeIndex } from './time-index.ts'

export interface SegmentView {
  readonly baseOffset: Offset
  readonly path: string
  /** Also reads the batches that are still in the write buffer. */
  readonly handle: ReadableFile
  /** The size of the whole batches, in the file or the write buffer, excluding a write in flight. */
  readonly sizeBytes: number
  /** -1 if the segment has no records; UNKNOWN_MAX_TIMESTAMP if a batch was corrupt when it was indexed. */
  readonly maxTimestampMs: number
  readonly offsetIndex: Pick<OffsetIndex, 'floor' | 'last'>
  readonly timeIndex: Pick<TimeIndex, 'lastBefore'>
  /** Discards an offset index that contradicts the batches. Reads then scan from the start of the segment. */
  dropOffsetIndex(): Promise<void>
}

export interface LogSegment {
  readonly baseOffset: Offset
  /** Exclusive: the log end offset while the segment is active, then the base offset of the next segment. */
  readonly endOffset: Offset
  /** Identifies the segment in errors and log events. */
  readonly path: string
  readonly isActive: boolean
  /** Synchronous access to the active segment, which is always open; null for a sealed one. */
  readonly activeView: SegmentView | null
  /**
   * No record of the segment has a later timestamp. It is known once the sealed segment has been open, and outlasts its closing. Until then,
   * and while the segment is active, it is UNKNOWN_MAX_TIMESTAMP.
   */
  readonly timestampBoundMs: number
  lowerTimestampBound(boundMs: number): void
  /**
   * Opens the segment if necessary and keeps it open until `work` settles.
   * @throws SegmentRemovedError if the segment was removed from the log and is already closed.
   */
  use<T>(work: (view: SegmentView) => Promise<T>): Promise<T>
}

/** The segments of one log in offset order, without gaps (Kafka: LogSegments). Never empty. */
export interface LogSegments {
  readonly context: { readonly cpu: ChecksumsAndCodecs; readonly log: Log }
  readonly all: readonly LogSegment[]
  readonly first: LogSegment
  readonly active: LogSegment
  /**
   * Increases when records are removed or moved to another file. A read that overlaps such a change may have seen inconsistent
   * files, so it must retry or discard its result.
   */
  readonly generation: number
  /** True while a truncation has lowered the log end offset but not yet truncated the files. */
  readonly isTruncating: boolean
  /** The last segment whose base offset is at or below `offset`. */
  floor(offset: Offset): LogSegment | undefined
  /** The position of that segment in `all`; -1 if there is none. */
  floorIndex(offset: Offset): number
  next(segment: LogSegment): LogSegment | undefined
}
