// Erased records stay in the log until the cleaner removes them. Meanwhile a read must skip them, so this file finds the erasure
// markers of the read's keys in the key index (ADR 100).
//
// It looks up to the log end, not the high watermark: a follower or a new leader may not know yet that an erasure was acknowledged. Such a
// marker could also still be truncated, so the read can neither return nor skip the records, and is retried.
import { toByteString } from '../../base/byte-string.ts'
import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { isErasureMarker } from '../../formats/record/erasure-marker.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import { type ReadRequest, type Replica, requireSameLog } from '../partition/replica-read.ts'
import type { KeyFilter } from './key-filter.ts'

const SCAN_READ_BYTES = 1024 * 1024
const SCAN_READS_MAX = 64

/** The offset of each erased key's last marker, by the `toByteString` of the key. */
export type Erasures = ReadonlyMap<string, Offset>

interface ErasureQuery extends Pick<ReadRequest, 'waitsForStore'> {
  readonly replica: Replica
  readonly filter: Pick<KeyFilter, 'keys'>
}

/** Offsets that are known to have no marker. */
interface ScannedRange {
  readonly truncations: number
  readonly startOffset: Offset
  endOffset: Offset
  /** The scan in progress that extends this range. Concurrent readers share it. */
  scanning: Promise<void> | null
}

export class ErasureLookup {
  readonly #scanned = new WeakMap<Replica, ScannedRange>()

  /**
   * Finds the markers of the query's keys that can erase records from `fromOffset` on. No record from the index's `unerasedFrom` on is
   * erased, and the cleaner has already applied the markers below `erasedBelow`, so only the offsets between them are searched. The index
   * covers the log up to `coveredBelow`, and the rest is scanned.
   * @throws VltavaError OFFSET_NOT_AVAILABLE if the result cannot be known yet, and the errors of a read
   */
  async find(query: ErasureQuery, index: KeyIndex, fromOffset: Offset): Promise<Erasures> {
    const { log, revision, coveredBelow } = index
    const erasures = new Map<string, Offset>()
    if (fromOffset >= index.unerasedFrom) return erasures
    await index.findLastErasure().catch(asReadError)
    const startOffset = Math.max(fromOffset + 1, log.compaction.erasedBelow)
    if (!index.mayHaveErasureFrom(startOffset)) return erasures
    const endOffset = Math.min(index.unerasedFrom + 1, log.logEndOffset)
    const indexed = { startOffset, endOffset: Math.min(endOffset, coveredBelow) }
    const latest = (key: Uint8Array | null): Promise<Offset | null> =>
      index.latestErasure(key, indexed).catch(asReadError)
    // The key null asks for a marker of any key. If the range has none, the lookups of the single keys are not needed.
    if (startOffset < indexed.endOffset && (await latest(null)) !== null)
      for (const key of query.filter.keys) {
        const offset = await latest(key)
        if (offset === null) continue
        if (offset >= query.replica.bounds.highWatermark)
          throw new VltavaError(
            'OFFSET_NOT_AVAILABLE',
            'The erasure of one of the keys awaits its commit; try again.',
          )
        erasures.set(toByteString(key), offset)
      }
    if (revision !== index.revision) throw indexBehindError()
    await this.#requireNoMarker(query, { startOffset: Math.max(startOffset, coveredBelow), endOffset })
    return erasures
  }

  /**
   * Throws if a range that the index does not cover yet may have an erasure marker. So reads can go on while the index is behind, unless it
   * has yet to reach a marker. Only batch headers are examined.
   */
  async #requireNoMarker(query: ErasureQuery, { startOffset, endOffset }: OffsetRange): Promise<void> {
    if (startOffset >= endOffset) return
    const { replica } = query
    const { truncations } = replica
    const known = this.#scanned.get(replica)
    const isUsable =
      known?.truncations === truncations && known.startOffset <= startOffset && startOffset <= known.endOffset
    const range = isUsable ? known : { truncations, startOffset, endOffset: startOffset, scanning: null }
    this.#scanned.set(replica, range)
    range.scanning ??= extendRange(query, range, endOffset).finally(() => {
      range.scanning = null
    })
    await range.scanning
    if (range.endOffset < endOffset) throw indexBehindError()
  }
}

/** Scans the log from the end of the range, and moves that end up to the first erasure marker, with a bounded number of reads. */
async function extendRange(
  { replica, waitsForStore }: ErasureQuery,
  range: ScannedRange,
  endOffset: Offset,
): Promise<void> {
  const limits = {
    isolation: 'logEndOffset',
    maxBytes: SCAN_READ_BYTES,
    atLeastOneBatch: true,
    waitsForStore,
  } as const
  try {
    for (let reads = 0; reads < SCAN_READS_MAX && range.endOffset < endOffset; reads++) {
      requireSameLog(replica, range)
      const { batches } = await replica.read({ ...limits, offset: range.endOffset })
      for (const part of batches)
        for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
          if (isErasureMarker(part, at)) return
          range.endOffset = nextOffsetOf(part, at)
        }
      replica.log.files.readBuffers.recycle(batches)
    }
  } catch (thrown) {
    asReadError(thrown)
  }
}

/** Makes errors retriable for a consumer, which does not know KEY_INDEX_LOADING, and would reset its position on OFFSET_OUT_OF_RANGE. */
function asReadError(thrown: unknown): never {
  const code = thrown instanceof VltavaError ? thrown.code : null
  throw code === 'KEY_INDEX_LOADING' || code === 'OFFSET_OUT_OF_RANGE' ? indexBehindError() : thrown
}

function indexBehindError(): VltavaError {
  return new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    'The key index is behind, and a key may have been erased; try again.',
  )
}
