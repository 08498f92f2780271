// Serves a read that is filtered by key, when it starts before the end of the log. It finds the records of the keys one bounded step at a
// time: through the key index if the topic has one, else by a scan. The read's *page* (`FilteredPage`) collects the result, and its
// `nextOffset` is how far the search has come. Matches are added to it as cuts, which here means copies of batches with only the matching
// records.

import { toByteString } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import type { ReadonlyEpochHistory } from '../../core/log/epoch-history.ts'
import { cutByKey } from '../../formats/record/batch-filter.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  leaderEpochOf,
  nextOffsetOf,
  recordsCountOf,
  updateCrc,
  writeLastOffsetDelta,
} from '../../formats/record/batch-format.ts'
import { EMPTY_BATCH_OFFSETS_MAX, emptyBatch } from '../../formats/record/special-batches.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import { ScanQueue } from '../partition/hidden-offsets.ts'
import type { Partition } from '../partition/partition.ts'
import {
  type ConsumerBound,
  type ReadLimit,
  type ReadRequest,
  type ReadResult,
  type Replica,
  requireSameLog,
} from '../partition/replica-read.ts'
import { ErasureLookup, type Erasures } from './unerased-log.ts'

/** A step ends with the batch that reaches this size after decompression. Then the event loop gets a turn (SEC-14). */
export const SCAN_STEP_MAX_BYTES = 1024 * 1024
const INDEX_CANDIDATES_MAX = 4_096
/** Each read of an offset from the index is a seek, so this limit keeps a step below a second on a spinning disk. */
const INDEXED_READS_MAX = 64

export interface KeyScan extends Pick<ReadRequest, 'maxBytes' | 'atLeastOneBatch' | 'waitsForStore'> {
  readonly partition: Partition
  readonly replica: Replica
  readonly filter: KeyFilter
  readonly page: FilteredPage
  readonly isolation: ConsumerBound
  /** Above the page's `nextOffset`, and at most the bound of `isolation`. */
  readonly endOffset: Offset
}

interface ScanStep extends KeyScan {
  /** The replica's count of truncations when the step began. If it changes, the offsets may have other records, and the step fails. */
  readonly truncations: number
  bytesLeft: number
  /** Below `candidatesEnd`, only these offsets can match. Descending, so that passed ones are popped. */
  candidates: Offset[]
  candidatesEnd: Offset
  /** The offset of each erased key's last erasure marker. The key's records before it do not match. */
  erasures?: Erasures
}

export class KeyScanner {
  readonly #context: BrokerContext
  readonly #queue = new ScanQueue()
  readonly #erasures = new ErasureLookup()
  #bytesSinceYield = 0

  constructor(context: BrokerContext) {
    this.#context = context
  }

  /**
   * Extends the page by one step. Not an async function: a fetch must learn at once that it would wait for the object store.
   * @throws VltavaError as `Replica.read` does, and INVALID_RECORD for a batch that cannot be opened
   */
  step(scan: KeyScan): Promise<void> {
    const { partition, replica } = scan
    const bytesLeft = Math.min(scan.maxBytes, SCAN_STEP_MAX_BYTES)
    const step = { ...scan, truncations: replica.truncations, bytesLeft, candidates: [], candidatesEnd: 0 }
    return partition.keyIndex === null ? this.#read(step, bytesLeft) : this.#lookUp(step, partition.keyIndex)
  }

  /** Reads only the offsets that the key index has for the keys. It scans instead if the index cannot answer for the start of the step. */
  async #lookUp(step: ScanStep, index: KeyIndex): Promise<void> {
    const { replica, filter, page, endOffset } = step
    const startOffset = page.nextOffset
    step.erasures = await this.#erasures.find(step, index, startOffset)
    const found = await index.history({
      keys: filter.keys,
      startOffset,
      endOffset,
      limit: INDEX_CANDIDATES_MAX,
    })
    requireUnchangedLog(step)
    // The index is of no use unless it covers `startOffset`. The page also needs the leader epoch of each offset that it skips unread, so
    // the log must know the epoch at `startOffset`.
    if (found === null || found.endOffset <= startOffset || replica.log.epochs.epochAt(startOffset) < 0)
      return this.#read(step, step.bytesLeft)
    step.candidates = found.offsets.toReversed()
    step.candidatesEnd = Math.min(found.endOffset, endOffset)
    // Skip to each candidate and read there, until the step reaches a limit or a read makes no progress.
    for (let reads = 0; ; reads++) {
      const offset = nextCandidate(step)
      page.skipAcrossEpochs(offset, replica.log.epochs)
      if (offset >= step.candidatesEnd || page.isFull || step.bytesLeft <= 0 || reads === INDEXED_READS_MAX)
        return
      await this.#read(step, READ_MIN_BYTES)
      requireUnchangedLog(step)
      if (page.nextOffset === offset) return
    }
  }

  #read(step: ScanStep, maxBytes: number): Promise<void> {
    const { replica, page, endOffset, isolation, atLeastOneBatch, waitsForStore } = step
    const read = replica.read({
      offset: page.nextOffset,
      endOffset,
      isolation,
      maxBytes,
      atLeastOneBatch,
      waitsForStore,
    })
    return Promise.resolve(read).then((result) => this.#queue.run(() => this.#filterInTurn(step, result)))
  }

  /** Filters the batches of one read. The queue runs one such call at a time. */
  async #filterInTurn(step: ScanStep, read: ReadResult): Promise<void> {
    const { environment, counters, directory } = this.#context
    if (this.#bytesSinceYield >= SCAN_STEP_MAX_BYTES) {
      await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
      this.#bytesSinceYield = 0
    }
    requireSameLog(step.replica, step)
    const { bytesLeft, page } = step
    const startOffset = page.nextOffset
    try {
      this.#filter(step, read)
    } catch (thrown) {
      // The records before an invalid batch are delivered. The read that starts at it reports the error.
      if (!(thrown instanceof VltavaError) || page.nextOffset === startOffset) throw thrown
      page.isFull = true
    }
    directory.readBuffers.recycle(read.batches)
    const scannedBytes = bytesLeft - step.bytesLeft
    this.#bytesSinceYield += scannedBytes
    step.filter.scannedBytes += scannedBytes
    counters.topic(step.partition.topicId).filterScannedBytes += scannedBytes
  }

  #filter(step: ScanStep, read: ReadResult): void {
    const { page, filter, erasures } = step
    const aborted = new AbortedBatches(read.aborted)
    // `cutByKey` makes one copy of the batch for each value that this returns, and leaves out the records for which it is undefined.
    const groupOf = (key: string, offset: Offset): KeyFilter | undefined =>
      offset >= page.nextOffset && filter.keyStrings.has(key) && offset >= (erasures?.get(key) ?? 0)
        ? filter
        : undefined
    for (const batch of eachBatch(read)) {
      if (page.isFull || step.bytesLeft <= 0) return
      const nextOffset = nextOffsetOf(batch, 0)
      if (aborted.isHidden(batch, 0)) step.bytesLeft -= batch.length
      else if (nextCandidate(step) < nextOffset) {
        const { cuts, openedBytes } = cutByKey(batch, groupOf, this.#context.environment.cpu)
        step.bytesLeft -= openedBytes
        for (const cut of cuts.values()) page.add(cut)
      }
      page.skipTo(nextOffset, leaderEpochOf(batch, 0))
    }
  }
}

export function* eachBatch({ batches }: ReadResult): Generator<Uint8Array> {
  for (const part of batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at))
      yield part.subarray(at, at + batchSizeOf(part, at))
}

/** No record between the end of the page and this offset can match. It is 0 in a scan without the index, so every batch is opened. */
function nextCandidate({ candidates, candidatesEnd, page }: ScanStep): Offset {
  while (candidates.length > 0 && candidates.at(-1)! < page.nextOffset) candidates.pop()
  return candidates.at(-1) ?? candidatesEnd
}

/** Also throws if retention has passed the page. The index forgets deleted records, so the page would skip them without an error. */
function requireUnchangedLog(step: ScanStep): void {
  requireSameLog(step.replica, step)
  if (step.replica.log.logStartOffset > step.page.nextOffset)
    throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were deleted during the read; try again.')
}

/** The distinct keys that a fetch or a read names. The broker then returns only the records with one of those keys. */
export class KeyFilter {
  readonly keys: readonly Uint8Array[]
  readonly keyStrings: ReadonlySet<string>
  /** The bytes of the batches that were opened for this request alone. They count against the client's quota. */
  scannedBytes = 0

  /** @throws VltavaError INVALID_REQUEST */
  constructor(keys: readonly Uint8Array[]) {
    if (keys.length === 0)
      throw new VltavaError(
        'INVALID_REQUEST',
        'A filter needs at least one key. Leave out "keys" to read all records.',
      )
    const unique = new Map(keys.map((key) => [toByteString(key), key]))
    this.keys = [...unique.values()]
    this.keyStrings = new Set(unique.keys())
  }
}

interface PageLimit extends ReadLimit {
  /** The page ends with the batch that reaches this count. Default: no limit. */
  readonly maxRecords?: number
}

interface PageBatch {
  /** null for an empty batch. */
  readonly cut: Uint8Array | null
  readonly baseOffset: Offset
  nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

/**
 * The result of a filtered read in one partition: the matching records, in batches that cover every offset that was searched. To a client
 * it looks like a compacted log, so positions advance and divergence is detected as without a filter.
 */
export class FilteredPage {
  /** The page has every matching record from its start up to this offset. */
  nextOffset: Offset
  recordsCount = 0
  /** A full page takes no more records, so it must not skip any offset either. */
  isFull = false
  readonly #limit: PageLimit
  readonly #batches: PageBatch[] = []
  #cutBytes = 0

  constructor(startOffset: Offset, limit: PageLimit) {
    this.nextOffset = startOffset
    this.#limit = limit
  }

  /** Adds all matching records of the batch that contains `nextOffset`, if they fit. The cut is not modified. */
  add(cut: Uint8Array): void {
    const { maxBytes, atLeastOneBatch, maxRecords = Number.POSITIVE_INFINITY } = this.#limit
    this.isFull ||= this.#cutBytes + cut.length > maxBytes && !(atLeastOneBatch && this.#cutBytes === 0)
    if (this.isFull) return
    const baseOffset = baseOffsetOf(cut, 0)
    // The key index gives the offsets of records, not of batches, so an earlier skip may have ended inside this batch.
    while (this.#batches.length > 0 && this.#batches.at(-1)!.baseOffset >= baseOffset) this.#batches.pop()
    const previous = this.#batches.at(-1)
    if (previous !== undefined) previous.nextOffset = baseOffset
    this.nextOffset = nextOffsetOf(cut, 0)
    this.#batches.push({ cut, baseOffset, nextOffset: this.nextOffset, leaderEpoch: leaderEpochOf(cut, 0) })
    this.#cutBytes += cut.length
    this.recordsCount += recordsCountOf(cut, 0)
    this.isFull = this.recordsCount >= maxRecords
  }

  /** Covers offsets without a match, which are all of one leader epoch. */
  skipTo(endOffset: Offset, leaderEpoch: LeaderEpoch): void {
    while (this.nextOffset < endOffset && !this.isFull) {
      let last = this.#batches.at(-1)
      if (last?.leaderEpoch !== leaderEpoch || last.nextOffset - last.baseOffset >= EMPTY_BATCH_OFFSETS_MAX) {
        last = { cut: null, baseOffset: this.nextOffset, nextOffset: this.nextOffset, leaderEpoch }
        this.#batches.push(last)
      }
      last.nextOffset = Math.min(endOffset, last.baseOffset + EMPTY_BATCH_OFFSETS_MAX)
      this.nextOffset = last.nextOffset
    }
  }

  /** Like `skipTo`, for offsets whose batches were not read. The history must know the epoch of `nextOffset`. */
  skipAcrossEpochs(endOffset: Offset, epochs: ReadonlyEpochHistory): void {
    while (this.nextOffset < endOffset && !this.isFull) {
      const leaderEpoch = epochs.epochAt(this.nextOffset)
      this.skipTo(Math.min(endOffset, epochs.endOffsetFor(leaderEpoch, endOffset)!.endOffset), leaderEpoch)
    }
  }

  toBatches(cpu: ChecksumsAndCodecs): readonly Uint8Array[] {
    if (this.#batches.length === 0) return []
    const bytes = new Uint8Array(
      this.#batches.reduce((sum, { cut }) => sum + (cut?.length ?? HEADER_BYTES), 0),
    )
    let at = 0
    for (const batch of this.#batches) {
      const source = batch.cut ?? emptyBatch(batch, cpu)
      bytes.set(source, at)
      if (batch.cut !== null) {
        writeLastOffsetDelta(bytes, at, batch.nextOffset - batch.baseOffset - 1)
        updateCrc(bytes.subarray(at, at + source.length), cpu)
      }
      at += source.length
    }
    return [bytes]
  }
}
