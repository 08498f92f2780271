// Where a share partition keeps the error texts of its jobs. A text may quote its record, so it must not outlive an erasure.
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { JobHistoryState } from './job-history.ts'
import type { RecordRange } from './record-ranges.ts'

export const REASON_FORGOTTEN: FailureReason = {
  error: 'The error was removed, because the record is gone and keys of its partition were erased.',
  cause: null,
}

/** The jobs of a range share their error. Ranges may overlap, and are in no order. */
export function offsetsWithErrors({
  ranges,
  history,
}: {
  readonly ranges: readonly RecordRange[]
  readonly history?: JobHistoryState | undefined
}): Pick<RecordRange, 'firstOffset' | 'lastOffset'>[] {
  const entries = [...(history?.outcomes.entries ?? []), ...(history?.attempts.entries ?? [])]
  return [
    ...entries.filter(({ error }) => error !== null),
    ...ranges.filter(({ reason }) => reason !== null && reason.error !== REASON_FORGOTTEN.error),
  ].map(({ firstOffset, lastOffset }) => ({ firstOffset, lastOffset }))
}
