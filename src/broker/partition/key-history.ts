// What reads that are filtered by key need of a partition's key index.
import type { Offset } from '../../model/ids.ts'

export interface KeyHistoryQuery {
  readonly keys: readonly Uint8Array[]
  readonly startOffset: Offset
  /** Exclusive, and at most the high watermark. */
  readonly endOffset: Offset
  readonly limit: number
}

export interface KeyHistoryPage {
  /** Ascending. These are candidates: a record may be aborted, removed by compaction, or have another key with the same hash. */
  readonly offsets: readonly Offset[]
  /** No other record of the keys lies between the query's start and this offset. */
  readonly endOffset: Offset
}

export interface KeyHistory {
  /** Resolves to null if the index cannot cover the start of the range now, so that the caller must scan the log. */
  history(query: KeyHistoryQuery): Promise<KeyHistoryPage | null>
}
