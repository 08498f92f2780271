// Retention frees only whole segments, and never the newest by size. With segments of 1 GiB, a log could fill a small disk and
// stay there, far above its size limit (JOB-04).

/** So this rule adds about a thousand segments to a disk at most, however long a backlog grows. */
const SEGMENTS_PER_DISK = 1_024
/** A log with a large limit needs no smaller segments than this share of it. */
const SEGMENTS_PER_RETENTION = 16
/** Each roll costs several fsyncs. */
const ROLL_MIN_BYTES = 256 * 1024

interface SegmentSizeSettings {
  readonly segmentBytes: number
  readonly cleanupDeletes: boolean
  readonly retentionBytes: number | null
  readonly retentionWaitsForQueues: boolean
}

/** The size at which a segment rolls. A queue without a size limit counts too, because it may get one when the disk is full. */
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
