// The file format of a run. A run is an immutable file of a key index, with the sorted entries of one range of offsets.
//
// It consists of 4 KiB blocks in the machine's byte order: a header block, and then blocks of 170 entries. The last word of a block is its
// CRC-32C, seeded with the run's id and the block's number, so that a block in the wrong place fails the check too. The header has fences:
// samples of the sorted hashes, which tell a search where to begin. A release that cannot read a run builds it again from the log.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { ENTRY_WORDS, HASH_SEED_WORDS, type OffsetRange } from './key-entry.ts'

export const BLOCK_BYTES = 4096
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
