// The runs of a key index: their file format, the search in one, their Bloom filters, and which to keep, merge or build again. A *run* is
// an immutable file with the sorted entries of one range of offsets. Lists of runs are oldest first.
//
// A run consists of 4 KiB blocks in the machine's byte order: a header block, and then blocks of 170 entries. The last word of a block is
// its CRC-32C, seeded with the run's id and the block's number, so that a block in the wrong place fails the check too. The header has
// fences: samples of the sorted hashes, which tell a search where to begin. A release that cannot read a run builds it again from the log.
//
// A key index finds the records of a key in one partition's log. An *entry* stands for one record, in six 32-bit words: the hash of the key
// or id, the offset, and where the record lies in its batch. Its first two words are the `high` and the `low` of the hash.
import { countWhile } from '../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import {
  compareToHash,
  ENTRY_WORDS,
  HASH_SEED_WORDS,
  type KeyEntry,
  type KeyHash,
  offsetAt,
  readEntry,
} from './key-entry.ts'

const BLOCK_BYTES = 4096
export const BLOCK_WORDS = BLOCK_BYTES / 4
export const BLOCK_ENTRIES = Math.floor((BLOCK_WORDS - 1) / ENTRY_WORDS)
/** The blocks of entries are numbered from 0. */
export const HEADER_BLOCK = -1

const FORMAT = 0x4b455901
const NUMBER_FIELDS = [
  'startOffset',
  'endOffset',
  'leaderEpoch',
  'cleanedBelow',
  'count',
  'fenceStride',
] as const
const NUMBERS_WORD = 2
const SEED_WORD = NUMBERS_WORD + 2 * NUMBER_FIELDS.length
const FENCES_WORD = SEED_WORD + HASH_SEED_WORDS
/** The number of fences that fit into the header. With them, a search among millions of entries rarely needs a third block. */
export const FENCES_MAX = BLOCK_WORDS - 1 - FENCES_WORD

export interface RunDescription extends OffsetRange {
  /** The leader epoch of the record before `endOffset`. The run is valid only while the log has that epoch there. */
  readonly leaderEpoch: LeaderEpoch
  /** How far the log was compacted when the run's oldest entries were made. */
  readonly cleanedBelow: Offset
  /** The seed of the hash function with which the entries were made. */
  readonly seed: readonly number[]
}

export interface RunHeader extends RunDescription {
  readonly count: number
  readonly fenceStride: number
  /** The first word of every `fenceStride`-th block. */
  readonly fences: Int32Array
}

export function runFileName(startOffset: Offset, runId: number): string {
  return `${String(startOffset).padStart(20, '0')}.${runId.toString(16).padStart(8, '0')}.keyindex`
}

export const UNFINISHED_RUN_SUFFIX = '.tmp'

/** Also recognizes an unfinished run. */
export function runIdOfFile(name: string): number | null {
  const id = /^\d{20}\.([0-9a-f]{8})\.keyindex(\.tmp)?$/.exec(name)?.[1]
  return id === undefined ? null : Number.parseInt(id, 16)
}

export function blockPosition(block: number): number {
  return (block - HEADER_BLOCK) * BLOCK_BYTES
}

export function blockCountOf(entryCount: number): number {
  return Math.ceil(entryCount / BLOCK_ENTRIES)
}

export function bytesOfWords({ buffer, byteOffset, byteLength }: Int32Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}

export class BlockChecksums {
  readonly #runId: number
  readonly #cpu: ChecksumsAndCodecs

  constructor(runId: number, cpu: ChecksumsAndCodecs) {
    this.#runId = runId
    this.#cpu = cpu
  }

  seal(blocks: Int32Array, firstBlock: number): void {
    for (let at = 0; at < blocks.length; at += BLOCK_WORDS)
      blocks[at + BLOCK_WORDS - 1] = this.#compute(blocks, at, firstBlock)
  }

  areValid(blocks: Int32Array, firstBlock: number): boolean {
    for (let at = 0; at < blocks.length; at += BLOCK_WORDS)
      if (blocks[at + BLOCK_WORDS - 1] !== this.#compute(blocks, at, firstBlock)) return false
    return true
  }

  #compute(blocks: Int32Array, at: number, firstBlock: number): number {
    const covered = new Uint8Array(blocks.buffer, blocks.byteOffset + 4 * at, BLOCK_BYTES - 4)
    return this.#cpu.crc32c(covered, (this.#runId + firstBlock + at / BLOCK_WORDS) >>> 0) | 0
  }
}

export function encodeRunHeader(header: RunHeader): Int32Array {
  const block = new Int32Array(BLOCK_WORDS)
  block.set([FORMAT, header.fences.length])
  numbersOf(block).set(NUMBER_FIELDS.map((field) => header[field]))
  block.set(header.seed, SEED_WORD)
  block.set(header.fences, FENCES_WORD)
  return block
}

/** Returns null for another format or byte order. */
export function decodeRunHeader(block: Int32Array): RunHeader | null {
  if (block[0] !== FORMAT) return null
  const numbers = numbersOf(block)
  const fields = Object.fromEntries(NUMBER_FIELDS.map((field, i) => [field, numbers[i]]))
  return {
    ...(fields as Pick<RunHeader, (typeof NUMBER_FIELDS)[number]>),
    seed: [...block.subarray(SEED_WORD, FENCES_WORD)],
    fences: block.slice(FENCES_WORD, FENCES_WORD + block[1]!),
  }
}

function numbersOf(block: Int32Array): Float64Array {
  return new Float64Array(block.buffer, block.byteOffset + 4 * NUMBERS_WORD, NUMBER_FIELDS.length)
}

/** Hashes are uniform, so interpolation is quick unless a key has very many records. Bisection bounds that case. */
const INTERPOLATIONS_MAX = 4

/**
 * Finds where a hash and an offset belong in a run. The search does no I/O: the caller reads the block that `nextBlock` names and passes it
 * to `onBlock`, until `nextBlock` is -1. The fences in the run's header narrow the search before the first read.
 */
export class RunSearch {
  /** Once the search has ended: how many entries sort before the hash and the offset. */
  countBefore = 0
  /** The last entry that sorts before the hash and the offset, if it has the same hash. */
  predecessor: KeyEntry | null = null
  readonly #count: number
  readonly #hash: KeyHash
  readonly #offset: Offset
  /** The blocks that are left to search (the end is exclusive), and the bounds of the high words of their hashes. */
  #firstBlock: number
  #endBlock: number
  #lowestHash: number
  #highestHash: number
  #stepCount = 0

  /**
   * Entries are sorted by the hash of their key, and then by offset. A fence is the high word of the first hash of every `fenceStride`th
   * block.
   */
  constructor({ count, fences, fenceStride }: RunHeader, hash: KeyHash, offset: Offset) {
    this.#count = count
    this.#hash = hash
    this.#offset = offset
    let end = countWhile(fences.length, (i) => fences[i]! < hash.high)
    const first = Math.max(0, end - 1)
    while (end < fences.length && fences[end] === hash.high) end++
    this.#firstBlock = first * fenceStride
    this.#endBlock = Math.min(end * fenceStride, blockCountOf(count))
    this.#lowestHash = fences[first] ?? 0
    this.#highestHash = fences[end] ?? 2 ** 31 - 1
  }

  /** -1 once the search has ended. */
  get nextBlock(): number {
    const blockCount = this.#endBlock - this.#firstBlock
    if (blockCount <= 0) return -1
    const share =
      this.#stepCount < INTERPOLATIONS_MAX
        ? (this.#hash.high - this.#lowestHash) / (this.#highestHash - this.#lowestHash + 1)
        : 0.5
    return this.#firstBlock + Math.floor(share * blockCount)
  }

  onBlock(block: number, words: Int32Array): void {
    this.#stepCount++
    const entryCount = Math.min(BLOCK_ENTRIES, this.#count - block * BLOCK_ENTRIES)
    const before = countWhile(
      entryCount,
      (i) =>
        (compareToHash(words, i * ENTRY_WORDS, this.#hash) ||
          offsetAt(words, i * ENTRY_WORDS) - this.#offset) < 0,
    )
    if (before === 0) {
      this.#endBlock = block
      this.#highestHash = words[0]!
      return
    }
    const at = (before - 1) * ENTRY_WORDS
    this.countBefore = block * BLOCK_ENTRIES + before
    this.predecessor = compareToHash(words, at, this.#hash) === 0 ? readEntry(words, at) : null
    // If the block also has a later entry, the place is found. Otherwise it may lie in a later block.
    this.#firstBlock = before < entryCount ? this.#endBlock : block + 1
    this.#lowestHash = words[at]!
  }
}

const GROUP_WORDS = 4
const ENTRIES_PER_GROUP = 8

export function filterBytes(entryCount: number): number {
  return 4 * GROUP_WORDS * (1 + Math.floor(entryCount / ENTRIES_PER_GROUP))
}

/**
 * A Bloom filter of the hashes in a run. It spares most lookups of an absent key from reading the file. Each hash sets eight bits in four
 * adjacent words, and about three in a thousand absent hashes pass.
 */
export class RunFilter {
  readonly #words: Int32Array

  constructor(entryCount: number) {
    this.#words = new Int32Array(filterBytes(entryCount) / 4)
  }

  /** The unused end of a run's last block adds a few hashes, which is harmless. */
  addBlocks(blocks: Int32Array): void {
    for (let start = 0; start < blocks.length; start += BLOCK_WORDS)
      for (let at = start; at < start + BLOCK_ENTRIES * ENTRY_WORDS; at += ENTRY_WORDS)
        this.#add(blocks[at]!, blocks[at + 1]!)
  }

  mayContain({ high, low }: KeyHash): boolean {
    const group = this.#groupOf(high)
    for (let word = 0; word < GROUP_WORDS; word++)
      if ((~this.#words[group + word]! & maskOf(high, low, word)) !== 0) return false
    return true
  }

  #add(high: number, low: number): void {
    const group = this.#groupOf(high)
    for (let word = 0; word < GROUP_WORDS; word++) this.#words[group + word]! |= maskOf(high, low, word)
  }

  /** The index of the first of a hash's four words. It scales `high`, a signed 32-bit number, to the number of such groups. */
  #groupOf(high: number): number {
    return GROUP_WORDS * Math.floor((high / 2 ** 32 + 0.5) * (this.#words.length / GROUP_WORDS))
  }
}

/** Each word takes ten other bits of the hash. A shift uses only the lowest five bits of its count. */
function maskOf(high: number, low: number, word: number): number {
  const bits = word === GROUP_WORDS - 1 ? high : low >>> (10 * word)
  return (1 << bits) | (1 << (bits >>> 5))
}

interface Run {
  readonly header: Omit<RunHeader, 'fences' | 'fenceStride'>
}

/** Limits the runs that are merged at once, because each needs a read buffer, and a comparison for every entry that is written. */
const MERGE_INPUTS_MAX = 8

/**
 * The runs that cover the log from its start without a gap, and that hash keys with the same `seed`. A run whose last leader epoch differs
 * from the log's is ignored. The longest run wins, because a crash can leave a merged run beside its inputs.
 */
export function selectRuns<R extends Run>(
  found: readonly R[],
  log: {
    readonly logStartOffset: Offset
    readonly logEndOffset: Offset
    readonly epochs: Pick<ReadonlyEpochHistory, 'epochAt'>
  },
): R[] {
  const longestFirst = found
    .filter(
      ({ header: { endOffset, leaderEpoch } }) =>
        endOffset > log.logStartOffset &&
        endOffset <= log.logEndOffset &&
        log.epochs.epochAt(endOffset - 1) === leaderEpoch,
    )
    .sort((a, b) => b.header.endOffset - a.header.endOffset)
  const selected: R[] = []
  let next = longestFirst.find(({ header }) => header.startOffset <= log.logStartOffset)
  while (next !== undefined) {
    selected.push(next)
    const { endOffset, seed } = next.header
    next = longestFirst.find(
      ({ header }) => header.startOffset === endOffset && String(header.seed) === String(seed),
    )
  }
  return selected
}

/**
 * The neighbors to merge next, if any. A run is merged with all newer ones once those together have as many entries, so both the number of
 * runs and the rewrites of an entry are logarithmic. Runs of 8, 2, 1 and 1 entries become 8 and 4. A run with more than `entriesMax`
 * entries stays, as do all older ones. Of too many inputs, it takes the consecutive ones with the fewest entries.
 */
export function planMerge<R extends Run>(runs: readonly R[], entriesMax: number): readonly R[] {
  let first = runs.length
  let newerCount = 0
  for (let i = runs.length - 1; i >= 0 && runs[i]!.header.count <= entriesMax; i--) {
    if (i < runs.length - 1 && runs[i]!.header.count <= newerCount) first = i
    newerCount += runs[i]!.header.count
  }
  let smallest = runs.slice(first, first + MERGE_INPUTS_MAX)
  for (let i = first + 1; i + MERGE_INPUTS_MAX <= runs.length; i++) {
    const inputs = runs.slice(i, i + MERGE_INPUTS_MAX)
    if (entryCountOf(inputs) < entryCountOf(smallest)) smallest = inputs
  }
  return smallest
}

/** Whether retention has deleted so much of the run's range that it is worth rewriting on its own. */
export function isMostlyDeleted({ header }: Run, logStartOffset: Offset): boolean {
  return logStartOffset - header.startOffset > header.endOffset - logStartOffset
}

/**
 * The runs to build again from the log, which drops the entries of records that compaction has removed. Compaction has cleaned the log
 * below `cleanedBelow`, and a run's header has the value from when its oldest entries were made. The runs that begin in the cleaned part
 * are rebuilt once the offsets cleaned since exceed a quarter of their entries. For fewer, reading the log would not pay.
 */
export function planReindex<R extends Run>(runs: readonly R[], cleanedBelow: Offset): readonly R[] {
  const compacted = runs.filter(({ header }) => header.startOffset < cleanedBelow)
  if (compacted.length === 0) return []
  const oldest = compacted[0]!.header
  const newlyCleaned =
    Math.min(cleanedBelow, compacted.at(-1)!.header.endOffset) -
    Math.max(oldest.cleanedBelow, oldest.startOffset)
  return 4 * newlyCleaned > entryCountOf(compacted) ? compacted : []
}

export function entryCountOf(runs: readonly Run[]): number {
  return runs.reduce((sum, { header }) => sum + header.count, 0)
}
