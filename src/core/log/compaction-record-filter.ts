// Decides which records a compaction keeps: the latest record of each key, and a tombstone or transaction marker until it has expired. If
// in doubt a record is kept, which only costs space.

import type { RecordCursor } from '../../formats/record/record-cursor.ts'
import type { Offset } from '../../model/ids.ts'
import { COMPACTION_KEY_MAX_BYTES } from '../../model/limits.ts'
import type { KeyMap, KeySlice } from './key-map.ts'

export interface FinishedCompaction {
  /** The exclusive end of the compacted offsets. */
  readonly below: Offset
  /** When the compaction ended, in Unix milliseconds. */
  readonly atMs: number
}

/** The granularity of tombstone expiry: a tombstone may be kept up to delete.retention.ms / 32 longer. */
const TOMBSTONE_EXPIRY_TIME_BUCKETS = 32

interface CompactionRecordFilterOptions {
  /** The latest offset of each key in the dirty part of the log. */
  readonly keys: KeyMap
  /** The key map covers only offsets below this; all later records are kept. */
  readonly keyMapEndOffset: Offset
  /** Tombstones and transaction markers below this offset may be removed. */
  readonly removableBelow: Offset
}

export class CompactionRecordFilter {
  readonly #options: CompactionRecordFilterOptions
  #sawUnreadableBatch = false
  #firstExpiringOffset: Offset | null = null

  constructor(options: CompactionRecordFilterOptions) {
    this.#options = options
  }

  /**
   * Call for a batch that cannot be decoded and is kept whole. It may hold older values of any key, which would reappear if later
   * tombstones were removed, so those are kept too.
   */
  markUnreadableBatch(): void {
    this.#sawUnreadableBatch = true
  }

  /** The first tombstone or marker that was kept for a later compaction to remove. */
  get firstExpiringOffset(): Offset | null {
    return this.#firstExpiringOffset
  }

  /** Call for each record in offset order, from the log start offset on. */
  keeps(record: RecordCursor): boolean {
    const { keys, keyMapEndOffset } = this.#options
    if (!hasCompactableKey(record) || record.offset >= keyMapEndOffset) return true
    if (keys.latestOffset(keySlice(record)) > record.offset) return false
    const isTombstone = record.valueBytes < 0
    return !isTombstone || this.#sawUnreadableBatch || this.keepsExpiring(record.offset)
  }

  /** Whether it is too early to remove the tombstone or marker at this offset. Call in offset order. */
  keepsExpiring(offset: Offset): boolean {
    const { removableBelow, keyMapEndOffset } = this.#options
    if (offset < removableBelow) return false
    if (offset < keyMapEndOffset) this.#firstExpiringOffset ??= offset
    return true
  }
}

/** Records without a key (written before the topic was compacted) or with a very long key are never removed. */
export function hasCompactableKey({ keyBytes }: RecordCursor): boolean {
  return keyBytes >= 0 && keyBytes <= COMPACTION_KEY_MAX_BYTES
}

export function keySlice({ bytes, keyPosition, keyBytes }: RecordCursor): KeySlice {
  return { bytes, position: keyPosition, length: keyBytes }
}

/**
 * The offset below which tombstones and markers have expired: a compaction that ended at least delete.retention.ms ago has left
 * no record that needs them, and consumers have had that long to read them.
 * @param cleanings oldest first.
 * @param at `nowMs` is null while the wall clock is not trusted; no tombstone is removed then.
 */
export function expiredTombstonesEndOffset(
  cleanings: readonly FinishedCompaction[],
  at: { readonly nowMs: number | null; readonly deleteRetentionMs: number },
): Offset {
  let below = 0
  if (at.nowMs === null) return below
  for (const cleaning of cleanings) {
    if (at.nowMs - cleaning.atMs >= at.deleteRetentionMs) below = Math.max(below, cleaning.below)
  }
  return below
}

/**
 * Adds a finished compaction to the history that times tombstone expiry. Two kinds of entries are dropped, which can only delay the removal
 * of tombstones: those that end below `horizon`, the offset up to which tombstones have expired already, and the last entry if it has not
 * expired and is very close in time to the one before it.
 */
export function addFinishedCompaction(
  cleanings: readonly FinishedCompaction[],
  {
    cleaning,
    deleteRetentionMs,
  }: { readonly cleaning: FinishedCompaction; readonly deleteRetentionMs: number },
): readonly FinishedCompaction[] {
  const horizon = expiredTombstonesEndOffset(cleanings, { nowMs: cleaning.atMs, deleteRetentionMs })
  const kept = cleanings.filter(({ below }) => below >= horizon)
  const [last, before] = [kept.at(-1), kept.at(-2)]
  const isTooClose =
    last !== undefined &&
    before !== undefined &&
    last.atMs - before.atMs < deleteRetentionMs / TOMBSTONE_EXPIRY_TIME_BUCKETS &&
    last.below > horizon
  return [...(isTooClose ? kept.slice(0, -1) : kept), cleaning]
}
