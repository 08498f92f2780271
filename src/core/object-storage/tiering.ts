// When a tiered partition's records go into the object store, how fast they do, and when retention deletes them there.
import type { Offset } from '../../model/ids.ts'
import { BACKLOG_SAMPLES_MAX } from '../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../model/object-storage/remote-log.ts'
import {
  type RetentionCause,
  type RetentionClockReading,
  retentionCause,
  type TimedRetentionLimits,
  wallTimeAt,
} from '../log/retention.ts'
import type { ManifestEntry } from './manifest.ts'

/** No record between the previous sample and `endOffset` was seen before `seenAtMs`. */
interface Sample {
  endOffset: Offset
  readonly seenAtMs: number
}

export interface UploadPolicy {
  readonly objectBytes: number
  readonly intervalMs: number
}

interface BacklogExtent {
  readonly startOffset: Offset
  readonly endOffset: Offset
  readonly sizeBytes: number
}

/**
 * The records of a partition that are below the last stable offset and not in the object store yet: how long they have waited, and when to
 * upload them. Ages come from the monotonic clock, because record timestamps say nothing about when a record arrived.
 */
export class UploadBacklog {
  #samples: Sample[] = []
  #sizeBytes = 0
  #isInherited = false
  readonly #epochStartOffset: Offset

  /**
   * @param epochStartOffset where the current leadership began. Records below it are due at once, or frequent elections could postpone
   * their upload for ever.
   */
  constructor(epochStartOffset: Offset) {
    this.#epochStartOffset = epochStartOffset
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  update({ startOffset, endOffset, sizeBytes }: BacklogExtent, nowMs: number): void {
    const isEmpty = startOffset >= endOffset
    this.#sizeBytes = isEmpty ? 0 : sizeBytes
    this.#isInherited = startOffset < this.#epochStartOffset
    this.#samples = isEmpty ? [] : this.#samples.filter((sample) => sample.endOffset > startOffset)
    if (endOffset <= (this.#samples.at(-1)?.endOffset ?? startOffset)) return
    this.#samples.push({ endOffset, seenAtMs: nowMs })
    if (this.#samples.length > BACKLOG_SAMPLES_MAX) this.#mergeClosestSamples()
  }

  /** The age of the oldest record; 0 without one. It can be too high while a long backlog drains. */
  ageMs(nowMs: number): number {
    return nowMs - (this.#samples[0]?.seenAtMs ?? nowMs)
  }

  isDue({ objectBytes, intervalMs }: UploadPolicy, nowMs: number): boolean {
    if (this.#samples.length === 0) return false
    return this.#isInherited || this.#sizeBytes >= objectBytes || this.ageMs(nowMs) >= intervalMs
  }

  /** Merges the two neighbours that together cover the least time. */
  #mergeClosestSamples(): void {
    const samples = this.#samples
    const spans = samples.slice(2).map((after, i) => after.seenAtMs - samples[i]!.seenAtMs)
    const first = spans.indexOf(Math.min(...spans))
    samples[first]!.endOffset = samples[first + 1]!.endOffset
    samples.splice(first + 1, 1)
  }
}

/** Unused time counts for this long, so that late timers do not lower the rate. */
const SLACK_MS = 20

/**
 * Spaces the pieces of all uploads evenly. A token bucket would let a second's worth of bytes pass at full speed, which producers would see
 * in their latency (OBJ-27).
 */
export class UploadPacer {
  /** The bytes that have passed ahead of the rate; negative for unused time. */
  #aheadBytes = 0
  #updatedAtMs = Number.NEGATIVE_INFINITY

  /** Returns how long the bytes must wait, which is 0 or at least 1 ms. */
  reserve(bytes: number, bytesPerSecond: number, nowMs: number): number {
    const bytesPerMs = bytesPerSecond / 1_000
    const paidBytes = (nowMs - this.#updatedAtMs) * bytesPerMs
    this.#aheadBytes = Math.max(this.#aheadBytes - paidBytes, -SLACK_MS * bytesPerMs) + bytes
    this.#updatedAtMs = nowMs
    return Math.max(0, Math.floor(this.#aheadBytes / bytesPerMs))
  }
}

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
 * Why retention deletes the oldest object; null if it stays. It uses the same rule as for local segments, so that a record is kept equally
 * long in either tier (OBJ-09).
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
