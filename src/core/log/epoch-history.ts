// The leader epochs of one log with their start offsets (Kafka: leader epoch cache). Two replicas compare their histories to find
// where their logs diverge (KIP-101, KIP-279). The partition log owns and persists the mutable instance.
import { assert, assertSafeInteger } from '../../base/assert.ts'
import { countWhile } from '../../base/collections.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'

/** Records from `startOffset` up to the start of the next entry were written by the leader of `epoch`. */
export interface EpochEntry {
  readonly epoch: LeaderEpoch
  readonly startOffset: Offset
}

/**
 * Where an epoch ends in a log. The epoch is needed too: with the end offset alone, two logs that diverged in different epochs
 * would truncate to the wrong offset (KIP-279).
 */
export interface EpochEnd {
  readonly epoch: LeaderEpoch
  readonly endOffset: Offset
}

export interface ReadonlyEpochHistory {
  /** -1 if the history is empty. */
  readonly latestEpoch: LeaderEpoch
  /** Epochs and start offsets both strictly ascend. The array is immutable; a change replaces it. */
  readonly entries: readonly EpochEntry[]

  /**
   * As Kafka's OffsetForLeaderEpoch: the largest known epoch not above `epoch`, and the start offset of the next one (the log end
   * offset for the latest). An epoch below the first entry is returned itself, and ends where that entry starts.
   * @returns null for -1, and for an epoch above the latest one.
   */
  endOffsetFor(epoch: LeaderEpoch, logEndOffset: Offset): EpochEnd | null

  /** The epoch of the record at an offset inside the log; -1 below the first entry. */
  epochAt(offset: Offset): LeaderEpoch
}

/** Each mutator returns whether the entries changed, so that the owner persists them only then. */
export class EpochHistory implements ReadonlyEpochHistory {
  #entries: readonly EpochEntry[]

  constructor(entries: readonly EpochEntry[]) {
    for (let i = 0; i < entries.length; i++) {
      checkEntry(entries[i]!)
      if (i > 0) checkOrder(entries[i - 1]!, entries[i]!)
    }
    this.#entries = entries.slice()
  }

  get latestEpoch(): LeaderEpoch {
    return this.#entries.at(-1)?.epoch ?? -1
  }

  get entries(): readonly EpochEntry[] {
    return this.#entries
  }

  endOffsetFor(epoch: LeaderEpoch, logEndOffset: Offset): EpochEnd | null {
    const latestEpoch = this.latestEpoch
    if (epoch < 0 || epoch > latestEpoch) return null
    if (epoch === latestEpoch) return { epoch, endOffset: logEndOffset }
    const next = this.#countWhile((entry) => entry.epoch <= epoch)
    return { epoch: this.#entries[next - 1]?.epoch ?? epoch, endOffset: this.#entries[next]!.startOffset }
  }

  epochAt(offset: Offset): LeaderEpoch {
    return this.#entries[this.#countWhile((entry) => entry.startOffset <= offset) - 1]?.epoch ?? -1
  }

  /**
   * Starts an epoch at an offset. Call before each append and at the start of each leadership, even one that writes nothing. A
   * call with the latest epoch is a no-op. A latest epoch that starts at the same offset has no records, and is replaced.
   */
  assign(epoch: LeaderEpoch, startOffset: Offset): boolean {
    const latest = this.#entries.at(-1)
    if (latest?.epoch === epoch) {
      // This assertion runs for every append, so its message is a constant rather than a template string.
      assert(startOffset >= latest.startOffset, 'the latest leader epoch begins beyond this offset')
      return false
    }
    const entry = { epoch, startOffset }
    checkEntry(entry)
    const kept = latest?.startOffset === startOffset ? this.#entries.slice(0, -1) : this.#entries
    // Check this even if the latest entry is being replaced: leader epochs never decrease.
    if (latest !== undefined) assert(epoch > latest.epoch, `leader epoch ${epoch} after ${latest.epoch}`)
    if (kept.length > 0) checkOrder(kept.at(-1)!, entry)
    this.#entries = [...kept, entry]
    return true
  }

  /**
   * Drops the epochs that start at or beyond the new log end offset; 0 clears the history. Call on every truncation, even if no
   * record is removed, or the follower's next fetch would again name an epoch that has no records.
   */
  truncateFromEnd(endOffset: Offset): boolean {
    const kept = this.#countWhile((entry) => entry.startOffset < endOffset)
    if (kept === this.#entries.length) return false
    this.#entries = this.#entries.slice(0, kept)
    return true
  }

  /** Drops the epochs entirely below the new log start offset, and moves the start of the first remaining one up to it. */
  truncateFromStart(startOffset: Offset): boolean {
    const passed = this.#countWhile((entry) => entry.startOffset <= startOffset)
    const covering = this.#entries[passed - 1]
    if (covering === undefined || (passed === 1 && covering.startOffset === startOffset)) return false
    this.#entries = [{ epoch: covering.epoch, startOffset }, ...this.#entries.slice(passed)]
    return true
  }

  /**
   * Adds the epochs before the first entry, from another copy of the log that ends at `olderEndOffset`. Does nothing if that copy
   * does not reach the first entry, or contradicts it.
   */
  prepend(older: readonly EpochEntry[], olderEndOffset: Offset, logEndOffset: Offset): boolean {
    const first = this.#entries[0]
    const knownFrom = first?.startOffset ?? logEndOffset
    const added = older.filter(({ startOffset }) => startOffset < knownFrom)
    const last = added.at(-1)
    if (last === undefined || olderEndOffset < knownFrom) return false
    if (first !== undefined && last.epoch > first.epoch) return false
    this.#entries = [...added, ...this.#entries.slice(last.epoch === first?.epoch ? 1 : 0)]
    return true
  }

  /** Binary search; the predicate must hold for a prefix of the entries. */
  #countWhile(condition: (entry: EpochEntry) => boolean): number {
    return countWhile(this.#entries.length, (i) => condition(this.#entries[i]!))
  }
}

/** Where the records of epochs after `epoch` begin; undefined if there is no such epoch, or `epoch` is -1. */
export function startOfLaterEpochs(entries: readonly EpochEntry[], epoch: LeaderEpoch): Offset | undefined {
  return epoch < 0
    ? undefined
    : entries[entries.findLastIndex((entry) => entry.epoch <= epoch) + 1]?.startOffset
}

/**
 * Where the records begin that were written after a forced recovery. The recovery raised the leader epoch of every partition to
 * `recoveryEpoch`. So a partition whose current `leaderEpoch` is lower was created afterwards, and all its records are newer.
 */
export function endOffsetAtRecovery(
  log: {
    readonly entries: readonly EpochEntry[]
    readonly logStartOffset: Offset
    readonly logEndOffset: Offset
  },
  { leaderEpoch, recoveryEpoch }: { readonly leaderEpoch: LeaderEpoch; readonly recoveryEpoch: LeaderEpoch },
): Offset {
  if (leaderEpoch < recoveryEpoch) return log.logStartOffset
  return Math.max(log.logStartOffset, startOfLaterEpochs(log.entries, recoveryEpoch - 1) ?? log.logEndOffset)
}

function checkEntry(entry: EpochEntry): void {
  assertSafeInteger(entry.epoch, 'a leader epoch')
  assertSafeInteger(entry.startOffset, 'the start offset of a leader epoch')
  assert(entry.epoch >= 0, `a leader epoch must not be negative, got ${entry.epoch}`)
  assert(entry.startOffset >= 0, `a leader epoch must not start at ${entry.startOffset}`)
}

function checkOrder(before: EpochEntry, after: EpochEntry): void {
  assert(after.epoch > before.epoch, `leader epoch ${after.epoch} after ${before.epoch}`)
  assert(
    after.startOffset > before.startOffset,
    `leader epoch ${after.epoch} starts at ${after.startOffset}, not beyond ${before.startOffset}`,
  )
}
