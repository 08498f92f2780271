// Derives the status of one job from the state of its share partition. That state has ranges for the unfinished records below `endOffset`,
// and a bounded history of how jobs ended. A record from `endOffset` on has not been delivered yet, and one below it that is in no range is
// finished. A range in the state `archiving` has failed for good, and waits for its dead letter.
import type { Offset } from '../../model/ids.ts'
import type { JobStatusState } from '../../model/queues/jobs.ts'
import { lastErrorAt, outcomeAt } from './job-history.ts'
import { rangeAt } from './record-ranges.ts'
import type { SharePartitionState } from './share-partition.ts'

export interface OffsetStatus {
  readonly state: JobStatusState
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
