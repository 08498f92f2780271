// Finds how much of a consumer's lag is hidden offsets, which no consumer receives: transaction markers, aborted records and erased ones.
// That takes a scan of the log, so the results are cached.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { CACHED_RECORD_TIMESTAMPS_MAX } from '../../model/limits.ts'
import { HIDDEN_SCAN_MAX_BYTES, scanHiddenOffsets } from '../partition/hidden-offsets.ts'
import type { ReplicaBounds } from '../partition/replica-read.ts'
import { offsetCacheKey, type TimestampLookup } from './record-times.ts'
import { TwoGenerationCache } from './two-generation-cache.ts'

/** The hidden offsets are counted exactly for a lag of up to this size. Beyond it, a few more markers change no decision. */
const EXACT_LAG_MAX_BYTES = 256 * 1024

export interface HiddenLagLookup extends TimestampLookup {
  readonly bounds: ReplicaBounds
}

export interface HiddenLag {
  readonly count: number
  /** The first offset from the consumer's that is not known to be hidden. */
  readonly firstRecordOffset: Offset
}

export class HiddenLagCache {
  /**
   * Each result comes with what can outdate it: the number of segment rewrites for erasures, and the log's bounds at the time of the scan.
   * `bounds` is null if the scan found a visible record and reached its size limit, so that later appends cannot change the result.
   */
  readonly #scans = new TwoGenerationCache<
    HiddenLag & { readonly bounds: ReplicaBounds | null; readonly erasures: number }
  >(CACHED_RECORD_TIMESTAMPS_MAX)

  /** The result of an earlier scan from this offset; null if there is none, or if an erasure or new log bounds have outdated it. */
  getCached(target: HiddenLagLookup): HiddenLag | null {
    const cached = this.#scans.get(offsetCacheKey(target))
    if (cached === null || cached.erasures !== target.role.log.compaction.erasureCount) return null
    if (cached.bounds === null) return cached
    const { lastStableOffset, highWatermark } = target.bounds
    return cached.bounds.lastStableOffset === lastStableOffset &&
      cached.bounds.highWatermark === highWatermark
      ? cached
      : null
  }

  /**
   * Scans the log from the consumer's offset, and caches the result. It scans the parts below and above the last stable offset separately.
   * A scan's `runEndOffset` is where the hidden offsets at its start end. Returns null if the log cannot be read.
   */
  async read(target: HiddenLagLookup): Promise<HiddenLag | null> {
    const { role, offset, bounds, waitsForStore } = target
    const stableEndOffset = Math.max(offset, bounds.lastStableOffset)
    const erasures = role.log.compaction.erasureCount
    try {
      const stable = await scanHiddenOffsets(role, {
        isolation: 'lastStableOffset',
        fromOffset: offset,
        endOffset: stableEndOffset,
        maxBytes: HIDDEN_SCAN_MAX_BYTES,
        maxBytesWithRecord: EXACT_LAG_MAX_BYTES,
        countsErased: true,
        waitsForStore,
      })
      const unstable = await scanHiddenOffsets(role, {
        isolation: 'highWatermark',
        fromOffset: stableEndOffset,
        endOffset: bounds.highWatermark,
        maxBytes: EXACT_LAG_MAX_BYTES - stable.readBytes,
      })
      const isFinal = stable.readBytes >= EXACT_LAG_MAX_BYTES && stable.runEndOffset < stableEndOffset
      return this.#scans.set(offsetCacheKey(target), {
        count: stable.count + unstable.count,
        firstRecordOffset:
          stable.runEndOffset < stableEndOffset ? stable.runEndOffset : unstable.runEndOffset,
        bounds: isFinal ? null : bounds,
        erasures,
      })
    } catch (thrown) {
      if (thrown instanceof VltavaError) return null
      throw thrown
    }
  }
}
