// A queue's rate limit and concurrency limit cover all its partitions, which have different leaders. So a leader needs a permit from the
// queue's coordinator for each delivery. Whenever a leader writes the state of a share partition to the coordinator, it adds a report of
// its permits, and the response has a grant of new ones (docs/adr/0087-the-coordinator-grants-permits.md).
//
// A worker's free slots are the further jobs that it could start. A leader asks for the permits that those slots need, and separately for
// spare permits for its other waiting records.
import type { QueueLimits, QueueRateLimit } from './queue-policy.ts'

const REPORT_TIMEOUT_MS = 30_000
const SLOW_REPORT_TIMEOUT_MS = 120_000
/** A write that takes longer than this is slow. A grant and its renewal take two writes, and both must fit into the report timeout. */
export const SLOW_WRITE_MS = REPORT_TIMEOUT_MS / 3
/**
 * By default, the burst is what the rate allows in this time, such as 25 jobs at 100 per second. Permits must be granted, used and reported
 * within this time, or the rate is not reached.
 */
const BURST_MS = 250

/** What a leader reports. Until it has the response, it holds at most `lockCount + unusedCount` locks. */
export interface PermitReport {
  readonly lockCount: number
  /** The permits that the leader keeps. */
  readonly unusedCount: number
  /**
   * The permits used since the last report that reached the coordinator, or more if that is uncertain. Permits that are neither used nor
   * kept are given back.
   */
  readonly usedCount: number
  /** The further permits that the leader wants, for waiting records that a worker has a free slot for. */
  readonly wantedCount: number
  /** The priority of the partition's latest fetch. If absent it is 0, the most urgent. */
  readonly priority?: number | undefined
  /** Whether the leader's last write was so slow that it needs the longer timeout. */
  readonly isSlow?: boolean | undefined
  /** Further permits, for slots that are likely to become free. They are granted only while the queue is far from its limits. */
  readonly spareCount?: number | undefined
}

export interface PermitGrant {
  readonly count: number
  /** When a leader that holds or wants permits reports again, unless it has another reason before. */
  readonly reportAfterMs: number
  /** When the rate limit is expected to allow the partition's next permit; 0 if it does not wait for that limit. */
  readonly rateWaitMs: number
  /** The permits that the leader may keep without a free slot. 0 or absent near a limit. */
  readonly sparesMax?: number | undefined
}

export function hasLimits({ concurrencyLimit, rateLimit }: QueueLimits): boolean {
  return concurrencyLimit !== undefined || rateLimit !== undefined
}

/** In any span of time, a queue delivers at most that span's share of the limit, and this many records more. */
export function burstOf({ max, perMs, burst }: QueueRateLimit): number {
  return burst ?? Math.min(max, Math.ceil((max * BURST_MS) / perMs))
}

/** A leader gives up its locks and permits this long after the start of its last confirmed report. */
export function reportTimeoutMs({ isSlow }: Pick<PermitReport, 'isSlow'>): number {
  return isSlow ? SLOW_REPORT_TIMEOUT_MS : REPORT_TIMEOUT_MS
}

/** When the coordinator frees the locks and permits of a silent leader. The margin allows for clocks that are off by up to a tenth. */
export function permitExpiryMs(report: Pick<PermitReport, 'isSlow'>): number {
  return (reportTimeoutMs(report) * 4) / 3
}
