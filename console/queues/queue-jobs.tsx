// The card that lists a queue's recent jobs or those in one state, or looks one up. The state, the page and the job are in the URL.
import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { jobName, parseJobName } from '../../src/client/admin/queues/queue-text.ts'
import type { JobAddress, JobList, ListedJobState, QueueDescription } from '../../src/client/browser.ts'
import { jobTopics } from '../../src/client/job-lookup.ts'
import { LISTED_JOB_STATES } from '../../src/model/queues/jobs.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { openInQuery, setQuery, useRoute } from '../app/route.ts'
import { count } from '../ui/format.ts'
import { Select } from '../ui/inputs.tsx'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type JobRetry, RetryFailedJobDialog, useFailedJobActions } from './failed-jobs.tsx'
import { JobDetails, JobSearch, useJobTarget } from './job-search.tsx'
import { type JobsProps, JobTable } from './job-table.tsx'
import { RecentJobList } from './recent-job-list.tsx'
import { useQueueAdmin } from './use-queue-admin.ts'

const PAGE_JOBS = 10

type List = ListedJobState | 'recent'

const LIST_LABELS: Readonly<Record<List, string>> = {
  recent: 'Recent outcomes',
  waiting: 'Waiting',
  active: 'Active',
  backoff: 'In backoff',
  'dead-lettering': 'Waiting for a dead letter',
}

const EMPTY_TITLES: Readonly<Record<ListedJobState, string>> = {
  waiting: 'Found no job that waits for a worker',
  active: 'Found no job that a worker holds',
  backoff: 'Found no job that waits for its next attempt',
  'dead-lettering': 'Found no job that waits for its dead letter',
}

const NO_SEARCH = { q: null, key: null, topic: null } as const

type Props = JobsProps & { readonly description: QueueDescription }

const showList = (list: List): void => setQuery({ state: list === 'recent' ? null : list, from: null })
const open = (job: JobAddress): void => openInQuery('q', jobName(job), NO_SEARCH)

export function QueueJobs(props: Props): VNode {
  const { query } = useRoute()
  const topics = jobTopics(props.description)
  const target = useJobTarget(topics)
  const [retry, setRetry] = useState<JobRetry | null>(null)
  const failedJobActions = useFailedJobActions(props.description, setRetry)
  // Only the lists by state have pages, and a saved link to a page of waiting jobs may lack the state.
  const list =
    LISTED_JOB_STATES.find((one) => one === query.get('state')) ?? (query.has('from') ? 'waiting' : 'recent')
  const control = target ? (
    <button type="button" onClick={() => setQuery(NO_SEARCH)}>
      Back to the list
    </button>
  ) : (
    <Select label="State of the jobs" value={list} choices={LIST_LABELS} onChange={showList} />
  )
  return (
    <Card title="Jobs" actions={control}>
      <JobSearch topics={topics} />
      {target ? (
        <JobDetails {...props} target={target} failedJobActions={failedJobActions} />
      ) : list === 'recent' ? (
        <RecentJobList
          {...props}
          onOpen={open}
          failedJobActions={failedJobActions}
          whenEmpty={(isComplete) => <NoOutcomes {...props} isComplete={isComplete} />}
        />
      ) : (
        <JobsInState {...props} state={list} />
      )}
      {retry && <RetryFailedJobDialog {...retry} onDone={props.onDone} onClose={() => setRetry(null)} />}
    </Card>
  )
}

function NoOutcomes({ description, isComplete }: Props & { readonly isComplete: boolean }): VNode {
  return (
    <Empty title={isComplete ? 'Found no recent job with an outcome' : 'The recent jobs are unknown'}>
      A job appears here when it has succeeded, failed an attempt or been cancelled, and while its topic keeps
      it.
      {description.members.length === 0 && ' The queue has no worker now.'}
      <OtherLists description={description} shown="recent" />
    </Empty>
  )
}

/** Leads from an empty list to those that have jobs. */
function OtherLists({ description, shown }: Pick<Props, 'description'> & { readonly shown: List }): VNode {
  const counts = { ...description, 'dead-lettering': description.deadLettering }
  const lists = ['recent' as const, ...LISTED_JOB_STATES.filter((state) => counts[state] !== 0)]
  return (
    <div class="row">
      {lists
        .filter((list) => list !== shown)
        .map((list) => (
          <button key={list} type="button" onClick={() => showList(list)}>
            {LIST_LABELS[list]}
            {list !== 'recent' && counts[list] !== null && ` (${count(counts[list])})`}
          </button>
        ))}
    </div>
  )
}

function JobsInState(props: Props & { readonly state: ListedJobState }): VNode {
  const { queue, state, pollMs } = props
  const admin = useQueueAdmin()
  const from = useRoute().query.get('from') ?? ''
  const load = (): Promise<JobList> =>
    admin.jobs(queue, { state, from: parseJobName(from), limit: PAGE_JOBS, ...SHORT_TIMEOUT })
  const polled = usePoll(useCallback(load, [admin, queue, state, from]), pollMs)
  const listed = ({ jobs, next, warnings }: JobList): VNode => (
    <>
      {warnings.length > 0 && <div class="notice warn">{printableLine(warnings.join(' '))}</div>}
      {jobs.length === 0 ? (
        <Empty title={from === '' ? EMPTY_TITLES[state] : 'Found no further job'}>
          <OtherLists description={props.description} shown={state} />
        </Empty>
      ) : (
        <JobTable {...props} jobs={jobs} onOpen={open} />
      )}
      {(from !== '' || next !== null) && (
        <div class="row end">
          <button type="button" disabled={from === ''} onClick={() => showList(state)}>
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
