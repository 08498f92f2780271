// This room has the parts of the records view that need no DOM: search, tail, filters and formats.
// The shape that a search and a tail have in common.
import type { Client, ConsumerRecord, PartitionIndex } from '../../../src/client/browser.ts'
import type { RecordFilter } from './filter.ts'

export interface ReadingOptions {
  readonly client: Client
  readonly topic: string
  /** null: all. */
  readonly partition: PartitionIndex | null
  readonly filter: RecordFilter
  /** Called when the phase changes. Rows and counts change without a call. */
  readonly onPhase: () => void
}

/** `paused`: a page of rows is full. */
export type Phase = 'starting' | 'running' | 'paused' | 'stopped' | 'done' | 'failed'

export interface ReadingState {
  readonly phase: Phase
  readonly rows: readonly ConsumerRecord[]
  /** Includes the rows that have made room for later ones. */
  readonly matches: number
  /** A search counts offsets, of which a compacted log has more than records. */
  readonly read: number
  readonly unread: number
  /** The rows lack the records of these partitions. */
  readonly unreachable: readonly PartitionIndex[]
  readonly error: unknown
}

export interface Reading {
  state(): ReadingState
  /** Begins, or goes on. A failure becomes part of the state. */
  start(): void
  /** Keeps the rows. */
  stop(): void
}
