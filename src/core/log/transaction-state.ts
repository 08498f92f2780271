// The transactions of one log: the open ones, the ended ones and the aborted-transaction index (ADR 57). Every replica derives them from
// its batches. A producer's first transactional batch opens a transaction, and its next marker ends it. An empty batch does neither.
//
// Sometimes the state cannot be updated from memory: batches were skipped, or a truncation reaches old transactions that are remembered
// only as a merged range. A rebuild is then pending: the caller must read a part of the log again, and the last stable offset waits until
// it has.
import {
  baseOffsetOf,
  batchSizeOf,
  isControl,
  isEmptyBatch,
  isTransactional,
  nextOffsetOf,
  producerEpochOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { readMarker } from '../../formats/record/special-batches.ts'
import type { Offset } from '../../model/ids.ts'
import { AbortedIndex, type AbortedIndexSnapshot } from './aborted-transactions.ts'

interface TransactionRange {
  /** The producer's id, or MERGED for a range that stands for several transactions. */
  readonly producerId: number
  readonly producerEpoch: number
  readonly firstOffset: Offset
  /** For an ended transaction, the offset of its marker. For an open one, none of its records is beyond this offset. */
  readonly lastOffset: Offset
  /** The wall time at which this replica applied the first batch. Record timestamps are not trusted for an age. */
  readonly startedAtMs: number
}

export type OpenTransaction = Omit<TransactionRange, 'lastOffset'>

/** The part of the state that has to be read from the log again. */
export interface PendingRebuild {
  /** The state is right for the markers below this offset. */
  readonly validBelow: Offset
  /** No transaction that is open at `validBelow` starts before this offset. The last stable offset waits here. */
  readonly fromOffset: Offset
}

export interface TransactionSnapshot {
  readonly open: readonly TransactionRange[]
  readonly ended: readonly TransactionRange[]
  readonly aborted: AbortedIndexSnapshot
  readonly pendingRebuild: PendingRebuild | null
  readonly unconfirmedBelow: Offset
  readonly lastMarkerOffset: Offset
}

export class TransactionState {
  readonly aborted: AbortedIndex
  /** The offset ranges of the ended transactions. Old ones are merged into ranges with the producer id MERGED. */
  readonly #ended: EndedTransactions
  readonly #written = new TransactionScan((ended, isAborted) => {
    // A pending rebuild will come to this marker too, and must add the earlier ones first.
    if (this.#pendingRebuild === null) this.#addEnded(ended, isAborted)
  })
  /** By producer id, the state after its last append that is queued for the disk and may still fail. */
  readonly #queued = new Map<
    number,
    { readonly offset: Offset; readonly open: TransactionRange | undefined }
  >()
  #pendingRebuild: PendingRebuild | null
  #unconfirmedBelow: Offset
  /** The argument of the last call of `lastStableOffset`. No ended ranges are merged across it. */
  #lastHighWatermark: Offset = 0

  constructor(snapshot?: TransactionSnapshot) {
    this.aborted = new AbortedIndex(snapshot?.aborted)
    this.#ended = new EndedTransactions(snapshot?.ended)
    this.#pendingRebuild = snapshot?.pendingRebuild ?? null
    this.#unconfirmedBelow = snapshot?.unconfirmedBelow ?? 0
    this.#written.lastMarkerOffset = snapshot?.lastMarkerOffset ?? -1
    this.#setOpen(snapshot?.open ?? [])
  }

  /** By producer id, oldest first, without queued appends. */
  get open(): ReadonlyMap<number, OpenTransaction> {
    return this.#written.open
  }

  /** The offset of the log's last marker; -1 if there is none. After that marker is truncated, an upper bound. */
  get lastMarkerOffset(): Offset {
    return this.#written.lastMarkerOffset
  }

  /** null unless a rebuild is needed. Every change that voids a rebuild in progress replaces the object, so the caller can compare it. */
  get pendingRebuild(): PendingRebuild | null {
    return this.#pendingRebuild
  }

  snapshot(): TransactionSnapshot {
    return {
      open: [...this.#written.open.values()],
      ended: [...this.#ended.ranges],
      aborted: this.aborted.snapshot(),
      pendingRebuild: this.#pendingRebuild,
      unconfirmedBelow: this.#unconfirmedBelow,
      lastMarkerOffset: this.lastMarkerOffset,
    }
  }

  /**
   * The first offset of the oldest transaction that has no marker below the high watermark, or else the high watermark. Merged ranges and a
   * pending rebuild can make it lower. It may be below the log start offset.
   */
  lastStableOffset(highWatermark: Offset): Offset {
    this.#lastHighWatermark = highWatermark
    return this.#firstOffsetOpenAt(highWatermark)
  }

  /**
   * The producer's open transaction, including the appends that are queued for the disk. The object is replaced for each batch of this
   * producer, but not for those of others.
   */
  openOf(producerId: number): OpenTransaction | undefined {
    const queued = this.#queued.get(producerId)
    return queued === undefined ? this.open.get(producerId) : queued.open
  }

  /** Whether at least `count` transactions are open, including the appends that are queued for the disk. */
  hasOpenAtLeast(count: number): boolean {
    if (this.open.size + this.#queued.size < count) return false
    let total = this.open.size
    for (const [producerId, { open }] of this.#queued)
      total += Number(open !== undefined) - Number(this.open.has(producerId))
    return total >= count
  }

  onBatchQueued(bytes: Uint8Array, at: number, wallMs: number): void {
    const producerId = producerIdOf(bytes, at)
    const open = isControl(bytes, at) ? undefined : withBatch(this.openOf(producerId), bytes, at, wallMs)
    this.#queued.set(producerId, { offset: baseOffsetOf(bytes, at), open })
  }

  discardQueuedAppends(): void {
    this.#queued.clear()
  }

  onBatchWritten(bytes: Uint8Array, at: number, wallMs: number): void {
    this.#written.apply(bytes, at, wallMs)
    const producerId = producerIdOf(bytes, at)
    if (this.#queued.get(producerId)?.offset === baseOffsetOf(bytes, at)) this.#queued.delete(producerId)
  }

  /** Reopens the transactions that lose their marker (TX-22). If they are no longer known one by one, a rebuild is needed. */
  truncateTo(endOffset: Offset): void {
    const fromOffset = this.#firstOffsetOpenAt(endOffset)
    const cut = this.#ended.truncateTo(endOffset)
    this.aborted.truncateTo(endOffset)
    this.#written.lastMarkerOffset = Math.min(this.lastMarkerOffset, endOffset - 1)
    this.#setOpen(
      [...cut, ...this.#written.open.values()]
        .filter(({ producerId, firstOffset }) => producerId !== MERGED && firstOffset < endOffset)
        .map((open) => ({ ...open, lastOffset: Math.min(open.lastOffset, endOffset - 1) })),
    )
    if (this.#pendingRebuild !== null || cut.some(({ producerId }) => producerId === MERGED))
      this.#requireRebuild(endOffset, fromOffset)
  }

  /** Call if the log has batches from `offset` on that were not applied. Any of them may be a marker or a first batch. */
  invalidateFrom(offset: Offset): void {
    this.#requireRebuild(offset, this.#firstOffsetOpenAt(offset))
  }

  /**
   * Starts a rebuild. Apply all batches from `pendingRebuild.fromOffset` to the log end to the returned scan, and pass it to
   * `finishRebuild`.
   */
  beginRebuild({ validBelow }: PendingRebuild): TransactionScan {
    this.#ended.truncateTo(validBelow)
    this.aborted.truncateTo(validBelow)
    return new TransactionScan((ended, isAborted) => {
      if (ended.lastOffset >= validBelow) this.#addEnded(ended, isAborted)
    })
  }

  finishRebuild(scan: TransactionScan): void {
    this.#setOpen(
      [...scan.open.values()].map((found) => {
        const known = this.open.get(found.producerId)
        return known?.firstOffset === found.firstOffset ? { ...found, startedAtMs: known.startedAtMs } : found
      }),
    )
    this.#written.lastMarkerOffset = Math.max(this.lastMarkerOffset, scan.lastMarkerOffset)
    this.#pendingRebuild = null
  }

  /**
   * Call on a follower if the leader has deleted its batches below `offset`, and this log may have had other batches there. A transaction
   * that is open here, with all its records below `offset`, may then never get a marker, and would hold back the last stable offset for
   * ever. So `onLogStartAdvanced` drops it once those records are deleted. Returns whether anything changed.
   */
  markUnconfirmedBelow(offset: Offset): boolean {
    if (offset <= this.#unconfirmedBelow) return false
    this.#unconfirmedBelow = offset
    return true
  }

  /**
   * An open transaction stays open even if all of its records are deleted, except as `markUnconfirmedBelow` describes. Returns the result
   * of `AbortedIndex.removeBelow`.
   */
  onLogStartAdvanced(startOffset: Offset): Offset {
    const { open } = this.#written
    for (const { producerId, lastOffset } of open.values())
      if (lastOffset < Math.min(startOffset, this.#unconfirmedBelow)) open.delete(producerId)
    this.#ended.removeBelow(startOffset)
    this.aborted.startOffset = startOffset
    return this.aborted.removeBelow(startOffset)
  }

  #firstOffsetOpenAt(offset: Offset): Offset {
    return Math.min(
      this.#ended.firstOffsetOpenAt(offset),
      this.open.values().next().value?.firstOffset ?? offset,
      this.#pendingRebuild?.fromOffset ?? offset,
    )
  }

  #requireRebuild(offset: Offset, fromOffset: Offset): void {
    this.#pendingRebuild = {
      validBelow: Math.min(offset, this.#pendingRebuild?.validBelow ?? offset),
      fromOffset,
    }
  }

  #addEnded(ended: TransactionRange, isAborted: boolean): void {
    const { producerId, firstOffset, lastOffset } = ended
    this.#ended.add(ended, this.#lastHighWatermark)
    if (isAborted) this.aborted.add({ producerId, firstOffset, lastOffset })
  }

  #setOpen(transactions: readonly TransactionRange[]): void {
    const { open } = this.#written
    open.clear()
    for (const transaction of transactions.toSorted((a, b) => a.firstOffset - b.firstOffset))
      open.set(transaction.producerId, transaction)
  }
}

type EndListener = (ended: TransactionRange, isAborted: boolean) => void

/** Follows the transactions through consecutive batches. One that began before them starts at its first batch among them. */
export class TransactionScan {
  /** By producer id, oldest first. */
  readonly open = new Map<number, TransactionRange>()
  lastMarkerOffset: Offset = -1
  readonly #onEnd: EndListener

  constructor(onEnd: EndListener) {
    this.#onEnd = onEnd
  }

  applyAll(bytes: Uint8Array, wallMs: number): void {
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) this.apply(bytes, at, wallMs)
  }

  apply(bytes: Uint8Array, at: number, wallMs: number): void {
    if (!isTransactional(bytes, at) || isEmptyBatch(bytes, at)) return
    const producerId = producerIdOf(bytes, at)
    const open = this.open.get(producerId)
    if (!isControl(bytes, at)) {
      this.open.set(producerId, withBatch(open, bytes, at, wallMs))
      return
    }
    this.lastMarkerOffset = baseOffsetOf(bytes, at)
    const marker = readMarker(bytes, at)
    if (open === undefined || marker === null) return
    this.open.delete(producerId)
    this.#onEnd({ ...open, lastOffset: this.lastMarkerOffset }, !marker.commit)
  }
}

function withBatch(
  open: OpenTransaction | undefined,
  bytes: Uint8Array,
  at: number,
  wallMs: number,
): TransactionRange {
  return {
    producerId: producerIdOf(bytes, at),
    producerEpoch: producerEpochOf(bytes, at),
    firstOffset: open?.firstOffset ?? baseOffsetOf(bytes, at),
    lastOffset: nextOffsetOf(bytes, at) - 1,
    startedAtMs: open?.startedAtMs ?? Math.max(0, Math.floor(wallMs)),
  }
}

const MERGED = -1

/** This number of the latest transactions is never merged. Only uncommitted markers are normally truncated, and there are few of them. */
export const EXACT_RANGES = 64
/** The most ranges that are kept besides the exact ones. All ranges together take about 10 KB. */
const MERGED_RANGES_MAX = 48

/**
 * The offset ranges of a log's ended transactions, from the first record to the marker, in the order of their markers. They tell which
 * transactions were still open at an earlier offset. The last stable offset needs that for the high watermark, and a truncation needs it
 * for the new log end.
 *
 * Memory is bounded by merging old neighbours. A merged range errs on the safe side: it covers all of its transactions.
 */
class EndedTransactions {
  #ranges: TransactionRange[]

  constructor(ranges: readonly TransactionRange[] = []) {
    this.#ranges = [...ranges]
  }

  get ranges(): readonly TransactionRange[] {
    return this.#ranges
  }

  /**
   * Adds a transaction whose commit or abort marker was just applied.
   * @param highWatermark no ranges are merged across it, because the last stable offset would go back.
   */
  add(range: TransactionRange, highWatermark: Offset): void {
    this.#ranges.push(range)
    if (this.#ranges.length > EXACT_RANGES + MERGED_RANGES_MAX) this.#mergeOnePair(highWatermark)
  }

  /** Where the oldest transaction began that was still open at `offset`; `offset` itself if none was. A merged range can make it lower. */
  firstOffsetOpenAt(offset: Offset): Offset {
    const ranges = this.#ranges
    let lowest = offset
    for (let i = ranges.length - 1; i >= 0 && ranges[i]!.lastOffset >= offset; i--)
      lowest = Math.min(lowest, ranges[i]!.firstOffset)
    return lowest
  }

  /** Removes the markers at or beyond `endOffset`, and returns those of their ranges that start below it. */
  truncateTo(endOffset: Offset): TransactionRange[] {
    const keptCount = this.#ranges.findLastIndex(({ lastOffset }) => lastOffset < endOffset) + 1
    const cut = this.#ranges.splice(keptCount).filter(({ firstOffset }) => firstOffset < endOffset)
    // A merged range that is cut may also stand for transactions whose markers stay, so its part below the new end is kept.
    if (cut[0]?.producerId === MERGED) this.#ranges.push({ ...cut[0], lastOffset: endOffset - 1 })
    return cut
  }

  removeBelow(offset: Offset): void {
    this.#ranges = this.#ranges.filter(({ lastOffset }) => lastOffset >= offset)
  }

  /**
   * Merges two old neighbours into one range. It picks the pair that is shortest for its distance from the log end, so the error stays a
   * fraction of that distance.
   */
  #mergeOnePair(highWatermark: Offset): void {
    const ranges = this.#ranges
    const newestOffset = ranges.at(-1)!.lastOffset
    let best = 0
    let bestCost = Number.POSITIVE_INFINITY
    for (let i = 0; i < MERGED_RANGES_MAX; i++) {
      const { lastOffset } = ranges[i + 1]!
      if (ranges[i]!.lastOffset < highWatermark && highWatermark <= lastOffset) continue
      const startOffset = i === 0 ? ranges[0]!.firstOffset : ranges[i - 1]!.lastOffset
      const cost = (lastOffset - startOffset) / (newestOffset - lastOffset)
      if (cost >= bestCost) continue
      best = i
      bestCost = cost
    }
    ranges.splice(best, 2, {
      producerId: MERGED,
      producerEpoch: 0,
      firstOffset: Math.min(ranges[best]!.firstOffset, ranges[best + 1]!.firstOffset),
      lastOffset: ranges[best + 1]!.lastOffset,
      startedAtMs: 0,
    })
  }
}
