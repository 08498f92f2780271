// For `vltava migrate verify`: compares a compacted partition on the source cluster with its copy on the target. The two clusters compact
// at different times, so only the latest record of each key must be the same. The comparison also translates each group's committed offset
// into the target offset from which the group would skip nothing.
//
// A record's `digest` is a hash of its key, value, headers and timestamp, and `shortHash` is the first 48 bits of a digest. A record that
// only the target has is *unverified*: the source may have deleted it, but nothing proves that. A *doubt* is a sentence that says why a
// deletion cannot explain such a record, and is empty if there is none. A `DeletionBudget` returns a doubt once it has taken more distinct
// records than the source can have deleted.

import { countWhile } from '../../base/collections.ts'
import { plural } from '../../base/display.ts'
import { MIGRATE_DUPLICATE_WINDOW_RECORDS, MIGRATE_KEYS_PER_PASS_MAX } from '../../model/limits.ts'
import {
  type Comparison,
  DeletionBudget,
  doubtAboutOldRecord,
  EMPTY_TALLY,
  extendHash,
  isExpired,
  type PartitionPair,
  type RecordDigest,
  shortHash,
  type Tally,
} from './comparison.ts'

/** A part of the partition's keys that fits into memory: those whose hash, divided by `modulus`, leaves `remainder`. */
interface Shard {
  readonly modulus: number
  readonly remainder: number
}

type LatestByKey = Map<string, RecordDigest>

/** Summarises the latest records of a set of keys. */
interface KeyRange {
  count: number
  minOffset: number
  maxOffset: number
  newestMs: number
  /** The offset of the record with that timestamp. */
  newestOffset: number
}

/** A partition with more than `keysMax` keys is read several times, each time for a part of its keys. */
export async function compareByKey(
  pair: PartitionPair,
  keysMax = MIGRATE_KEYS_PER_PASS_MAX,
): Promise<Comparison> {
  const totals = new KeyTotals(pair)
  const shards: Shard[] = [{ modulus: 1, remainder: 0 }]
  for (let shard = shards.pop(); shard !== undefined; shard = shards.pop()) {
    const source = await readLatest(pair, 'source', shard, keysMax, totals)
    const target =
      typeof source === 'number' ? source : await readLatest(pair, 'target', shard, keysMax, totals)
    if (typeof target === 'number') shards.push(...splitShard(shard, target))
    else totals.add(source as LatestByKey, target)
  }
  return totals.result()
}

/** For example, the shard "1 modulo 2" splits into 1, 3 and 5 modulo 6. */
function splitShard({ modulus, remainder }: Shard, parts: number): Shard[] {
  return Array.from({ length: parts }, (_, i) => ({
    modulus: modulus * parts,
    remainder: remainder + i * modulus,
  }))
}

const SPLIT_PARTS_MAX = 16

/**
 * Reads one side's log, and returns the latest record of each key in the shard. If the shard has more than `keysMax` keys, it returns the
 * number of parts to split the shard into instead.
 */
async function readLatest(
  pair: PartitionPair,
  side: 'source' | 'target',
  { modulus, remainder }: Shard,
  keysMax: number,
  totals: KeyTotals,
): Promise<LatestByKey | number> {
  const log = pair[side]
  const latest: LatestByKey = new Map()
  for await (const chunk of log.read(log.startOffset))
    for (const record of chunk) {
      totals.locateCommitted(side, record)
      totals.unmatched.add(side, record)
      if (shortHash(record.keyDigest) % modulus !== remainder) continue
      if (latest.set(record.keyDigest, record).size <= keysMax) continue
      // Estimate all keys from the part of the log that has filled the map, with a margin of a quarter.
      const shareRead = (record.offset + 1 - log.startOffset) / (log.endOffset - log.startOffset)
      return Math.min(SPLIT_PARTS_MAX, Math.floor(1.25 / shareRead) + 1)
    }
  return latest
}

/** Adds up the comparisons of all shards into the result for the partition. */
class KeyTotals {
  readonly unmatched: UnmatchedRecords
  readonly #pair: PartitionPair
  readonly #tally: { -readonly [Field in keyof Tally]: Tally[Field] } = { ...EMPTY_TALLY }
  /** The keys by outcome. `#changed` has those that both sides have, with different latest records. */
  readonly #changed = emptyRange()
  readonly #onlyOnSource = emptyRange()
  readonly #onlyOnTarget = emptyRange()
  readonly #matchedOnSource = emptyRange()
  #firstMatchOnTarget = Infinity
  #matchedBytes = 0
  /** The target offset for each committed offset of the source; null if the target lacks a record that the group has yet to read. */
  readonly #translations: Map<number, number | null>
  /** The committed offsets whose first unread record has not been seen, in descending order. */
  readonly #upcoming: number[]
  /** The other committed offsets, by the digest of their first unread record on the source. */
  readonly #committedByFirstUnread = new Map<string, number[]>()

  constructor(pair: PartitionPair) {
    this.#pair = pair
    this.unmatched = new UnmatchedRecords(pair)
    this.#translations = new Map(pair.committedOffsets.map((offset) => [offset, pair.target.endOffset]))
    this.#upcoming = [...this.#translations.keys()].sort((a, b) => b - a)
  }

  /**
   * A group resumes at its first unread record if the target still has it, even if a later record has the same key. Reading the source
   * notes that record's digest, and reading the target finds its copy.
   */
  locateCommitted(side: 'source' | 'target', { offset, digest }: RecordDigest): void {
    const waiting = this.#committedByFirstUnread
    if (side === 'target') for (const committed of waiting.get(digest) ?? []) this.#limit(committed, offset)
    else
      while ((this.#upcoming.at(-1) ?? Infinity) <= offset)
        waiting.set(digest, [...(waiting.get(digest) ?? []), this.#upcoming.pop()!])
  }

  /**
   * Compares the keys of one shard. A tombstone counts as an absent key. A group must resume no later than the copy of any key's latest
   * record that it has not read.
   */
  add(source: LatestByKey, target: LatestByKey): void {
    const tally = this.#tally
    for (const [key, record] of source) {
      const copy = target.get(key)
      const isSame = copy?.digest === record.digest
      for (const committed of this.#translations.keys())
        if (committed <= record.offset) this.#limit(committed, isSame ? copy.offset : null)
      if (isSame) {
        note(this.#matchedOnSource, record)
        this.#firstMatchOnTarget = Math.min(this.#firstMatchOnTarget, copy.offset)
        this.#matchedBytes += record.sizeBytes
        if (!record.isTombstone) tally.matched++
      } else if (copy === undefined) {
        if (!record.isTombstone) note(this.#onlyOnSource, record)
      } else if (!(record.isTombstone && copy.isTombstone)) note(this.#changed, record)
      if (record.isTombstone) continue
      tally.sourceRecords++
      // With the multiplier 1, the hash does not depend on the order of the keys. It is only displayed.
      tally.sourceHash = extendHash(tally.sourceHash, record.digest, 1)
    }
    for (const [key, record] of target) {
      if (record.isTombstone) continue
      if (!source.has(key)) note(this.#onlyOnTarget, record)
      tally.targetRecords++
      tally.targetHash = extendHash(tally.targetHash, record.digest, 1)
    }
  }

  /**
   * A key is `trimmed` if retention explains why one side lacks it, `stale` if the target lacks its latest record, and `foreign` if only
   * the target has it. Stale and foreign keys make the partition unequal.
   */
  result(): Comparison {
    const pair = this.#pair
    const [onSource, onTarget, matched] = [this.#onlyOnSource, this.#onlyOnTarget, this.#matchedOnSource]
    // With "compact,delete", either side may have deleted whole old segments that the other still has.
    // `isExpired` says whether the source's own retention, by age or by size, is due to delete those records too.
    const isTargetTrimmed =
      pair.target.startOffset > 0 &&
      onSource.maxOffset < matched.minOffset &&
      isExpired(pair, onSource.newestMs, this.#matchedBytes)
    const isSourceTrimmed =
      pair.retention !== null && pair.source.startOffset > 0 && onTarget.maxOffset < this.#firstMatchOnTarget
    const trimmed = (isTargetTrimmed ? onSource.count : 0) + (isSourceTrimmed ? onTarget.count : 0)
    const stale = this.#changed.count + (isTargetTrimmed ? 0 : onSource.count)
    const staleFrom = Math.min(this.#changed.minOffset, isTargetTrimmed ? Infinity : onSource.minOffset)
    const foreign = isSourceTrimmed ? 0 : onTarget.count
    const { count: unverified, firstSourceTimestampMs } = this.unmatched
    const newestOldKey = { offset: onTarget.newestOffset, timestampMs: onTarget.newestMs }
    const doubt =
      this.unmatched.doubt ||
      (isSourceTrimmed && onTarget.count > 0
        ? doubtAboutOldRecord(pair, newestOldKey, firstSourceTimestampMs)
        : '')
    const base = { ...this.#tally, trimmed, unverified, doubt, translations: this.#translations }
    if (stale > 0) {
      const detail = `the target lacks the latest record of ${plural(stale, 'key')}, from offset ${staleFrom} of the source`
      // MirrorMaker copies in order, so it has passed these records if a later one has arrived.
      return { ...base, status: staleFrom > matched.maxOffset ? 'behind' : 'different', detail }
    }
    if (foreign === 0) return { ...base, status: 'equal', detail: '' }
    const detail = `the source lacks ${plural(foreign, 'key')} of the target, the first at offset ${onTarget.minOffset} there`
    return { ...base, status: 'different', detail }
  }

  /**
   * Lowers the translation of a committed offset to at most `targetOffset`. Null means that the target lacks an unread record, and is
   * final.
   */
  #limit(committed: number, targetOffset: number | null): void {
    const current = this.#translations.get(committed)!
    this.#translations.set(
      committed,
      current === null || targetOffset === null ? null : Math.min(current, targetOffset),
    )
  }
}

function emptyRange(): KeyRange {
  return { count: 0, minOffset: Infinity, maxOffset: -1, newestMs: -1, newestOffset: -1 }
}

function note(keys: KeyRange, { offset, timestampMs }: RecordDigest): void {
  keys.count++
  keys.minOffset = Math.min(keys.minOffset, offset)
  keys.maxOffset = Math.max(keys.maxOffset, offset)
  if (timestampMs > keys.newestMs || (timestampMs === keys.newestMs && offset > keys.newestOffset))
    keys.newestOffset = offset
  keys.newestMs = Math.max(keys.newestMs, timestampMs)
}

/**
 * Counts the records that only the target has. They can be superseded values, tombstones, or keys that the source lacks. Comparing the
 * latest record of each key misses the first two kinds, but a consumer that reads from the start sees them.
 */
class UnmatchedRecords {
  count = 0
  /** Why one of them does not look like a record that the source has compacted away; empty if all do. */
  doubt = ''
  firstSourceTimestampMs: number | null = null
  readonly #pair: PartitionPair
  readonly #nextOffset = { source: 0, target: 0 }
  #sourceRecords = 0
  #newestSourceMs = -Infinity
  #unsorted: number[] = []
  #sorted: Float64Array | null = null
  #budget: DeletionBudget | null = null

  constructor(pair: PartitionPair) {
    this.#pair = pair
  }

  /** The caller must add all records of the source before any of the target. A log may be read again; each record counts once. */
  add(side: 'source' | 'target', record: RecordDigest): void {
    if (record.offset < this.#nextOffset[side]) return
    this.#nextOffset[side] = record.offset + 1
    if (side === 'target') {
      this.#addFromTarget(record)
      return
    }
    this.firstSourceTimestampMs ??= record.timestampMs
    this.#newestSourceMs = Math.max(this.#newestSourceMs, record.timestampMs)
    if (++this.#sourceRecords <= MIGRATE_DUPLICATE_WINDOW_RECORDS)
      this.#unsorted.push(shortHash(record.digest))
  }

  #addFromTarget(record: RecordDigest): void {
    if (this.#sorted === null) {
      this.#sorted = Float64Array.from(this.#unsorted).sort()
      this.#unsorted = []
    }
    if (includes(this.#sorted, shortHash(record.digest))) return
    this.count++
    const { source, retention } = this.#pair
    const isExpired = record.timestampMs < (retention?.expiredBeforeMs ?? -Infinity)
    if (record.timestampMs > this.#newestSourceMs && !isExpired)
      this.doubt ||= `the record at offset ${record.offset} of the target is newer than all records of the source`
    // The source's records beyond the limit are unknown here, so their copies count as unverified, and must not raise a doubt.
    this.#budget ??= new DeletionBudget(source.endOffset - this.#sorted.length)
    this.doubt ||= this.#budget.take(record)
  }
}

function includes(sorted: Float64Array, value: number): boolean {
  const index = countWhile(sorted.length, (i) => sorted[i]! < value)
  return sorted[index] === value
}
