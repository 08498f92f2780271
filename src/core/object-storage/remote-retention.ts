// Applies retention.ms and retention.bytes to a partition's objects in the store. It uses the same rule as for local segments, so that a
// record is kept equally long in either tier (OBJ-09).

import type { Offset } from '../../model/ids.ts'
import type { RemoteRange } from '../../model/object-storage/remote-log.ts'
import {
  type RetentionCause,
  type RetentionClockReading,
  retentionCause,
  type TimedRetentionLimits,
  wallTimeAt,
} from '../log/retention.ts'
import type { ManifestEntry } from './manifest.ts'

const UNKNOWN_TIME = 0

/** The `writtenAtMs` of a new object. A wrong clock must not make it look old. */
export function uploadTimeOf(time: RetentionClockReading): number {
  return wallTimeAt(time, time.monotonicMs) ?? UNKNOWN_TIME
}

/** The objects below `endOffset` existed at the monotonic time `sinceMs`. */
export interface KnownObjects {
  readonly endOffset: Offset
  readonly sinceMs: number
}

/**
 * Keeps `known` until all of its objects are deleted, and then starts anew with the current range. The time gives an age to objects whose
 * timestamps cannot be trusted, and that age is never too high.
 */
export function updateKnownObjects(
  known: KnownObjects | null,
  range: RemoteRange,
  nowMs: number,
): KnownObjects {
  return known !== null && known.endOffset > range.startOffset
    ? known
    : { endOffset: range.endOffset, sinceMs: nowMs }
}

/**
 * Why retention deletes the oldest object; null if it stays.
 * @param log `leftBytes` is the size of the log after the object, with each offset counted once (OBJ-07).
 */
export function objectRetentionCause(
  object: ManifestEntry,
  log: { readonly leftBytes: number; readonly known: KnownObjects },
  limits: TimedRetentionLimits,
): RetentionCause | null {
  const { isTrusted, wallMs, monotonicMs } = limits.time
  // If the timestamps of its records cannot be trusted, the object's age counts from `knownSinceMs`. That is the earlier of two times: when
  // this process first knew of the object, and its upload time, which counts only while the wall clock is trusted.
  const seenAtMs = object.endOffset <= log.known.endOffset ? log.known.sinceMs : monotonicMs
  const storedForMs = isTrusted && object.writtenAtMs > UNKNOWN_TIME ? wallMs - object.writtenAtMs : 0
  const knownSinceMs = Math.min(seenAtMs, monotonicMs - storedForMs)
  return retentionCause({ ...object, knownSinceMs }, log.leftBytes, limits)
}
