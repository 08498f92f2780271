// The aborted transactions of a log, whose records a read with read_committed must skip. `AbortedIndex` finds those that overlap a read,
// and `AbortedBatches` tells which batches of the read belong to them.
import {
  baseOffsetOf,
  batchSizeOf,
  isControl,
  isEmptyBatch,
  isTransactional,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import type { Offset } from '../../model/ids.ts'

export interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: Offset
  /** The offset of the abort marker. */
  readonly lastOffset: Offset
}

/** The summary of one index file. It says which reads need the file, and from which batches the file can be rebuilt. */
export interface AbortedIndexFile {
  /** The lowest first offset of its transactions. */
  readonly firstOffset: Offset
  /** The offset of its first marker, which names the file. */
  readonly baseOffset: Offset
  /** The offset after its last marker. A truncation lowers it, and leaves the file as it is. */
  readonly endOffset: Offset
  /** The checksum of the file's entries. It tells the file from an intact one that had the same name before a truncation. */
  readonly checksum: number
}

export interface AbortedIndexSnapshot {
  readonly files: readonly AbortedIndexFile[]
  readonly recent: readonly AbortedTransaction[]
  /** The log start offset, below which the index need not cover the records. */
  readonly startOffset: Offset
}

/** About 15 KB, which a fetch of old records reads whole. */
export const ABORTS_PER_FILE = 512
/** This many entries stay in memory when a file is written, so that consumers near the log end read no file. */
export const RECENT_ABORTS_MIN = 128

/**
 * The aborted transactions of one log, in the order of their markers (Kafka: TransactionIndex). The recent ones are in memory. Older ones
 * are in files, of which only a summary stays here; io/storage/partition-log/log-transactions.ts does the I/O.
 */
export class AbortedIndex {
  #files: readonly AbortedIndexFile[]
  #recent: AbortedTransaction[]
  startOffset: Offset

  constructor(
    { files, recent, startOffset }: AbortedIndexSnapshot = { files: [], recent: [], startOffset: 0 },
  ) {
    this.startOffset = startOffset
    this.#files = files
    this.#recent = [...recent]
  }

  get files(): readonly AbortedIndexFile[] {
    return this.#files
  }

  get isFileDue(): boolean {
    return this.#recent.length >= ABORTS_PER_FILE + RECENT_ABORTS_MIN
  }

  snapshot(): AbortedIndexSnapshot {
    return { files: this.#files, recent: [...this.#recent], startOffset: this.startOffset }
  }

  add(aborted: AbortedTransaction): void {
    this.#recent.push(aborted)
  }

  /** The entries in memory that overlap the range. */
  recentIn(fromOffset: Offset, endOffset: Offset): AbortedTransaction[] {
    const first = this.#recent.findLastIndex(({ lastOffset }) => lastOffset < fromOffset) + 1
    return this.#recent.slice(first).filter(({ firstOffset }) => firstOffset < endOffset)
  }

  /** The files that may have entries which overlap the range. */
  filesIn(fromOffset: Offset, endOffset: Offset): AbortedIndexFile[] {
    const first = this.#files.findLastIndex((file) => file.endOffset <= fromOffset) + 1
    return this.#files.slice(first).filter(({ firstOffset }) => firstOffset < endOffset)
  }

  /** The entries stay in memory, and in snapshots, until `onFileWritten`. So a failed write loses nothing. */
  entriesForNextFile(): readonly AbortedTransaction[] {
    return this.#recent.slice(0, ABORTS_PER_FILE)
  }

  /** Ignores the file if some of its entries were removed during the write. */
  onFileWritten(entries: readonly AbortedTransaction[], checksum: number): void {
    if (entries.some((entry, i) => entry !== this.#recent[i])) return
    const file = {
      firstOffset: Math.min(...entries.map(({ firstOffset }) => firstOffset)),
      baseOffset: entries[0]!.lastOffset,
      endOffset: entries.at(-1)!.lastOffset + 1,
      checksum,
    }
    this.#files = [...this.#files, file]
    this.#recent = this.#recent.slice(entries.length)
  }

  /** A rebuilt file lacks what retention and compaction have removed, so its checksum may differ. */
  onFileRebuilt(rebuilt: AbortedIndexFile, checksum: number): void {
    this.#files = this.#files.map((file) => (file === rebuilt ? { ...file, checksum } : file))
  }

  /** Removes the entries whose marker is at or beyond `endOffset`. */
  truncateTo(endOffset: Offset): void {
    this.#recent = this.#recent.filter(({ lastOffset }) => lastOffset < endOffset)
    this.#files = this.#files
      .filter(({ baseOffset }) => baseOffset < endOffset)
      .map((file) => (file.endOffset > endOffset ? { ...file, endOffset } : file))
  }

  /**
   * Removes the entries whose marker is below `offset`, unless they share a file with later ones.
   * @returns the offset after the last removed marker; 0 if nothing was removed.
   */
  removeBelow(offset: Offset): Offset {
    const lastEntry = this.#recent.findLast(({ lastOffset }) => lastOffset < offset)
    const lastFile = this.#files.findLast(({ endOffset }) => endOffset <= offset)
    this.#recent = this.#recent.filter(({ lastOffset }) => lastOffset >= offset)
    this.#files = this.#files.filter(({ endOffset }) => endOffset > offset)
    return lastEntry === undefined ? (lastFile?.endOffset ?? 0) : lastEntry.lastOffset + 1
  }
}

/**
 * Tells which batches of a read belong to aborted transactions, given the index's entries for that read. Ask about batches in offset order.
 */
export class AbortedBatches {
  /** The newest first, so that passed transactions are popped. Those of one producer never overlap. */
  readonly #byProducer = new Map<number, AbortedTransaction[]>()

  constructor(aborted: readonly AbortedTransaction[] = []) {
    for (const transaction of aborted.toSorted((a, b) => b.lastOffset - a.lastOffset)) {
      const own = this.#byProducer.get(transaction.producerId)
      if (own === undefined) this.#byProducer.set(transaction.producerId, [transaction])
      else own.push(transaction)
    }
  }

  /** The aborted transaction that this batch has records or the marker of. */
  transactionOf(bytes: Uint8Array, at: number): AbortedTransaction | undefined {
    if (!isTransactional(bytes, at) || isEmptyBatch(bytes, at)) return undefined
    const own = this.#byProducer.get(producerIdOf(bytes, at))
    if (own === undefined) return undefined
    while (own.length > 0 && own.at(-1)!.lastOffset < baseOffsetOf(bytes, at)) own.pop()
    const next = own.at(-1)
    return next !== undefined && next.firstOffset < nextOffsetOf(bytes, at) ? next : undefined
  }

  /** Whether the batch has no record for the application. */
  isHidden(bytes: Uint8Array, at: number): boolean {
    return isControl(bytes, at) || isEmptyBatch(bytes, at) || this.transactionOf(bytes, at) !== undefined
  }
}

/** Markers count as transactional. */
export function hasTransactionalBatch(parts: readonly Uint8Array[]): boolean {
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) if (isTransactional(part, at)) return true
  return false
}

/**
 * The transactions with a record or their marker in these batches, in the order of their first appearance. kafkajs takes one
 * entry per record without sorting, so any other list makes it deliver aborted records or drop committed ones (TX-16).
 */
export function abortedInBatches(
  parts: readonly Uint8Array[],
  candidates: readonly AbortedTransaction[],
): readonly AbortedTransaction[] {
  if (candidates.length === 0) return candidates
  const aborted = new AbortedBatches(candidates)
  const found = new Set<AbortedTransaction>()
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      const transaction = aborted.transactionOf(part, at)
      if (transaction !== undefined) found.add(transaction)
    }
  return [...found]
}
