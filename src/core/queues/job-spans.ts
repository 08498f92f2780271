// Tells an operator which jobs of a share partition are in which state. A *span* is a run of offsets that have the same state. The
// partition's state has `ranges` of the unfinished offsets below its `endOffset`, and nothing from there on has been delivered. A span can
// include offsets without a record, which only the log can tell.
import type { Offset } from '../../model/ids.ts'
import type { ListedJobState } from '../../model/queues/job-states.ts'
import type { OffsetRange } from './read-batch.ts'
import type { RecordRange, RecordState } from './record-ranges.ts'
import type { SharePartitionState } from './share-partition.ts'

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
  const undelivered: SpanSource = {
    firstOffset: endOffset,
    lastOffset: readableEndOffset - 1,
    state: 'available',
    deliveryCount: 0,
    dueMs: 0,
    lock: null,
  }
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

type SpanSource = Pick<RecordRange, keyof OffsetRange | 'state' | 'deliveryCount' | 'dueMs' | 'lock'>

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
