// Chooses the size and the age at which a log rolls to a new segment, which can be less than `segment.bytes` and `segment.ms`.
// Retention frees only whole segments, and retention by size never deletes the newest one. With segments of 1 GiB, a log could fill a small
// disk and stay there, far above its size limit (JOB-04). So a log that depends on retention to free space gets segments in proportion to
// its disk.

/**
 * A segment is not reduced below the disk's size divided by this number. So the smaller size adds at most about a thousand segments to a
 * disk, however long a backlog grows.
 */
const SEGMENTS_PER_DISK = 1_024
/** A segment is not reduced below `retention.bytes` divided by this number, because a log with a large limit needs no smaller ones. */
const SEGMENTS_PER_RETENTION = 16
/** A segment is not reduced below this size, because each roll costs several fsyncs. */
const ROLL_MIN_BYTES = 256 * 1024
/** The first record of a segment outlives `retention.ms` by the time that the segment spans, which is that retention divided by this. */
const SPANS_PER_RETENTION = 10
/** A tiny retention must not make a segment of each batch. */
const SPAN_MIN_MS = 60_000

interface SegmentSizeSettings {
  readonly segmentBytes: number
  readonly cleanupDeletes: boolean
  readonly retentionBytes: number | null
  readonly retentionWaitsForQueues: boolean
}

/**
 * Returns the size at which the active segment rolls. The size is reduced only for a log whose cleanup policy deletes, and which has a size
 * limit or waits for its queues. A queue's log counts even without a size limit, because it may be given one once the disk is full.
 * @param diskBytes the total size of the disk; undefined if it is unknown
 */
export function segmentRollBytes(settings: SegmentSizeSettings, diskBytes: number | undefined): number {
  const { segmentBytes, cleanupDeletes, retentionBytes, retentionWaitsForQueues } = settings
  if (!diskBytes || !cleanupDeletes || (retentionBytes === null && !retentionWaitsForQueues))
    return segmentBytes
  const retainedBytes = Math.min(retentionBytes ?? 0, diskBytes)
  return Math.min(
    segmentBytes,
    Math.max(ROLL_MIN_BYTES, diskBytes / SEGMENTS_PER_DISK, retainedBytes / SEGMENTS_PER_RETENTION),
  )
}

/** The longest time that a segment should span under this retention. */
export function segmentSpanMs(retentionMs: number): number {
  return Math.max(SPAN_MIN_MS, retentionMs / SPANS_PER_RETENTION)
}

/** Returns the age at which the active segment rolls. It is not reduced for a queue, whose backlog would have ever more segments. */
export function segmentRollMs(
  settings: SegmentSizeSettings & { readonly segmentMs: number; readonly retentionMs: number | null },
): number {
  const { segmentMs, cleanupDeletes, retentionMs, retentionWaitsForQueues } = settings
  if (!cleanupDeletes || retentionMs === null || retentionWaitsForQueues) return segmentMs
  return Math.min(segmentMs, segmentSpanMs(retentionMs))
}
