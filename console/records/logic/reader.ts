// This directory holds the DOM-free logic of the records view: search, live tail, filters and formats.
// This file defines the interface shared by search and live tail.
import type { BlockedPartition, Client, ConsumerRecord, PartitionIndex } from '../../../src/client/browser.ts'
import type { RecordFilter } from './filter.ts'
import type { KeyQuery } from './key-lookup.ts'

export interface ReaderOptions {
  readonly client: Client
  readonly topic: string
  /** null means all partitions. */
  readonly partition: PartitionIndex | null
  readonly filter: RecordFilter
  /** The key that `filter` requires, for a search of an indexed topic. */
  readonly keyQuery?: KeyQuery
  /** Called when the phase changes, but not when rows or counts change. */
  readonly onPhase: () => void
}

/** `paused` means that a page of results is full. */
export type Phase = 'starting' | 'running' | 'paused' | 'stopped' | 'done' | 'failed'

export interface ReaderState {
  readonly phase: Phase
  readonly rows: readonly ConsumerRecord[]
  /** The total number of matches, including rows evicted from `rows`. */
  readonly matches: number
  /** Progress so far. A search counts offsets, which exceed the number of records in a compacted log. */
  readonly read: number
  readonly unread: number
  /** Partitions that could not be read; their records are missing from `rows`. */
  readonly unreachable: readonly PartitionIndex[]
  /** Partitions whose last records are missing from `rows`, because a transaction is open. */
  readonly blocked: readonly Pick<BlockedPartition, 'partition' | 'blockedBy'>[]
  readonly error: unknown
}

export interface RecordReader {
  state(): ReaderState
  /** Starts or resumes reading. Errors are reported through `state()`. */
  start(): void
  /** Stops reading and keeps the rows. */
  stop(): void
}
