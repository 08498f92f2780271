// The card that lists a queue's jobs by state, or looks one up. The state, the page and the job are in the URL.
import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/printable.ts'
import { JOB_STATE_TEXTS, jobName, parseJobName } from '../../src/client/admin/queues/job-text.ts'
import type { JobList, ListedJobState, QueueJob } from '../../src/client/browser.ts'
import { LISTED_JOB_STATES } from '../../src/model/queues/job-states.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { href, setQuery, useRoute } from '../app/route.ts'
import { preview, previewValue } from '../records/record-table.tsx'
import { count, duration, plural } from '../ui/format.ts'
import { Select } from '../ui/inputs.tsx'
import { Card } from '../ui/page.tsx'
import { Empty, ErrorNotice, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table } from '../ui/table.tsx'
import { memberName } from './queue-tables.tsx'
import { useQueueAdmin } from './use-queue-admin.ts'

const PAGE_JOBS = 10
const UNKNOWN = count(null)

const STATE_LABELS: Readonly<Record<ListedJobState, string>> = {
  waiting: 'Waiting',
  active: 'Active',
  backoff: 'In backoff',
  'dead-lettering': 'Waiting for a dead letter',
}

interface JobsProps {
  readonly queue: string
  readonly pollMs: number
  /** The topics whose jobs the user may retry. */
  readonly topics: readonly string[]
  readonly onDone: (outcome: string) => void
}

export function QueueJobs(props: JobsProps): VNode {
  const { queue, pollMs } = props
  const admin = useQueueAdmin()
  const { query } = useRoute()
  const state = LISTED_JOB_STATES.find((one) => one === query.get('state')) ?? 'waiting'
  const [from, wanted] = [query.get('from') ?? '', query.get('q')?.trim() ?? '']
  const load = useCallback(async (): Promise<JobList> => {
    if (wanted === '')
      return await admin.jobs(queue, { state, from: parseJobName(from), limit: PAGE_JOBS, ...SHORT_TIMEOUT })
    const address = parseJobName(wanted)
    return {
      jobs: address ? [await admin.status(queue, address, SHORT_TIMEOUT)] : [],
      next: null,
      warnings: [],
    }
  }, [admin, queue, state, from, wanted])
  const polled = usePoll(load, pollMs)
  const controls = (
    <div class="row">
      <Select
        label="State of the jobs"
        value={state}
        choices={STATE_LABELS}
        onChange={(chosen) => setQuery({ state: chosen, from: null, q: null })}
      />
      <SearchBox label="Find topic/partition@offset" />
    </div>
  )
  const found = ({ jobs: [job] }: JobList): VNode =>
    job === undefined ? (
      <Empty title="Name one job">Type its topic, partition and offset, such as emails/0@41.</Empty>
    ) : (
      <>
        <p role="status">
          <strong>{job.state}:</strong> {JOB_STATE_TEXTS[job.state]}
        </p>
        <JobTable {...props} jobs={[job]} />
      </>
    )
  const listed = ({ jobs, next, warnings }: JobList): VNode => (
    <>
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      {jobs.length === 0 ? <Empty title="Found no job in this state" /> : <JobTable {...props} jobs={jobs} />}
      {(from !== '' || next !== null) && (
        <div class="row end">
          <button type="button" disabled={from === ''} onClick={() => setQuery({ from: null })}>
            First jobs
          </button>
          <button type="button" disabled={next === null} onClick={() => setQuery({ from: jobName(next!) })}>
            Next jobs
          </button>
        </div>
      )}
    </>
  )
  return (
    <Card title="Jobs" actions={controls}>
      <Loaded polled={polled}>{wanted === '' ? listed : found}</Loaded>
    </Card>
  )
}

function jobLink(job: QueueJob): VNode {
  if (job.preview === null) return <span class="name">{jobName(job)}</span>
  const query = { from: 'offset', partition: String(job.partition), offset: String(job.offset) }
  return (
    <a class="name" href={href(['topics', job.topic, 'records'], query)}>
      {jobName(job)}
    </a>
  )
}

const COLUMNS: readonly Column<QueueJob>[] = [
  { title: 'Job', cell: jobLink },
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
function JobTable({ queue, jobs, topics, onDone }: JobsProps & Pick<JobList, 'jobs'>): VNode {
  const admin = useQueueAdmin()
  const [error, setError] = useState<unknown>(null)
  const [isBusy, setBusy] = useState(false)
  const retry = (job: QueueJob): void => {
    setBusy(true)
    admin
      .retry(queue, { job, ...SHORT_TIMEOUT })
      .finally(() => setBusy(false))
      .then(({ retried }) => onDone(`Ended the backoff of ${plural(retried, 'job')}.`), setError)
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
  if (state === 'backoff' && topics.length > 0)
    columns.push({
      title: 'Action',
      cell: (job) =>
        topics.includes(job.topic) && (
          <button type="button" class="small" disabled={isBusy} onClick={() => retry(job)}>
            Retry
          </button>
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
