// The default list of a queue's page: its latest jobs with their outcomes.
import type { VNode } from 'preact'
import { useCallback, useMemo } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { jobName } from '../../src/client/admin/queues/queue-text.ts'
import type { JobAddress } from '../../src/client/browser.ts'
import { Client } from '../../src/client/client.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { previewValue } from '../records/record-table.tsx'
import { count, timeFormat } from '../ui/format.ts'
import { Badge } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import type { FailedJobActions } from './failed-jobs.tsx'
import { JobStateBadge } from './job-search.tsx'
import { jobLink } from './job-table.tsx'
import { isAcceptedTombstone, loadRecentJobs, type RecentJob, type RecentJobs } from './recent-jobs.ts'

const LARGE_RECORDS_POLL_MS = 60_000

interface Props {
  readonly queue: string
  readonly pollMs: number
  readonly onOpen: (job: JobAddress) => void
  readonly failedJobActions: FailedJobActions
  /** @param isComplete whether every partition was read from its start */
  readonly whenEmpty: (isComplete: boolean) => VNode
}

export function RecentJobList({ queue, pollMs, onOpen, failedJobActions, whenEmpty }: Props): VNode {
  const context = Client.contextOf(useClient())
  const polled = usePoll<RecentJobs>(
    useCallback((last) => loadRecentJobs(context, queue, last), [context, queue]),
    ({ hasLargeRecords }) => (hasLargeRecords ? Math.max(pollMs, LARGE_RECORDS_POLL_MS) : pollMs),
  )
  const timeZone = useTimeZone()
  const time = useMemo(() => timeFormat(timeZone), [timeZone])
  const columns: readonly Column<RecentJob>[] = [
    {
      title: 'Job',
      cell: (job) => (
        <>
          {jobLink(job, Boolean(job.preview))} {job.isReplay && <Badge tone="plain">replay</Badge>}
        </>
      ),
    },
    {
      title: 'Outcome',
      cell: (job) =>
        isAcceptedTombstone(job) ? <Badge tone="plain">finished</Badge> : <JobStateBadge state={job.state} />,
    },
    { title: 'Attempts', isNumber: true, cell: (job) => count(attemptsMade(job)) },
    { title: `Sent (${timeZone})`, cell: ({ timestampMs }) => time(timestampMs).replace(/\.\d+$/, '') },
    { title: 'Value and last error', cell: valueAndError },
    {
      title: 'Action',
      cell: (job) => (
        <>
          <button type="button" class="small" onClick={() => onOpen(job)}>
            Details
          </button>{' '}
          {job.state === 'failed' && failedJobActions(job)}
        </>
      ),
    },
  ]
  const listed = ({ jobs, warnings, mayLackOlder }: RecentJobs): VNode => (
    <>
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      {jobs.some(({ state }) => state === 'unknown') && (
        <small>
          An outcome is unknown if the queue skipped the job, was reset since, or has forgotten the outcome
          after many later failures.
        </small>
      )}
      {jobs.some(isAcceptedTombstone) && (
        <small>A finished tombstone may be the marker of an erasure, which most workers skip.</small>
      )}
      {mayLackOlder && <small>Only the latest offsets were read, so older jobs may be missing.</small>}
      {jobs.some(({ preview }) => preview === null) && (
        <small>To see values and errors, you need read on the topic.</small>
      )}
      {jobs.length === 0 ? (
        whenEmpty(warnings.length === 0 && !mayLackOlder)
      ) : (
        <Table label="Recent jobs" prefix="jobs-" columns={columns} rows={jobs} keyOf={jobName} />
      )}
    </>
  )
  return <Loaded polled={polled}>{listed}</Loaded>
}

/** The status of a job in backoff has the number of its next attempt. */
function attemptsMade({ state, attempt }: RecentJob): number | null {
  return state === 'backoff' && attempt !== null ? attempt - 1 : attempt
}

function valueAndError({ preview, lastError }: RecentJob): VNode {
  return (
    <>
      <div class="prose mono clipped">
        {preview ? previewValue(preview.value, preview.valueBytes) : count(null)}
      </div>
      {lastError && <div class="prose letter-error">{printableLine(lastError)}</div>}
    </>
  )
}
