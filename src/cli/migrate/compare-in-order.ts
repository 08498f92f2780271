// For `vltava migrate verify`: compares a partition on the source cluster with MirrorMaker's copy on the target, record by record. The
// offsets of the two logs differ, so records are matched by their digests.
//
// The copy is equal if the target has all of the source's records in order, and each of its other records is one of these:
// - A duplicate of an earlier record, which MirrorMaker copied again after a restart.
// - An old record before the first match, which the source's retention may have deleted. Nothing is left to compare it with, so it counts
//   as unverified.
// The target may lack only the source's oldest records if they have expired, and the duplicates that `sourceDuplicatesBefore` allows.
//
// The comparison also translates each group's committed offset into the target offset of the group's first unread record.
//
// A digest is a hash of a record's key, value, headers and timestamp. The result counts old records that retention has deleted on the other
// side as `trimmed`. `isExpired` says whether the source's own retention, by age or by size, is due to delete such records.

import { plural } from '../../base/display.ts'
import { MIGRATE_DUPLICATE_WINDOW_RECORDS } from '../../model/limits.ts'
import {
  type Comparison,
  DeletionBudget,
  doubtAboutOldRecord,
  EMPTY_TALLY,
  extendHash,
  isExpired,
  type LogReader,
  type PartitionPair,
  type RecordDigest,
  shortHash,
  type Tally,
} from './comparison.ts'

/** The state after a match, from which a later comparison of the same, longer logs can continue. */
interface Checkpoint extends Tally {
  readonly sourceOffset: number
  readonly targetOffset: number
  /** The digest of the last match. */
  readonly lastDigest: string | null
  /**
   * The offset of a record after the first match that only the target has. It counts as an old record only if the source's first record
   * occurs again after it; otherwise the logs differ.
   */
  readonly strayOffset: number | null
}

export interface OrderedComparison extends Comparison {
  /** In ascending order: a checkpoint before each committed offset, and one at the last match. */
  readonly checkpoints: readonly Checkpoint[]
  /** The translations of committed offsets that stay the same however the logs grow. */
  readonly settled: ReadonlyMap<number, number | null>
}

interface OrderOptions {
  /** A result for the same logs with the same start offsets, so that only new records are read. */
  readonly previous?: OrderedComparison | undefined
  /**
   * Set when Vltava is copied back to Kafka. Below this offset, the source may have duplicates from the first copy, which the target lacks.
   */
  readonly sourceDuplicatesBefore?: number | undefined
  /** How many of the latest records are remembered to recognize duplicates. */
  readonly windowRecords?: number
}

export async function compareInOrder(
  pair: PartitionPair,
  options: OrderOptions = {},
): Promise<OrderedComparison> {
  const resumed = await resume(pair, options)
  // A duplicate of a record before the checkpoint looks like a foreign record, so only a full read can find a difference.
  if (resumed !== null && resumed.status !== 'different') return resumed
  const fromStart = (): Promise<OrderedComparison> => new Matcher(pair, options).run()
  // If the target has deleted records too, either log may reach back further. Try the likelier case first. If that finds no clear match,
  // try the other one, and keep the better result.
  if (pair.target.startOffset === 0) return await fromStart()

  const fromTargetStart = (): Promise<OrderedComparison> => new Matcher(pair, options).runFromTargetStart()
  const sourceFirst = await new Cursor(pair.source, pair.source.startOffset).next()
  const targetFirst = await new Cursor(pair.target, pair.target.startOffset).next()
  // Timestamps need not ascend, so they only suggest which side reaches back further.
  const isSourceOlder = (sourceFirst?.timestampMs ?? Infinity) < (targetFirst?.timestampMs ?? Infinity)
  const first = await (isSourceOlder ? fromTargetStart() : fromStart())
  if (first.status === 'equal' || (first.status === 'behind' && first.matched > 0)) return first
  const second = await (isSourceOlder ? fromStart() : fromTargetStart())
  const isSecondBetter =
    second.status === 'equal' || (first.matched === 0 && (second.matched > 0 || isSourceOlder))
  return isSecondBetter ? second : first
}

/** Continues the previous comparison from a checkpoint before all untranslated offsets. Resolves to null if there is no such checkpoint. */
async function resume(pair: PartitionPair, options: OrderOptions): Promise<OrderedComparison | null> {
  const { previous } = options
  if (previous === undefined || previous.status === 'different') return null
  const lowest = Math.min(...pair.committedOffsets.filter((offset) => !previous.settled.has(offset)))
  const at = previous.checkpoints.findLastIndex(({ sourceOffset }) => sourceOffset <= lowest)
  const checkpoint = previous.checkpoints[at]
  if (checkpoint === undefined) return null
  if (checkpoint.sourceOffset > pair.source.endOffset || checkpoint.targetOffset > pair.target.endOffset)
    return null
  const settled = new Map([...previous.settled].filter(([offset]) => pair.committedOffsets.includes(offset)))
  const result = await new Matcher(pair, options, checkpoint, settled).run()
  // Each group needs only the last checkpoint before its offset.
  const all = [...previous.checkpoints.slice(0, at + 1), ...result.checkpoints]
  const needed = [...pair.committedOffsets, Infinity].map((offset) =>
    all.findLast((one) => one.sourceOffset <= offset),
  )
  return { ...result, checkpoints: all.filter((one) => needed.includes(one)) }
}

/** Walks both logs with one cursor each. Equal records advance both cursors, and a duplicate or an old record advances only its own. */
class Matcher {
  readonly #pair: PartitionPair
  readonly #sourceDuplicatesBefore: number
  readonly #seen: RecentDigests
  readonly #source: Cursor
  readonly #target: Cursor
  readonly #state: { -readonly [Field in keyof Checkpoint]: Checkpoint[Field] }
  readonly #settled: Map<number, number | null>
  /** The committed offsets that the source's cursor has not reached, in descending order. */
  readonly #upcoming: number[]
  readonly #checkpoints: Checkpoint[] = []
  #lastMatch: Checkpoint | null = null
  /** The last record that the target's cursor has passed. It differs from the last match while MirrorMaker is partway through a repeat. */
  #lastTargetDigest: string | null
  /** Counts the old records of the target, and objects once they are more than the source has offsets before its start. */
  readonly #deletionBudget: DeletionBudget
  /** The digest of the first match; null before it, and in a run that resumes from a checkpoint. */
  #firstDigest: string | null = null
  /** The timestamp that all matches so far share; null before the first match, and once they differ. */
  #firstTimestampMs: number | null = null
  #matchedBytes = 0

  constructor(
    pair: PartitionPair,
    options: OrderOptions,
    from?: Checkpoint,
    settled = new Map<number, number | null>(),
  ) {
    const { source, target } = pair
    this.#pair = pair
    this.#deletionBudget = new DeletionBudget(source.startOffset)
    this.#sourceDuplicatesBefore = options.sourceDuplicatesBefore ?? 0
    this.#seen = new RecentDigests(options.windowRecords ?? MIGRATE_DUPLICATE_WINDOW_RECORDS)
    this.#state = from
      ? { ...from }
      : {
          ...EMPTY_TALLY,
          sourceOffset: source.startOffset,
          targetOffset: target.startOffset,
          lastDigest: null,
          strayOffset: null,
        }
    this.#source = new Cursor(source, this.#state.sourceOffset)
    this.#target = new Cursor(target, this.#state.targetOffset)
    this.#lastTargetDigest = this.#state.lastDigest
    this.#settled = settled
    this.#upcoming = [...new Set(pair.committedOffsets)]
      .filter((one) => !settled.has(one))
      .sort((a, b) => b - a)
  }

  /** For a target whose retention is ahead: skips the source's records before the target's first one. They must have expired. */
  async runFromTargetStart(): Promise<OrderedComparison> {
    const first = await this.#target.peek()
    let newestMs = -1
    for (let record = await this.#source.peek(); record !== null && record.digest !== first?.digest; ) {
      newestMs = Math.max(newestMs, record.timestampMs)
      this.#seen.add(record.digest)
      this.#translate(record, null)
      this.#state.sourceRecords++
      this.#state.trimmed++
      await this.#source.next()
      record = await this.#source.peek()
    }
    const skipped = this.#state.trimmed
    if (first !== null && (await this.#source.peek()) === null)
      return await this.#finish('different', "the source lacks the target's first record")
    const result = await this.run()
    if (skipped === 0 || result.status === 'different' || isExpired(this.#pair, newestMs, this.#matchedBytes))
      return result
    const detail = `the target lacks the oldest ${plural(skipped, 'record')}, which the source still retains`
    // While the copy is behind, more bytes may yet put these records beyond retention.bytes.
    const status = result.status === 'behind' || first === null ? 'behind' : 'different'
    return { ...result, status, detail, checkpoints: [] }
  }

  /**
   * Each step tries, in this order: a match, a duplicate on the source, and a duplicate or an old record on the target. The walk ends when
   * none applies. A record that is then left on the target makes the logs `different`, and one that is left only on the source makes the
   * copy `behind`.
   */
  async run(): Promise<OrderedComparison> {
    const state = this.#state
    let source = await this.#source.peek()
    let target = await this.#target.peek()
    for (; ; source = await this.#source.peek(), target = await this.#target.peek()) {
      // The source's first record occurs again, so the stray record lay before the real start of the copy.
      if (target?.digest === this.#firstDigest) state.strayOffset = null
      if (source !== null && source.digest === target?.digest) {
        this.#match(source, target)
        this.#source.skip()
        this.#target.skip()
      } else if (source !== null && source.offset < this.#sourceDuplicatesBefore && this.#isRepeat(source)) {
        state.sourceRecords++
        state.duplicates++
        this.#source.skip()
      } else if (target !== null && this.#skipExtra(target, source)) this.#target.skip()
      else break
    }
    if (target !== null) {
      const expected =
        source === null ? 'is not on the source' : `differs from offset ${source.offset} of the source`
      return await this.#finish(
        'different',
        `the record at offset ${target.offset} of the target ${expected}`,
      )
    }
    if (source !== null)
      return await this.#finish('behind', `the copy has not reached offset ${source.offset} of the source`)
    if (state.matched > 0 && this.#lastTargetDigest !== state.lastDigest)
      return await this.#finish('behind', 'MirrorMaker is still repeating records after a restart')
    if (state.strayOffset !== null)
      return await this.#finish(
        'different',
        `the record at offset ${state.strayOffset} of the target is not on the source`,
      )
    return await this.#finish('equal', '')
  }

  #isRepeat(record: RecordDigest): boolean {
    return this.#state.matched > 0 && this.#seen.has(record.digest)
  }

  #match(source: RecordDigest, target: RecordDigest): void {
    const state = this.#state
    // This match passes a committed offset, so keep the previous match as the checkpoint before it.
    if ((this.#upcoming.at(-1) ?? Infinity) <= source.offset && this.#lastMatch !== null)
      this.#checkpoints.push(this.#lastMatch)
    this.#translate(source, target.offset)
    if (state.matched === 0) this.#firstDigest = source.digest
    if (state.matched === 0) this.#firstTimestampMs = source.timestampMs
    else if (this.#firstTimestampMs !== source.timestampMs) this.#firstTimestampMs = null
    state.matched++
    state.sourceRecords++
    state.targetRecords++
    // The multiplier 31 makes the hashes depend on the order of the records. They are only displayed.
    state.sourceHash = extendHash(state.sourceHash, source.digest, 31)
    state.targetHash = extendHash(state.targetHash, target.digest, 31)
    state.sourceOffset = source.offset + 1
    state.targetOffset = target.offset + 1
    state.lastDigest = source.digest
    this.#lastMatch = { ...state }
    this.#lastTargetDigest = target.digest
    this.#matchedBytes += source.sizeBytes
    this.#seen.add(source.digest)
  }

  /**
   * Translates the remaining committed offsets at or before `record` into `targetOffset`. `record` is the first that those groups have not
   * read, and `targetOffset` is null if the target lacks it.
   */
  #translate(record: RecordDigest, targetOffset: number | null): void {
    while ((this.#upcoming.at(-1) ?? Infinity) <= record.offset)
      this.#settled.set(this.#upcoming.pop()!, targetOffset)
  }

  /**
   * Counts a record that only the target has as a duplicate or an old record. Returns false if it is neither. If the source's retention
   * cannot explain an old record, `doubt` gets a sentence that says why.
   */
  #skipExtra(record: RecordDigest, nextOnSource: RecordDigest | null): boolean {
    const state = this.#state
    // Records of one millisecond can be identical, so the first matches may have come too early.
    const isAtHead = state.matched === 0 || record.timestampMs === this.#firstTimestampMs
    if (this.#isRepeat(record)) state.duplicates++
    else if (isAtHead && this.#pair.source.startOffset > 0) {
      const firstTimestampMs = this.#firstTimestampMs ?? nextOnSource?.timestampMs ?? null
      state.doubt ||=
        doubtAboutOldRecord(this.#pair, record, firstTimestampMs) || this.#deletionBudget.take(record)
      if (state.matched > 0) state.strayOffset ??= record.offset
      state.trimmed++
      state.unverified++
      this.#seen.add(record.digest)
    } else return false
    state.targetRecords++
    this.#lastTargetDigest = record.digest
    return true
  }

  /** Counts and hashes what is left of both logs. A committed offset that was not reached translates into the end of the target. */
  async #finish(status: Comparison['status'], detail: string): Promise<OrderedComparison> {
    const state = this.#state
    let hasGap = false
    for (let record = await this.#source.next(); record !== null; record = await this.#source.next()) {
      state.sourceRecords++
      state.sourceHash = extendHash(state.sourceHash, record.digest, 31)
      // The target's records were taken for older ones, but the source has them too.
      hasGap ||= status === 'behind' && state.matched === 0 && record.digest === this.#lastTargetDigest
    }
    for (let record = await this.#target.next(); record !== null; record = await this.#target.next()) {
      state.targetRecords++
      state.targetHash = extendHash(state.targetHash, record.digest, 31)
    }
    const atEnd = this.#upcoming.map((offset) => [offset, this.#pair.target.endOffset] as const)
    return {
      ...state,
      ...(hasGap
        ? { status: 'different', detail: "the target lacks the source's first record" }
        : { status, detail }),
      translations: new Map([...this.#settled, ...atEnd]),
      settled: this.#settled,
      checkpoints: this.#lastMatch === null ? [] : [...this.#checkpoints, this.#lastMatch],
    }
  }
}

class Cursor {
  readonly #chunks: AsyncIterator<readonly RecordDigest[]>
  #chunk: readonly RecordDigest[] = []
  #index = 0

  constructor(log: LogReader, from: number) {
    this.#chunks = log.read(from)[Symbol.asyncIterator]()
  }

  /** null at the end of the log. */
  async peek(): Promise<RecordDigest | null> {
    while (this.#index >= this.#chunk.length) {
      const next = await this.#chunks.next()
      if (next.done === true) return null
      this.#chunk = next.value
      this.#index = 0
    }
    return this.#chunk[this.#index]!
  }

  /** Moves past the record that `peek` returned. */
  skip(): void {
    this.#index++
  }

  async next(): Promise<RecordDigest | null> {
    const record = await this.peek()
    this.skip()
    return record
  }
}

/**
 * Remembers the digests of the latest records in a ring of short hashes, to recognize duplicates. Duplicates come in runs, so a search
 * starts where the previous one ended, and is usually over at once.
 */
class RecentDigests {
  readonly #capacity: number
  readonly #ring: number[] = []
  #addedCount = 0
  #searchFrom = 0

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  add(digest: string): void {
    this.#ring[this.#addedCount++ % this.#capacity] = shortHash(digest)
  }

  has(digest: string): boolean {
    const hash = shortHash(digest)
    let at = this.#ring.indexOf(hash, this.#searchFrom)
    if (at < 0) at = this.#ring.lastIndexOf(hash, this.#searchFrom)
    if (at >= 0) this.#searchFrom = at
    return at >= 0
  }
}
