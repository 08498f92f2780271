// A queue with a rate limit or a concurrency limit needs a permit for each delivery. The coordinator grants permits in its responses
// to the state writes of the leaders (docs/adr/0087-the-coordinator-grants-permits.md).
import type { QueuePolicy, QueueRateLimit } from './queue-policy.ts'

const REPORT_TIMEOUT_MS = 30_000
const SLOW_REPORT_TIMEOUT_MS = 120_000
/** A grant and its renewal take two writes, and both must fit into the timeout. */
export const SLOW_WRITE_MS = REPORT_TIMEOUT_MS / 3
/** A permit must be granted, used and reported within this time, or the queue stays below its rate. */
const BURST_MS = 250

/** Until it has the response, the leader holds at most `lockCount + unusedCount` locks. */
export interface PermitReport {
  readonly lockCount: number
  /** The permits that the leader keeps. */
  readonly unusedCount: number
  /** At least the permits used since the last report that arrived. Those that are neither used nor kept are given back. */
  readonly usedCount: number
  /** For records that have a free slot. */
  readonly wantedCount: number
  /** From the partition's latest fetch. 0, the most urgent, if absent. */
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

export type QueueLimits = Pick<QueuePolicy, 'concurrencyLimit' | 'rateLimit'>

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

/** The coordinator then frees them. The margin is for clocks that run up to a tenth too fast or too slow. */
export function permitExpiryMs(report: Pick<PermitReport, 'isSlow'>): number {
  return (reportTimeoutMs(report) * 4) / 3
}
