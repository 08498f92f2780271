// The leader epochs of one log and their file (Kafka: LeaderEpochFileCache). An epoch is durable before its first record is
// written, so two replicas can always find where their logs diverge (KIP-101). An epoch without records need not be durable:
// recovery drops it.
import { type EpochEntry, EpochHistory, type ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { type AtomicFile, isNonNegativeInteger } from '../files/atomic-file.ts'

export class LeaderEpochsFile {
  readonly #file: AtomicFile
  readonly #history: EpochHistory
  /** The epochs as last written to the file; the same array as `#history.entries` unless there are unsaved changes. */
  #savedEpochs: readonly EpochEntry[]

  constructor(file: AtomicFile, entries: readonly EpochEntry[]) {
    this.#file = file
    this.#history = new EpochHistory(entries)
    this.#savedEpochs = this.#history.entries
  }

  get view(): ReadonlyEpochHistory {
    return this.#history
  }

  /** Whether the file has all epochs. This must be true before a record of the latest epoch is written. */
  get isSaved(): boolean {
    return this.#savedEpochs === this.#history.entries
  }

  /**
   * Starts an epoch at the log end offset, in memory only: a broker that becomes leader of a thousand partitions would otherwise
   * have to write a thousand files before it could serve any.
   */
  begin(entry: EpochEntry): void {
    this.#history.assign(entry.epoch, entry.startOffset)
  }

  async save(): Promise<void> {
    if (!this.isSaved) await this.#write(this.#history.entries)
  }

  /** Adds epochs durably. Writes nothing if all of them are known. */
  assign(entries: readonly EpochEntry[]): Promise<void> {
    return this.#changeHistoryDurably((history) => {
      let changed = false
      for (const { epoch, startOffset } of entries) {
        if (epoch !== history.latestEpoch) changed = history.assign(epoch, startOffset) || changed
      }
      return changed
    })
  }

  /** As `EpochHistory.prepend`, durably. */
  prepend(older: readonly EpochEntry[], olderEndOffset: Offset, logEndOffset: Offset): Promise<void> {
    return this.#changeHistoryDurably((history) => history.prepend(older, olderEndOffset, logEndOffset))
  }

  /** Call after a failed write. The change is in memory only: the next `save`, or recovery, drops the epochs from the file. */
  discardBeyond(endOffset: Offset): void {
    this.#history.truncateFromEnd(endOffset + 1)
  }

  /** Durably drops the epochs that start at or beyond the new log end offset. */
  truncateFromEnd(endOffset: Offset): Promise<void> {
    return this.#changeHistoryDurably((history) => history.truncateFromEnd(endOffset))
  }

  /**
   * Drops the epochs entirely below the new log start offset. If only the start of the first epoch moves, the file is not
   * rewritten, because recovery repeats that change.
   */
  async truncateFromStart(startOffset: Offset): Promise<void> {
    const copy = new EpochHistory(this.#history.entries)
    if (!copy.truncateFromStart(startOffset)) return
    const { isSaved } = this
    const mustWrite = copy.entries.length < this.#history.entries.length
    if (mustWrite) await this.#file.write(encodeEpochs(copy.entries))
    this.#history.truncateFromStart(startOffset)
    if (mustWrite || isSaved) this.#savedEpochs = this.#history.entries
  }

  /** Applies the change to a copy and persists that first, so that memory never drops an epoch that is still in the file. */
  async #changeHistoryDurably(change: (history: EpochHistory) => boolean): Promise<void> {
    const copy = new EpochHistory(this.#history.entries)
    if (!change(copy)) return
    await this.#write(copy.entries)
    change(this.#history)
    this.#savedEpochs = this.#history.entries
  }

  async #write(entries: readonly EpochEntry[]): Promise<void> {
    await this.#file.write(encodeEpochs(entries))
    this.#savedEpochs = entries
  }
}

export function encodeEpochs(entries: readonly EpochEntry[]): unknown {
  return entries.map(({ epoch, startOffset }) => [epoch, startOffset])
}

/** @returns null if the data is not a list of ascending [epoch, start offset] pairs. */
export function decodeEpochs(data: unknown): EpochEntry[] | null {
  if (!Array.isArray(data)) return null
  const entries: EpochEntry[] = []
  let epochBefore: LeaderEpoch = -1
  let startBefore: Offset = -1
  for (const pair of data as unknown[]) {
    if (!Array.isArray(pair)) return null
    const [epoch, startOffset] = pair as unknown[]
    if (!isNonNegativeInteger(epoch) || !isNonNegativeInteger(startOffset)) return null
    if (epoch <= epochBefore || startOffset <= startBefore) return null
    entries.push({ epoch, startOffset })
    epochBefore = epoch
    startBefore = startOffset
  }
  return entries
}
