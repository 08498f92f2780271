// A replica's log as consumers and queues see it: without the erased records that the cleaner has yet to remove (ADR 100). After each read,
// it asks the key index for later erasure markers of the keys that were read, and drops the records that those cover. A marker is *pending*
// until the cleaner has removed its records, and *applied* from then on. Followers and backups read the stored bytes instead.
import { andThen } from '../../base/async/promises.ts'
import { toByteString, totalBytes } from '../../base/bytes.ts'
import { type ErasableKeys, erasableKeys, withoutErasedRecords } from '../../core/keys/erased-records.ts'
import { batchSizeOf, isErasureMarker, nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import type { Partition } from '../partition/partition.ts'
import { type ReadRequest, type ReadResult, type Replica, requireSameLog } from '../partition/replica-read.ts'

export interface UnerasedRead extends ReadResult {
  /** The read respects every erasure marker below this offset. */
  readonly checkedBelow: Offset
}

/** The replica as a consumer must read it. Only a topic with a key index can have erasures, so any other is read directly. */
export function unerased(replica: Replica, partition: Partition, lookup: ErasureLookup): Replica {
  return partition.keyIndex ? new UnerasedLog(replica, partition, lookup) : replica
}

export class UnerasedLog implements Replica {
  readonly #replica: Replica
  readonly #partition: Partition | null
  readonly #lookup: ErasureLookup

  /** @param lookup pass one that outlives this object, so that reads share what it has scanned */
  constructor(replica: Replica, partition: Partition | null, lookup = new ErasureLookup()) {
    this.#replica = replica
    this.#partition = partition
    this.#lookup = lookup
  }

  get log(): Replica['log'] {
    return this.#replica.log
  }

  get remoteReads(): Replica['remoteReads'] {
    return this.#replica.remoteReads
  }

  get bounds(): Replica['bounds'] {
    return this.#replica.bounds
  }

  get hasEnded(): boolean {
    return this.#replica.hasEnded
  }

  get truncations(): number {
    return this.#replica.truncations
  }

  hidesErasedFrom(offset: Offset, erasedBelow: Offset = this.log.compaction.erasedBelow): boolean {
    const index = this.#partition?.keyIndex
    return index?.mayHaveErasureFrom(Math.max(offset + 1, erasedBelow)) === true
  }

  /** Like `Replica.read`. It also throws OFFSET_NOT_AVAILABLE while it cannot be known which of the records are erased. */
  read(request: ReadRequest): UnerasedRead | Promise<UnerasedRead> {
    const replica = this.#replica
    const { truncations } = replica
    const { erasedBelow } = this.log.compaction
    return andThen(replica.read(request), (result): UnerasedRead | Promise<UnerasedRead> => {
      const index = this.#partition?.keyIndex
      if (!index || result.batches.length === 0 || !this.hidesErasedFrom(request.offset, erasedBelow))
        return { ...result, checkedBelow: this.log.logEndOffset }
      return this.#filter(result, index, { ...request, erasedBelow, truncations })
    })
  }

  /**
   * Whether an erasure may have been acknowledged since the read. Its marker would lie at or after `checkedBelow`. It would also be
   * committed, and so lie below the high watermark.
   */
  isOutdated({ checkedBelow }: Pick<UnerasedRead, 'checkedBelow'>): boolean {
    const index = this.#partition?.keyIndex
    return Boolean(index?.mayHaveErasureFrom(checkedBelow) && checkedBelow < this.bounds.highWatermark)
  }

  async #filter(
    result: ReadResult,
    index: KeyIndex,
    start: ReadRequest & { readonly erasedBelow: Offset; readonly truncations: number },
  ): Promise<UnerasedRead> {
    const replica = this.#replica
    const { cpu } = this.log.context
    let opened: ErasableKeys | undefined
    // The lookup reads `keys` only if the range has a marker. Otherwise, as in most logs, `opened` stays undefined and nothing is filtered.
    const filter = {
      get keys() {
        opened ??= erasableKeys(result.batches, cpu)
        return opened.keys
      },
    }
    const markerOffsets = new Map<string, Offset>()
    let checkedBelow = start.offset + 1
    // A new marker may be committed during a lookup, so repeat it until the result is current. Each further round looks only at the markers
    // that have come since the last one. Starting over could starve the reader while keys are erased all the time.
    do {
      const lastChecked = checkedBelow - 1
      checkedBelow = this.log.logEndOffset
      for (const [key, offset] of await this.#lookup.find({ replica, filter }, index, lastChecked))
        markerOffsets.set(key, offset)
    } while (this.isOutdated({ checkedBelow }))
    requireSameLog(replica, start)
    // The lookup passes over applied markers, but the batches may have been read before those were applied.
    if (start.erasedBelow !== this.log.compaction.erasedBelow)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were erased during the read; try again.')
    if (opened === undefined) return { ...result, checkedBelow }
    const kept = withoutErasedRecords(opened.batches, markerOffsets, cpu)
    // A pooled buffer goes back with the views that the log has returned, so the result must not point into it.
    const bytes = new Uint8Array(totalBytes(kept))
    let at = 0
    for (const batch of kept) {
      bytes.set(batch, at)
      at += batch.length
    }
    this.log.context.readBuffers.recycle(result.batches)
    return { ...result, batches: [bytes], checkedBelow }
  }
}

const SCAN_READ_BYTES = 1024 * 1024
const SCAN_READS_MAX = 64

/** The offset of each erased key's last marker, by the `toByteString` of the key. */
export type Erasures = ReadonlyMap<string, Offset>

interface ErasureQuery extends Pick<ReadRequest, 'waitsForStore'> {
  readonly replica: Replica
  readonly filter: { readonly keys: readonly Uint8Array[] }
}

/** Offsets that are known to have no marker. */
interface ScannedRange {
  readonly truncations: number
  readonly startOffset: Offset
  endOffset: Offset
  /** The scan in progress that extends this range. Concurrent readers share it. */
  scanning: Promise<void> | null
}

/**
 * Finds the erasure markers of a read's keys in the key index.
 *
 * It looks up to the log end, not the high watermark: a follower or a new leader may not know yet that an erasure was acknowledged. Such a
 * marker could also still be truncated, so the read can neither return nor skip the records, and is retried.
 */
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
      replica.log.context.readBuffers.recycle(batches)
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
