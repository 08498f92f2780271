// Looks up the jobs of a share partition, for a caller who asks about one job and for an operator who lists them (ADR 107). The partition's
// state has `ranges` for the unfinished records below `endOffset`, and a bounded history of how jobs ended. A record from `endOffset` on
// has not been delivered yet, and one below it that is in no range is finished. A range in the state `archiving` has failed for good, and
// waits for its dead letter. `CopyIndex` helps to follow a job from there.
import type { Offset } from '../../model/ids.ts'
import type { JobStatusState, ListedJobState } from '../../model/queues/jobs.ts'
import { lastErrorAt, outcomeAt } from './job-history.ts'
import { newRecords, type OffsetRange, type RecordState, rangeAt } from './record-ranges.ts'
import type { SharePartitionState } from './share-partition.ts'

interface OffsetStatus {
  readonly state: JobStatusState
  /** The current or last attempt, or the next one of a job that waits. null if it is forgotten. */
  readonly attempt: number | null
  readonly lastError: string | null
  /** When the backoff ends, by the monotonic clock. */
  readonly dueMs: number | null
}

/** Whether the record will not be delivered again. Its dead letter may be pending, and a cancelled handler may still run. */
export function hasEnded({ ranges, endOffset }: SharePartitionState, offset: Offset): boolean {
  const range = rangeAt(ranges, offset)
  return range === null ? offset < endOffset : range.state === 'archiving' || range.lock?.isCancelled === true
}

/** The offset must have a record that the queue can read. Any other would seem to have succeeded. */
export function statusAt({ ranges, endOffset, history }: SharePartitionState, offset: Offset): OffsetStatus {
  const range = rangeAt(ranges, offset)
  const details = { lastError: range?.reason?.error ?? lastErrorAt(history, offset), dueMs: null }
  if (range === null && offset < endOffset) return { ...details, ...outcomeAt(history, offset) }
  const attempt = range?.deliveryCount ?? 0
  if (range?.lock) return { ...details, state: range.lock.isCancelled ? 'cancelled' : 'active', attempt }
  if (range?.state === 'archiving') return { ...details, state: 'failed', attempt }
  if (range?.state === 'backoff')
    return { ...details, state: 'backoff', attempt: attempt + 1, dueMs: range.dueMs }
  return { ...details, state: 'waiting', attempt: attempt + 1 }
}

/** A run of offsets whose jobs have the same state. It can include offsets without a record, which only the log can tell. */
export interface JobSpan extends OffsetRange {
  readonly state: ListedJobState
  readonly attempt: number
  /** When the backoff ends, by the monotonic clock. */
  readonly dueMs: number | null
  readonly memberId: string | null
}

export interface ReadableOffsets {
  readonly logStartOffset: Offset
  /** Exclusive. It depends on the isolation level of the queue. */
  readonly readableEndOffset: Offset
}

const JOB_STATE_OF: Readonly<Record<RecordState, ListedJobState>> = {
  available: 'waiting',
  acquired: 'active',
  backoff: 'backoff',
  archiving: 'dead-lettering',
}

/** Whether a job in this state goes on even if the log loses its record, because it is past its delivery. */
export function outlivesRecord(state: ListedJobState): boolean {
  return state === 'active' || state === 'dead-lettering'
}

/** The unfinished offsets from `fromOffset` on, ascending. */
export function* jobSpans(
  { ranges, endOffset }: SharePartitionState,
  { logStartOffset, readableEndOffset }: ReadableOffsets,
  fromOffset: Offset,
): Generator<JobSpan, void> {
  const undelivered = { ...newRecords(endOffset), lastOffset: readableEndOffset - 1 }
  for (const range of [...ranges, undelivered]) {
    const state = JOB_STATE_OF[range.state]
    const isDelivered = outlivesRecord(state)
    const firstOffset = Math.max(range.firstOffset, fromOffset, isDelivered ? 0 : logStartOffset)
    const lastOffset = isDelivered ? range.lastOffset : Math.min(range.lastOffset, readableEndOffset - 1)
    if (firstOffset > lastOffset) continue
    yield {
      firstOffset,
      lastOffset,
      state,
      attempt: range.deliveryCount + (isDelivered ? 0 : 1),
      dueMs: state === 'backoff' ? range.dueMs : null,
      memberId: range.lock?.memberId ?? null,
    }
  }
}

/** The span of an unfinished job, or why there is none. */
export function jobAt(
  state: SharePartitionState,
  log: ReadableOffsets,
  offset: Offset,
): JobSpan | 'deleted' | 'uncommitted' | 'finished' {
  const [span] = jobSpans(state, log, offset)
  if (span?.firstOffset === offset) return span
  if (offset < log.logStartOffset) return 'deleted'
  return offset < log.readableEndOffset ? 'finished' : 'uncommitted'
}

/** The memory of a chunk besides its hashes. */
const CHUNK_OVERHEAD_BYTES = 200

interface Chunk {
  readonly firstOffset: Offset
  readonly endOffset: Offset
  readonly hashes: Uint32Array
}

/**
 * Helps to find the copies of a job in a dead-letter topic or a retry topic. Those copies are in the order of their failures, so neither
 * offset nor time narrows a search.
 *
 * The partition's leader therefore remembers, for each chunk of the log that it has read, a hash for each copy in it. A later search reads
 * only the chunks that have the job's hash, and the offsets that no chunk covers yet.
 */
export class CopyIndex {
  /** An empty index has a size too, so that a memory budget also limits the number of indexes. */
  sizeBytes: number = CHUNK_OVERHEAD_BYTES
  /** Ascending, and without overlaps. Nothing is known about the offsets between them. */
  readonly #chunks: Chunk[] = []

  static chunkBytes(hashCount: number): number {
    return CHUNK_OVERHEAD_BYTES + hashCount * Uint32Array.BYTES_PER_ELEMENT
  }

  /**
   * The next offsets from `offset` on that must be read to find the records with the hash. If `isIndexed`, they have such a record,
   * or one whose hash collides. Otherwise no chunk covers them, and they end at the next chunk, or never.
   */
  nextRange(
    hash: number,
    offset: Offset,
  ): { readonly firstOffset: Offset; readonly endOffset: Offset; readonly isIndexed: boolean } {
    let firstOffset = offset
    for (const chunk of this.#chunks) {
      if (chunk.endOffset <= firstOffset) continue
      if (chunk.firstOffset > firstOffset)
        return { firstOffset, endOffset: chunk.firstOffset, isIndexed: false }
      if (chunk.hashes.includes(hash)) return { firstOffset, endOffset: chunk.endOffset, isIndexed: true }
      firstOffset = chunk.endOffset
    }
    return { firstOffset, endOffset: Number.POSITIVE_INFINITY, isIndexed: false }
  }

  /** Adds a chunk, with the hashes of all copies in its range. A range that overlaps an existing chunk is ignored. */
  add(firstOffset: Offset, endOffset: Offset, hashes: readonly number[]): void {
    const chunks = this.#chunks
    const at = chunks.findLastIndex((chunk) => chunk.endOffset <= firstOffset) + 1
    const next = chunks[at]
    if (next !== undefined && next.firstOffset < endOffset) return
    chunks.splice(at, 0, { firstOffset, endOffset, hashes: Uint32Array.from(hashes) })
    this.sizeBytes += CopyIndex.chunkBytes(hashes.length)
  }

  trim(logStartOffset: Offset): void {
    const count = this.#chunks.findLastIndex(({ endOffset }) => endOffset <= logStartOffset) + 1
    for (const { hashes } of this.#chunks.splice(0, count))
      this.sizeBytes -= CopyIndex.chunkBytes(hashes.length)
  }
}
