// Chooses the size at which a log rolls to a new segment, which can be less than `segment.bytes`.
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
