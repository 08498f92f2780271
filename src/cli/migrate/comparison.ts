// `vltava migrate verify` compares each partition of the source cluster with its copy on the target: by key if the topic is compacted
// (compare-by-key.ts), and otherwise in order (compare-in-order.ts). This file has the types and helpers that the two share. They see
// records only as digests from a `LogReader`, and do no I/O themselves.
//
// The target may have records that the source has since deleted. Those are "unverified". A "doubt" is a sentence that says why such a
// record cannot be explained by a deletion.
import { MIGRATE_KEYS_PER_PASS_MAX } from '../../model/limits.ts'

export interface RecordDigest {
  readonly offset: number
  readonly timestampMs: number
  /** The SHA-256 of key, value, headers and timestamp, in hex. */
  readonly digest: string
  /** Identifies the key, in hex. Only compacted topics need it. */
  readonly keyDigest: string
  readonly isTombstone: boolean
  /** The record's share of its stored batch. */
  readonly sizeBytes: number
}

export interface LogReader {
  readonly startOffset: number
  readonly endOffset: number
  /** The records from an offset up to `endOffset`, in chunks that may be empty. */
  read(from: number): AsyncIterable<readonly RecordDigest[]>
}

export interface PartitionPair {
  readonly source: LogReader
  readonly target: LogReader
  /** The retention of the source's topic; null if it deletes nothing. */
  readonly retention: { readonly expiredBeforeMs: number; readonly bytes: number } | null
  /** The committed offsets of groups on the source. */
  readonly committedOffsets: readonly number[]
}

export interface Tally {
  /** The records that both sides have; for a compacted topic, the keys. */
  readonly matched: number
  readonly sourceRecords: number
  readonly targetRecords: number
  /** Records that MirrorMaker copied again after a restart. */
  readonly duplicates: number
  /** Old records on one side, which retention has deleted on the other. */
  readonly trimmed: number
  /** Records that only the target has. The source may have deleted them, but nothing is left there to prove that. */
  readonly unverified: number
  /** Why one of the `unverified` records does not look like one that the source has deleted; empty if all do. */
  readonly doubt: string
  /**
   * A hash of the compared records, which leaves out `duplicates` and `trimmed`. It is only displayed; the status depends on each digest.
   */
  readonly sourceHash: number
  readonly targetHash: number
}

export interface Comparison extends Tally {
  /** `behind` can become `equal` as the copy continues. */
  readonly status: 'equal' | 'behind' | 'different' | 'unknown'
  /** Why the status is not `equal`. */
  readonly detail: string
  /**
   * For each committed offset, the greatest offset on the target from which the group skips nothing; null if the target lacks a
   * record that the group has not read. Only complete if the status is `equal`.
   */
  readonly translations: ReadonlyMap<number, number | null>
}

export const EMPTY_TALLY: Tally = {
  matched: 0,
  sourceRecords: 0,
  targetRecords: 0,
  duplicates: 0,
  trimmed: 0,
  unverified: 0,
  doubt: '',
  sourceHash: 0,
  targetHash: 0,
}

const SHORT_HASH_DIGITS = 12
const SHORT_HASH_RANGE = 16 ** SHORT_HASH_DIGITS

/** The first 48 bits of a digest. */
export function shortHash(digest: string): number {
  return Number.parseInt(digest.slice(0, SHORT_HASH_DIGITS), 16)
}

/**
 * Adds a digest to a running hash. The result depends on the order of the digests, unless `multiplier` is 1. The intermediate value stays
 * below 2^53, so the arithmetic is exact.
 */
export function extendHash(hash: number, digest: string, multiplier: 1 | 31): number {
  return (hash * multiplier + shortHash(digest)) % SHORT_HASH_RANGE
}

export function formatHash(hash: number): string {
  return hash.toString(16).padStart(SHORT_HASH_DIGITS, '0')
}

/**
 * Whether the source's own retention is due to delete its records up to the time `newestMs`, if `keptBytes` of later records would remain.
 */
export function isExpired({ retention }: PartitionPair, newestMs: number, keptBytes: number): boolean {
  return retention !== null && (newestMs < retention.expiredBeforeMs || keptBytes >= retention.bytes)
}

/**
 * Checks that a record which only the target has looks like one that the source has deleted. A log is deleted from its start. So a deleted
 * record has expired, or is no newer than the source's first remaining record, unless the timestamps are out of order.
 * @param firstTimestampMs the timestamp of the source's first record; null if the source has no records
 * @returns the doubt about the record; empty if there is none
 */
export function doubtAboutOldRecord(
  { retention }: PartitionPair,
  { offset, timestampMs }: Pick<RecordDigest, 'offset' | 'timestampMs'>,
  firstTimestampMs: number | null,
): string {
  if (
    timestampMs < (retention?.expiredBeforeMs ?? -Infinity) ||
    timestampMs <= (firstTimestampMs ?? -Infinity)
  )
    return ''
  const source =
    firstTimestampMs === null ? 'the source is empty' : 'it is newer than the first record of the source'
  return `the record at offset ${offset} of the target has not expired, and ${source}`
}

/**
 * Counts the distinct records that only the target has, to detect more of them than the source can have deleted. It counts nothing if that
 * many hashes would not fit into memory.
 */
export class DeletionBudget {
  readonly #deletedMax: number
  readonly #hashes = new Set<number>()

  constructor(deletedMax: number) {
    this.#deletedMax = deletedMax
  }

  /** @returns the doubt if the source cannot have deleted so many records; otherwise an empty string */
  take({ digest }: RecordDigest): string {
    const max = this.#deletedMax
    if (max >= MIGRATE_KEYS_PER_PASS_MAX) return ''
    if (this.#hashes.size <= max) this.#hashes.add(shortHash(digest))
    return this.#hashes.size > max
      ? `the target has more such records than the ${max} that the source can have deleted`
      : ''
  }
}
