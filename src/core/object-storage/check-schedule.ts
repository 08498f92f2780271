// Schedules the background check of the object store. Each pass of the check searches for missing objects, and reads a part of the data
// objects in full. This file decides when a pass is due, and which objects it reads.
import type { StoreCheckState } from '../../model/object-storage/store-check.ts'

const HOUR_MS = 3_600_000
/** However short the interval is, a pass may read for this long. */
const READ_TIME_MIN_MS = 10 * 60_000

/**
 * @param uptimeMs the first pass of a cluster has no earlier one to count from
 * @returns 0 if a pass is due; Infinity without an interval
 */
export function msUntilCheck(
  { requestedAt, lastPass }: StoreCheckState,
  intervalMs: number,
  { wallMs, uptimeMs }: { readonly wallMs: number; readonly uptimeMs: number },
): number {
  // Both are metadata offsets: that at which an operator or new damage last called for a pass, and that at which the last pass began.
  if (requestedAt > (lastPass?.metadataOffset ?? 0)) return 0
  // A pass that could not check some objects is repeated within an hour, even if periodic checks are off (an interval of 0).
  if (lastPass?.problem)
    return msLeft(Math.min(intervalMs || HOUR_MS, HOUR_MS), wallMs - lastPass.finishedAtMs)
  if (intervalMs === 0) return Number.POSITIVE_INFINITY
  if (lastPass === null) return msLeft(Math.min(intervalMs, HOUR_MS), uptimeMs)
  return msLeft(intervalMs, wallMs - lastPass.finishedAtMs)
}

/**
 * The rest of a pause. `elapsedMs` is negative if the last pass seems to have ended in the future. If that is by a whole pause or more, a
 * clock was wrong, which must not suspend the checks.
 */
function msLeft(pauseMs: number, elapsedMs: number): number {
  return Math.abs(elapsedMs) >= pauseMs ? 0 : Math.ceil(pauseMs - elapsedMs)
}

/**
 * Over how many passes the reading of all records is spread, so that a large store does not delay the search for missing objects.
 * It is a power of two, and so rarely changes as the store grows.
 */
export function readingRounds(
  storedBytes: number,
  { intervalMs, bytesPerSecond }: { readonly intervalMs: number; readonly bytesPerSecond: number },
): number {
  const bytesPerPass = (Math.max(intervalMs / 4, READ_TIME_MIN_MS) / 1_000) * bytesPerSecond
  return 2 ** Math.max(0, Math.ceil(Math.log2(storedBytes / bytesPerPass)))
}

/** Whether the pass with this sequence number reads the object. The random digits at the end of its name assign it to one of the rounds. */
export function isReadInPass(name: string, sequence: number, rounds: number): boolean {
  return Number.parseInt(name.slice(-12, -4), 16) % rounds === sequence % rounds
}
