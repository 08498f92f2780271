// The card that lists a queue's jobs by state, or looks one up. The state, the page and the job are in the URL.
import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/printable.ts'
import { jobName, parseJobName } from '../../src/client/admin/queues/job-text.ts'
import type { JobList, ListedJobState, QueueJob } from '../../src/client/browser.ts'
import { LISTED_JOB_STATES } from '../../src/model/queues/job-states.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { setQuery, useRoute } from '../app/route.ts'
import { Select } from '../ui/inputs.tsx'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { JobDetails, JobSearch, useJobTarget } from './job-search.tsx'
import { type JobsProps, JobTable } from './job-table.tsx'
import { useQueueAdmin } from './use-queue-admin.ts'

const PAGE_JOBS = 10

const STATE_LABELS: Readonly<Record<ListedJobState, string>> = {
  waiting: 'Waiting',
  active: 'Active',
  backoff: 'In backoff',
  'dead-lettering': 'Waiting for a dead letter',
}

const NO_SEARCH = { q: null, key: null, topic: null } as const

export function QueueJobs(props: JobsProps & { readonly searchedTopics: readonly string[] }): VNode {
  const { query } = useRoute()
  const target = useJobTarget(props.searchedTopics)
  const state = LISTED_JOB_STATES.find((one) => one === query.get('state')) ?? 'waiting'
  const control = target ? (
    <button type="button" onClick={() => setQuery(NO_SEARCH)}>
      Back to the list
    </button>
  ) : (
    <Select
      label="State of the jobs"
      value={state}
      choices={STATE_LABELS}
      onChange={(chosen) => setQuery({ state: chosen, from: null })}
    />
  )
  return (
    <Card title="Jobs" actions={control}>
      <JobSearch topics={props.searchedTopics} />
      {target ? <JobDetails {...props} target={target} /> : <JobsInState {...props} state={state} />}
    </Card>
  )
}

function JobsInState(props: JobsProps & { readonly state: ListedJobState }): VNode {
  const { queue, state, pollMs } = props
  const admin = useQueueAdmin()
  const from = useRoute().query.get('from') ?? ''
  const load = (): Promise<JobList> =>
    admin.jobs(queue, { state, from: parseJobName(from), limit: PAGE_JOBS, ...SHORT_TIMEOUT })
  const polled = usePoll(useCallback(load, [admin, queue, state, from]), pollMs)
  const open = (job: QueueJob): void => setQuery({ ...NO_SEARCH, q: jobName(job) })
  const listed = ({ jobs, next, warnings }: JobList): VNode => (
    <>
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      {jobs.length === 0 ? (
        <Empty title="Found no job in this state" />
      ) : (
        <JobTable {...props} jobs={jobs} onOpen={open} />
      )}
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
  return <Loaded polled={polled}>{listed}</Loaded>
}
