// Finds the jobs for which a share partition keeps an error text, either for a pending dead letter or in its history of jobs. An error text
// may quote the job's record, so it must be removed when that record is erased.
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { JobHistoryState } from './job-history.ts'
import type { RecordRange } from './record-ranges.ts'

export const REASON_FORGOTTEN: FailureReason = {
  error: 'The error was removed, because the record is gone and keys of its partition were erased.',
  cause: null,
}

/** The ranges of offsets that have an error text. The jobs of a range share one text. Ranges may overlap, and are in no order. */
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
