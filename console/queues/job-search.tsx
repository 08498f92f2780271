// Finds one job, shows its outcome and cancels it. The search is in the URL.
import './queues.css'
import type { VNode } from 'preact'
import { useCallback, useEffect, useRef, useState } from 'preact/hooks'
import { printable, printableLine } from '../../src/base/display.ts'
import { parseJobName } from '../../src/client/admin/queues/queue-text.ts'
import {
  describeCancellation,
  type JobReport,
  type JobTarget,
  jobHandle,
  lookUpJob,
  targetName,
} from '../../src/client/job-lookup.ts'
import { isUnfinished } from '../../src/model/queues/jobs.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { setQuery, useRoute } from '../app/route.ts'
import { FormDialog, formFields } from '../ui/dialog.tsx'
import { duration } from '../ui/format.ts'
import { Badge, type Tone } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import type { FailedJobActions } from './failed-jobs.tsx'
import { type JobsProps, JobTable } from './job-table.tsx'

/** The status of a job that may have failed can take a search through replays and dead letters. */
const FAILED_POLL_MS = 60_000
const SEARCH_LABEL = 'Job id, or topic/partition@offset'

const TONES: Partial<Record<JobReport['state'], Tone>> = {
  succeeded: 'good',
  backoff: 'warn',
  failed: 'bad',
  'dead-lettering': 'bad',
}

export function JobStateBadge({ state }: Pick<JobReport, 'state'>): VNode {
  return <Badge tone={TONES[state] ?? 'plain'}>{state}</Badge>
}

/** Returns null while nothing is searched for. */
export function useJobTarget(topics: readonly string[]): JobTarget | null {
  const { query } = useRoute()
  const [id, key, topic] = [query.get('q'), query.get('key') ?? undefined, query.get('topic') ?? topics[0]]
  if (!id) return null
  return parseJobName(id) ?? (topic === undefined ? null : { topic, id, key })
}

export function JobSearch({ topics }: { readonly topics: readonly string[] }): VNode {
  const { query } = useRoute()
  // Polls render the form again, which must not undo what the user has typed.
  const [draft, setDraft] = useState({ query, fields: {} as Readonly<Record<string, string>> })
  const typed = draft.query === query ? draft.fields : {}
  // The details of a job replace a list that may be several screens long.
  const form = useRef<HTMLFormElement>(null)
  const wanted = query.get('q')
  useEffect(() => {
    if (wanted) form.current!.scrollIntoView({ block: 'center' })
  }, [wanted])
  const search = (field: (name: string) => string): void =>
    setQuery({ q: field('q').trim(), key: field('key'), topic: field('topic') })
  const input = (name: string, label: string): VNode => (
    <input
      name={name}
      aria-label={label}
      placeholder={label}
      autocomplete="off"
      autocapitalize="off"
      value={typed[name] ?? query.get(name) ?? ''}
    />
  )
  return (
    <form
      ref={form}
      class="row job-search"
      onInput={({ target }) => {
        const { name, value } = target as HTMLInputElement
        setDraft({ query, fields: { ...typed, [name]: value } })
      }}
      onSubmit={(event) => {
        event.preventDefault()
        search(formFields(event.currentTarget))
      }}
    >
      {input('q', SEARCH_LABEL)}
      {input('key', 'Key of the id, if any')}
      {topics.length > 1 && (
        <select
          name="topic"
          aria-label="Topic of the id"
          value={typed['topic'] ?? query.get('topic') ?? topics[0]}
        >
          {topics.map((topic) => (
            <option key={topic}>{topic}</option>
          ))}
        </select>
      )}
      <button type="submit">Find</button>
    </form>
  )
}

export function JobDetails(
  props: JobsProps & { readonly target: JobTarget; readonly failedJobActions: FailedJobActions },
): VNode {
  const { queue, target, topics } = props
  const client = useClient()
  const may = useIsAllowed('topic', target.topic)
  const polled = usePoll(
    useCallback(
      () => lookUpJob(client, queue, target, SHORT_TIMEOUT.timeoutMs),
      [client, queue, JSON.stringify(target)],
    ),
    ({ state, job }) => (job && (state === 'failed' || state === 'unknown') ? FAILED_POLL_MS : props.pollMs),
  )
  // By its receipt where it has one: while the dialog is open, the id may pass to a new job.
  const [cancelling, setCancelling] = useState<JobTarget | null>(null)
  const details = ({ state, explanation, status, job, warning }: JobReport): VNode => {
    const mayCancel = state === 'delayed' ? may('write') : topics.includes(target.topic)
    return (
      <>
        <div class="heading">
          <p role="status">
            <JobStateBadge state={state} /> {printableLine(explanation)}
            {state === 'delayed' &&
              status?.dueMs &&
              ` Due in ${duration(Math.max(0, status.dueMs - Date.now()))}.`}
          </p>
          {status && isUnfinished(status.state) && mayCancel && (
            <button type="button" class="danger" onClick={() => setCancelling(status.receipt ?? target)}>
              Cancel job…
            </button>
          )}
          {state === 'failed' && status?.receipt && (
            <div class="row">{props.failedJobActions(status.receipt)}</div>
          )}
        </div>
        {status?.id && !('id' in target) && (
          <p>
            Id <code>{printableLine(status.id)}</code>
          </p>
        )}
        {warning && <div class="notice warn">{printableLine(warning)}</div>}
        {status?.lastError && (
          <div class="notice bad job-error">
            <strong>Last error</strong>
            <code>{printable(status.lastError)}</code>
          </div>
        )}
        {job && <JobTable {...props} jobs={[{ ...job, attempt: job.attempt ?? status?.attempt ?? null }]} />}
      </>
    )
  }
  return (
    <>
      {cancelling && <CancelDialog {...props} target={cancelling} onClose={() => setCancelling(null)} />}
      <Loaded polled={polled}>{details}</Loaded>
    </>
  )
}

function CancelDialog({
  queue,
  target,
  onDone,
  onClose,
}: JobsProps & { readonly target: JobTarget; readonly onClose: () => void }): VNode {
  const client = useClient()
  const cancel = async (): Promise<void> => {
    const status = await jobHandle(client, queue, target).cancel({ timeout: SHORT_TIMEOUT.timeoutMs })
    const outcome = printableLine(describeCancellation(target, status))
    if (status.state !== 'cancelled') throw new Error(outcome)
    onDone(outcome)
  }
  return (
    <FormDialog
      title={`Cancel job ${printableLine(targetName(target))}`}
      submit="Cancel the job"
      dismiss="Close"
      isDangerous
      onSubmit={cancel}
      onClose={onClose}
    >
      <p>
        {'id' in target
          ? 'A delayed job is discarded before it is published, so no queue of its topic gets it.'
          : 'This queue does not deliver the job again. If it is running, the signal of its handler is aborted.'}
      </p>
    </FormDialog>
  )
}
