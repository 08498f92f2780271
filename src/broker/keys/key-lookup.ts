// Turns the entries of a key index into records that count: those that are still in the log, and were not aborted.
//
// An entry maps the hash of a record's key, or of the id with which it was appended, to the record's offset. An erasure marker (the
// tombstone that erases a key's earlier records) has two further entries: under its key's `erasureHash`, and under `ANY_ERASURE`.
import { equalNullableBytes } from '../../base/bytes.ts'
import {
  ANY_ERASURE,
  erasureHash,
  type KeyEntry,
  type KeyHash,
  sliceOf,
  TOMBSTONE_FLAG,
  TRANSACTIONAL_FLAG,
} from '../../core/keys/key-entry.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { withRecords } from '../../formats/record/batch-filter.ts'
import { baseOffsetOf, batchSizeOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { readExtent } from '../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { blockingTransaction, type Replica, requireSameLog } from '../partition/replica-read.ts'

/** Reads of whole batches in flight on a broker. Each holds up to 8 MiB. */
const BATCH_READS_MAX = 4

export interface FoundRecord {
  /** Only this record, under the header of its batch, whose CRC is stale. */
  readonly batch: Uint8Array
  readonly cursor: RecordCursor
}

/**
 * The record, or a number if it was aborted or compacted away. That number is an offset: no record counts from there up to the requested
 * offset, so a search goes on below it.
 */
type RecordRead = FoundRecord | Offset

export interface IndexedReplica {
  readonly replica: Replica
  readonly index: KeyIndex
}

export interface LatestEntry extends KeyEntry {
  /** Whether the record is transactional, and it is not known yet whether it counts. */
  readonly isUnstable?: boolean
}

export class KeyLookup {
  /** Lookups that had to read a whole batch. */
  batchReadCount = 0
  readonly #environment: BrokerEnvironment
  readonly #lastBatchReads: Promise<unknown>[] = Array.from({ length: BATCH_READS_MAX }, () =>
    Promise.resolve(),
  )

  constructor(environment: BrokerEnvironment) {
    this.#environment = environment
  }

  /**
   * The newest entry whose record counts. It does not check for a hash collision, and reads the log only if the record may have been
   * aborted or compacted away.
   */
  async latestEntry(source: IndexedReplica, hash: KeyHash, range: OffsetRange): Promise<LatestEntry | null> {
    const { replica, index } = source
    for (let { endOffset } = range; ; ) {
      const entry = await index.latest(hash, { startOffset: range.startOffset, endOffset })
      if (entry === null || entry.offset < replica.log.logStartOffset) return null
      if (isUnstable(replica, entry)) return { ...entry, isUnstable: true }
      const { compaction, logEndOffset } = replica.log
      if (!isTransactional(entry) && entry.offset >= Math.min(compaction.compactedBelow, logEndOffset))
        return entry
      const read = await this.readEntry(source, entry)
      if (typeof read !== 'number') return entry
      endOffset = read
    }
  }

  /** The newest record with the id that is not an erasure marker. The index has the ids of both under the same hash. */
  async latestWrite(source: IndexedReplica, idHash: KeyHash, range: OffsetRange): Promise<KeyEntry | null> {
    for (let { endOffset } = range; ; ) {
      const entry = await this.latestEntry(source, idHash, { startOffset: range.startOffset, endOffset })
      if (entry === null || !isTombstone(entry)) return entry
      if ((await source.index.latest(ANY_ERASURE, rangeOf(entry))) === null) return entry
      endOffset = entry.offset
    }
  }

  /**
   * The key's newest erasure marker with the id. The search alternates between the id's records and the key's markers, so it takes
   * few steps even if a million jobs have used the id.
   */
  async latestErasure(
    source: IndexedReplica,
    { keyHash, idHash }: { readonly keyHash: KeyHash; readonly idHash: KeyHash },
    range: OffsetRange,
  ): Promise<KeyEntry | null> {
    const { startOffset } = range
    for (let { endOffset } = range; ; ) {
      const entry = await this.latestEntry(source, idHash, { startOffset, endOffset })
      if (entry === null) return null
      const marker = await source.index.latest(erasureHash(keyHash), {
        startOffset,
        endOffset: entry.offset + 1,
      })
      if (marker === null) return null
      if (marker.offset === entry.offset) return entry
      endOffset = marker.offset + 1
    }
  }

  /**
   * The key's newest record below the offset, which may be a tombstone.
   * @param lastStableOffset from the same moment as `belowOffset`. A transaction that has ended since may have written the key again.
   * @throws VltavaError KEY_IN_TRANSACTION, KEY_INDEX_LOADING, and the errors of a read
   */
  async latestRecord(
    source: IndexedReplica,
    key: Uint8Array,
    belowOffset: Offset,
    lastStableOffset: Offset,
  ): Promise<FoundRecord | null> {
    const { replica, index } = source
    if (!index.isOpen) throw index.loadingError()
    const hash = index.hasher.ofKey(sliceOf(key))
    for (let endOffset = belowOffset; ; ) {
      const entry = await index.latest(hash, { startOffset: replica.log.logStartOffset, endOffset })
      if (entry === null) return null
      if (isTransactional(entry) && entry.offset >= lastStableOffset)
        throw this.transactionError(replica, entry)
      const read = await this.readEntry(source, entry)
      if (typeof read !== 'number' && hasKey(read.cursor, key)) return read
      endOffset = typeof read === 'number' ? read : entry.offset
    }
  }

  /** Reads only the bytes of the entry's record if it can, and otherwise the whole batch. See `RecordRead` for the result. */
  async readEntry({ replica, index }: IndexedReplica, entry: KeyEntry): Promise<RecordRead> {
    const batch = isTransactional(entry) ? null : await readExtent(index, entry)
    return batch === null
      ? await this.readOffset(replica, entry.offset, isTransactional(entry))
      : found(batch)
  }

  /**
   * Reads the record at the offset from its whole batch, with at most BATCH_READS_MAX such reads at once.
   * @param checksAborted whether to check that the record was not aborted, which requires an offset below the last stable offset
   */
  readOffset(replica: Replica, offset: Offset, checksAborted: boolean): Promise<RecordRead> {
    const slot = this.batchReadCount++ % BATCH_READS_MAX
    const read = this.#lastBatchReads[slot]!.then(() => this.#readFromBatch(replica, offset, checksAborted))
    const ignore = (): void => {}
    this.#lastBatchReads[slot] = read.then(ignore, ignore)
    return read
  }

  transactionError({ log, bounds }: Replica, { offset }: KeyEntry): VltavaError {
    const open = blockingTransaction(log, bounds, this.#environment.clock.wallMs())
    const which =
      open === undefined
        ? 'a transaction'
        : `the transaction of producer ${open.producerId}, which began ${open.ageMs} ms ago at offset ${open.firstOffset}`
    return new VltavaError(
      'KEY_IN_TRANSACTION',
      `The key's record at offset ${offset} of partition ${log.partition} waits for the end of ${which}. See vltava transaction list.`,
    )
  }

  async #readFromBatch(replica: Replica, offset: Offset, checksAborted: boolean): Promise<RecordRead> {
    const { clock, cpu } = this.#environment
    // Yield to the event loop. Cached batches would otherwise be decompressed one after the other without a pause.
    await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
    requireSameLog(replica, replica)
    const isolation = checksAborted ? 'lastStableOffset' : 'logEndOffset'
    const { batches, aborted } = await replica.read({ offset, isolation, maxBytes: 1, atLeastOneBatch: true })
    const [first] = batches
    if (first === undefined) throw new VltavaError('OFFSET_NOT_AVAILABLE')
    try {
      if (new AbortedBatches(aborted).isHidden(first, 0)) return baseOffsetOf(first, 0)
      const batch = first.subarray(0, batchSizeOf(first, 0))
      const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
      let gapStart = baseOffsetOf(batch, 0)
      while (cursor.next() && cursor.offset < offset) gapStart = cursor.offset + 1
      if (cursor.offset !== offset) return gapStart
      const record = cursor.bytes.subarray(cursor.recordPosition, cursor.recordEnd)
      return found(withRecords(batch, [record], 1))
    } finally {
      replica.log.context.readBuffers.recycle(batches)
    }
  }
}

export function hasKey(cursor: RecordCursor, key: Uint8Array | null): boolean {
  return equalNullableBytes(cursor.key(), key)
}

export function isTransactional({ flags }: KeyEntry): boolean {
  return (flags & TRANSACTIONAL_FLAG) !== 0
}

export function isTombstone({ flags }: KeyEntry): boolean {
  return (flags & TOMBSTONE_FLAG) !== 0
}

export function rangeOf({ offset }: KeyEntry): OffsetRange {
  return { startOffset: offset, endOffset: offset + 1 }
}

function isUnstable(replica: Replica, entry: KeyEntry): boolean {
  return isTransactional(entry) && entry.offset >= replica.bounds.lastStableOffset
}

function found(batch: Uint8Array): FoundRecord {
  const cursor = new RecordCursor(batch)
  cursor.next()
  return { batch, cursor }
}
