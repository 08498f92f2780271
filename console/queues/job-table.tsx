import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { jobName } from '../../src/client/admin/queues/queue-text.ts'
import type { JobAddress, JobList, QueueJob } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { href } from '../app/route.ts'
import { preview, previewValue } from '../records/record-table.tsx'
import { count, duration } from '../ui/format.ts'
import { ErrorNotice } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { memberName } from './queue-tables.tsx'
import { useQueueAdmin } from './use-queue-admin.ts'

const UNKNOWN = count(null)

export interface JobsProps {
  readonly queue: string
  readonly pollMs: number
  /** The topics whose jobs the user may retry and cancel. */
  readonly topics: readonly string[]
  readonly onDone: (outcome: string) => void
}

export function jobLink(job: JobAddress, isReadable: boolean): VNode {
  if (!isReadable) return <span class="name">{jobName(job)}</span>
  const query = { from: 'offset', partition: String(job.partition), offset: String(job.offset) }
  return (
    <a class="name" href={href(['topics', job.topic, 'records'], query)}>
      {jobName(job)}
    </a>
  )
}

const COLUMNS: readonly Column<QueueJob>[] = [
  { title: 'Job', cell: (job) => jobLink(job, job.preview !== null) },
  { title: 'Attempt', isNumber: true, cell: ({ attempt }) => count(attempt) },
  {
    title: 'Key',
    cell: (job) => <div class="prose mono">{job.preview ? preview(job.preview.key, 'no key') : UNKNOWN}</div>,
  },
  {
    title: 'Value',
    cell: (job) => (
      <div class="prose mono">
        {job.preview ? previewValue(job.preview.value, job.preview.valueBytes) : UNKNOWN}
      </div>
    ),
  },
]

/** All jobs are in the same state, and there is at least one. */
export function JobTable({
  queue,
  jobs,
  topics,
  onDone,
  onOpen,
}: JobsProps & Pick<JobList, 'jobs'> & { readonly onOpen?: (job: QueueJob) => void }): VNode {
  const admin = useQueueAdmin()
  const [error, setError] = useState<unknown>(null)
  const [isBusy, setBusy] = useState(false)
  const retry = (job: QueueJob): void => {
    setBusy(true)
    setError(null)
    admin
      .retry(queue, { job, ...SHORT_TIMEOUT })
      .finally(() => setBusy(false))
      .then(({ retried }) => {
        if (retried === 0) setError(`It was too late: ${jobName(job)} is no longer in backoff.`)
        else onDone(`Ended the backoff of ${jobName(job)}.`)
      }, setError)
  }
  const { state } = jobs[0]!
  const columns = [...COLUMNS]
  if (state === 'active')
    columns.push({
      title: 'Worker',
      cell: ({ clientId, memberId }) => memberName({ clientId: clientId ?? 'unknown', memberId: memberId! }),
    })
  if (state === 'backoff')
    columns.push({
      title: 'Due in',
      isNumber: true,
      cell: ({ dueMs }) => duration(Math.max(0, dueMs! - Date.now())),
    })
  const mayRetry = (job: QueueJob): boolean => state === 'backoff' && topics.includes(job.topic)
  if (onOpen || jobs.some(mayRetry))
    columns.push({
      title: 'Action',
      cell: (job) => (
        <>
          {onOpen && (
            <button type="button" class="small" onClick={() => onOpen(job)}>
              Details
            </button>
          )}{' '}
          {mayRetry(job) && (
            <button type="button" class="small" disabled={isBusy} onClick={() => retry(job)}>
              Retry
            </button>
          )}
        </>
      ),
    })
  return (
    <>
      <ErrorNotice error={error} />
      <Table label="Jobs" prefix="jobs-" columns={columns} rows={jobs} keyOf={jobName} />
      {jobs.some((job) => job.preview === null && job.timestampMs !== null) && (
        <small>To see keys and values, you need read on the topic.</small>
      )}
    </>
  )
}
