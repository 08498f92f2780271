// What the two ways of comparing a partition share. They see records only through `LogReader`, and do no I/O themselves.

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
  /** Of the compared records, so without `duplicates` and `trimmed`. Only for display: the status depends on each digest. */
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
  sourceHash: 0,
  targetHash: 0,
}

const SHORT_HASH_DIGITS = 12
const SHORT_HASH_RANGE = 16 ** SHORT_HASH_DIGITS

/** The first 48 bits of a digest. */
export function shortHash(digest: string): number {
  return Number.parseInt(digest.slice(0, SHORT_HASH_DIGITS), 16)
}

/** The result depends on the order of the digests, unless `multiplier` is 1. It stays below 2^53 before the remainder. */
export function extendHash(hash: number, digest: string, multiplier: 1 | 31): number {
  return (hash * multiplier + shortHash(digest)) % SHORT_HASH_RANGE
}

export function formatHash(hash: number): string {
  return hash.toString(16).padStart(SHORT_HASH_DIGITS, '0')
}

/** Whether the source's own retention is due to delete its records up to `newestMs`, before which `keptBytes` would remain. */
export function isExpired({ retention }: PartitionPair, newestMs: number, keptBytes: number): boolean {
  return retention !== null && (newestMs < retention.expiredBeforeMs || keptBytes >= retention.bytes)
}
