// The view to inspect and replay the letters of a dead-letter topic, or those of one failed job.
import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { jobName } from '../../src/client/admin/queues/queue-text.ts'
import type { DeadLetter, DeadLetterList, ReplayResult } from '../../src/client/browser.ts'
import {
  describeExpired,
  describeHeldBack,
  describeReplay,
} from '../../src/client/dead-letters/replay-result.ts'
import { topicProgressGroup } from '../../src/model/queues/dead-letter-format.ts'
import { useClient } from '../app/client.ts'
import { useAccess } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { closeInQuery, href, openInQuery, setQuery, useRoute } from '../app/route.ts'
import { formatRecordId } from '../records/record-table.tsx'
import { count } from '../ui/format.ts'
import { Badge, Stat } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { neededToList } from './letter-access.ts'
import { letterColumns } from './letter-columns.tsx'
import { type FailedJob, failedJobFromQuery, findJobLetters, findLetterAt } from './letter-lookup.ts'
import { ReplayAllDialog, ReplayLetterDialog, type Snapshot } from './replay-dialog.tsx'
import { useReplayAccess } from './use-replay-access.ts'

const LISTED_LETTERS_MAX = 500
/** Longer than elsewhere, because counting a shared topic reads its pending letters. */
const POLL_MS = 5_000

export function DeadLettersView({ topic }: { readonly topic: string }): VNode {
  const may = useAccess(neededToList(topic))
  if (may === null)
    return (
      <p class="empty" role="status">
        Loading…
      </p>
    )
  return may(neededToList(topic)) ? (
    <PermittedView topic={topic} />
  ) : (
    <Empty title="You may not list these letters">
      You need read on the topic, and describe on the group {topicProgressGroup(topic)}.
    </Empty>
  )
}

function PermittedView({ topic }: { readonly topic: string }): VNode {
  const client = useClient()
  const { query } = useRoute()
  const all = query.has('all')
  const job = failedJobFromQuery(query)
  const [report, setReport] = useState<readonly string[]>([])
  const list = async (): Promise<DeadLetterList> =>
    job
      ? { letters: await findJobLetters(client, topic, job), hasMore: false }
      : await client.deadLetters.list({ deadLetterTopic: topic, all, limit: LISTED_LETTERS_MAX })
  const load = async (last: Snapshot | null): Promise<Snapshot> => {
    const counts = await client.deadLetters.describe({ deadLetterTopic: topic })
    // Read the letters again only when the counts have changed.
    if (last?.pending === counts.pending && last.total === counts.total && last.expired === counts.expired)
      return { ...counts, letters: last.letters, hasMore: last.hasMore }
    return { ...counts, ...(await list()) }
  }
  const polled = usePoll(useCallback(load, [client, topic, all, JSON.stringify(job), report]), POLL_MS)
  const [replayed, partition, offset] = /^(?:all|(\d+)-(\d+))$/.exec(query.get('replay') ?? '') ?? []
  const find = useCallback(
    () => findLetterAt(client, topic, { partition: Number(partition), offset: Number(offset) }),
    [client, topic, replayed],
  )
  const dialogProps = {
    topic,
    onReplayed: (result: ReplayResult) => setReport(describeReplay(result, 'replay')),
    onClose: () => closeInQuery('replay'),
  }
  return (
    <>
      {report.length > 0 && (
        <div class={report.length > 1 ? 'notice warn' : 'notice good'} role="alert">
          <strong>{report[0]}</strong>
          {report.slice(1).join(' ')}
        </div>
      )}
      <Loaded polled={polled}>{(snapshot) => <Letters snapshot={snapshot} all={all} job={job} />}</Loaded>
      {replayed === 'all' && <ReplayAllDialog {...dialogProps} snapshot={polled.value} />}
      {offset !== undefined && (
        <ReplayLetterDialog
          key={replayed}
          {...dialogProps}
          title={`Replay letter ${partition}/${offset}`}
          find={find}
        />
      )}
    </>
  )
}

function Letters(props: {
  readonly snapshot: Snapshot
  readonly all: boolean
  readonly job: FailedJob | null
}): VNode {
  const { snapshot, all, job } = props
  const { name, pending, total, expired, letters, hasMore, heldBackAt, isUpperBound } = snapshot
  const figure = (value: number): string => `${isUpperBound && value > 0 ? '≤ ' : ''}${count(value)}`
  const access = useReplayAccess(name, letters)
  const mayReplay = ({ source }: DeadLetter): boolean => access?.mayReplay(source) === true
  const columns = [...letterColumns(useTimeZone()), actionColumn(mayReplay)]
  return (
    <>
      <dl class="stats">
        <Stat label="Pending" tone={pending > 0 ? 'warn' : 'plain'}>
          {figure(pending)}
        </Stat>
        <Stat label="Total">{figure(total)}</Stat>
      </dl>
      {heldBackAt && <div class="notice warn">{describeHeldBack(heldBackAt)}</div>}
      {expired > 0 && <div class="notice warn">{describeExpired(expired)}</div>}
      {job ? (
        <div class="heading">
          <p>
            The letters of job {jobName(job)} in queue{' '}
            <a href={href(['queues', job.queue])}>{printableLine(job.queue)}</a>
          </p>
          <a href={href(['topics', name, 'dead-letters'])}>Show all pending letters</a>
        </div>
      ) : (
        <ListControls all={all} mayReplayAll={pending > 0 && Boolean(access?.destinations.length)} />
      )}
      {letters.length === 0 ? (
        <Empty
          title={`No ${all || job ? 'dead' : 'pending'} letters${heldBackAt ? ' before the open transaction' : ''}`}
        >
          {job
            ? 'The letter of this job is not written yet, or was deleted or erased.'
            : 'A record appears here when its last attempt has failed.'}
        </Empty>
      ) : (
        <div class="letters">
          <Table label="Dead letters" columns={columns} rows={letters} keyOf={formatRecordId} />
        </div>
      )}
      {hasMore && <small>These are the first {count(letters.length)}. “vltava dlq list” shows more.</small>}
    </>
  )
}

function ListControls({
  all,
  mayReplayAll,
}: {
  readonly all: boolean
  readonly mayReplayAll: boolean
}): VNode {
  return (
    <div class="heading">
      <div class="segments">
        <button type="button" aria-pressed={!all} onClick={() => setQuery({ all: null, page: null })}>
          Pending
        </button>
        <button type="button" aria-pressed={all} onClick={() => setQuery({ all: '1', page: null })}>
          All
        </button>
      </div>
      {mayReplayAll && (
        <button type="button" class="primary" onClick={() => openInQuery('replay', 'all')}>
          Replay all…
        </button>
      )}
    </div>
  )
}

function actionColumn(mayReplay: (letter: DeadLetter) => boolean): Column<DeadLetter> {
  const cell = (letter: DeadLetter): VNode => (
    <>
      {mayReplay(letter) && (
        <button type="button" class="small" onClick={() => openInQuery('replay', formatRecordId(letter))}>
          Replay…
        </button>
      )}{' '}
      {!letter.isPending && <Badge tone="plain">done</Badge>}
    </>
  )
  return { title: 'Action', cell }
}
