// The tab of a topic that shows its schedules and delayed records, and cancels them.
import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import { operand, printableLine } from '../../src/base/display.ts'
import type { PendingTimer, TimerCount, TimerList } from '../../src/client/browser.ts'
import {
  type CancellationOutcome,
  cancelTimerWithOutcome,
  describeTimerCancellation,
} from '../../src/client/timer-cancellation.ts'
import { TIMERS_TOPIC } from '../../src/model/topic-name.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsAllowed, useOperations } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { useRoute } from '../app/route.ts'
import { preview } from '../records/record-table.tsx'
import { Command } from '../ui/copy.tsx'
import { FormDialog } from '../ui/dialog.tsx'
import { byteSize, count, plural, timeFormat } from '../ui/format.ts'
import { Stat } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table } from '../ui/table.tsx'
import { LISTED_TIMERS_MAX, NO_TIMERS, ScheduleTable, TIMERS_POLL_MS, timeLeft } from './schedule-table.tsx'

interface Snapshot {
  /** undefined if no timer is pending. */
  readonly counts: TimerCount | undefined
  /** Listed by themselves, or the delayed records that are due earlier would hide them. */
  readonly schedules: TimerList
  readonly timers: readonly PendingTimer[]
  readonly hasMore: boolean
}

interface CancellationReport {
  readonly outcome: CancellationOutcome
  readonly text: string
}

export function TimersView({ topic }: { readonly topic: string }): VNode {
  const admin = useClient().admin.timers
  const allowed = useOperations('topic', topic)
  const mayRead = allowed?.includes('read') === true
  const timerId = useRoute().query.get('q') || null
  const [cancelling, setCancelling] = useState<PendingTimer | null>(null)
  const [report, setReport] = useState<CancellationReport | null>(null)
  const load = useCallback(async (): Promise<Snapshot> => {
    const [counts] = await admin.count({ topic, ...SHORT_TIMEOUT })
    if (counts === undefined || !mayRead) return { counts, schedules: NO_TIMERS, ...NO_TIMERS }
    const query = { topic, timerId, limit: LISTED_TIMERS_MAX, ...SHORT_TIMEOUT }
    const [schedules, { timers, hasMore }] = await Promise.all([
      counts.schedules === undefined ? NO_TIMERS : admin.list({ ...query, schedulesOnly: true }),
      counts.schedules === counts.pending ? NO_TIMERS : admin.list(query),
    ])
    return { counts, schedules, timers: timers.filter(({ schedule }) => schedule === undefined), hasMore }
  }, [admin, topic, timerId, mayRead])
  const polled = usePoll(load, TIMERS_POLL_MS)
  const onDone = (done: CancellationReport): void => {
    setReport(done)
    polled.refresh()
  }
  const timeZone = useTimeZone()
  // An ACL can deny all timers through the internal topic that stores them.
  const mayUseTimers = useIsAllowed('topic', TIMERS_TOPIC)('write')
  const mayWrite = mayUseTimers && allowed?.includes('write') === true
  const actions = useMemo(() => (mayWrite ? [cancelColumn(setCancelling)] : []), [mayWrite])
  const columns = useMemo(() => [...timerColumns(timeZone), ...actions], [timeZone, actions])
  const content = ({ counts, schedules, timers, hasMore }: Snapshot): VNode =>
    counts === undefined ? (
      <Empty title="No pending timers">
        A delayed record appears here until it is published, and a schedule until it is cancelled.
        <Command text={`vltava produce ${operand(topic)} --delay 10m hello`} />
      </Empty>
    ) : (
      <>
        <Counts {...counts} />
        <ScheduleTable title="Schedules" list={schedules} actions={actions} />
        {timers.length > 0 && (
          <Table label="Timers" columns={columns} rows={timers} keyOf={(one) => one.timerId} />
        )}
        {timers.length + schedules.timers.length === 0 && mayRead && (
          <Empty title="No timer matches">Search for the whole id.</Empty>
        )}
        {allowed !== null && !mayRead && <small>To list the timers, you need read on the topic.</small>}
        {hasMore && (
          <small>These are the first {count(LISTED_TIMERS_MAX)}. “vltava timer list” shows more.</small>
        )}
      </>
    )
  return (
    <>
      {report && (
        <div class={report.outcome === 'cancelled' ? 'notice good' : 'notice warn'} role="alert">
          {printableLine(report.text)}
        </div>
      )}
      {mayRead && (
        <div class="row end">
          <SearchBox label="Find a timer by id" />
        </div>
      )}
      <Loaded polled={polled}>{content}</Loaded>
      {cancelling && <CancelDialog timer={cancelling} onDone={onDone} onClose={() => setCancelling(null)} />}
    </>
  )
}

function Counts({ pending, blocked, blockedReason, nextDueMs }: TimerCount): VNode {
  return (
    <>
      {blocked > 0 && (
        <div class="notice bad">
          <strong>{plural(blocked, 'timer')} cannot be published. The broker keeps trying.</strong>
          {printableLine(blockedReason ?? '')}
        </div>
      )}
      <dl class="stats">
        <Stat label="Pending">{count(pending)}</Stat>
        <Stat label="Next in">{timeLeft(nextDueMs)}</Stat>
      </dl>
    </>
  )
}

function timerColumns(timeZone: string): readonly Column<PendingTimer>[] {
  const time = timeFormat(timeZone)
  return [
    { title: 'Id', cell: ({ timerId }) => <span class="name mono">{printableLine(timerId)}</span> },
    { title: `Due (${timeZone})`, cell: ({ dueMs }) => <span class="name">{time(dueMs)}</span> },
    { title: 'In', isNumber: true, cell: ({ dueMs }) => timeLeft(dueMs) },
    { title: 'Key', cell: ({ key }) => <span class="name mono">{preview(key, 'no key')}</span> },
    {
      title: 'Value',
      isNumber: true,
      cell: ({ valueBytes }) => (valueBytes === null ? 'tombstone' : byteSize(valueBytes)),
    },
  ]
}

function cancelColumn(onCancel: (timer: PendingTimer) => void): Column<PendingTimer> {
  const cancelButton = (timer: PendingTimer): VNode => (
    <button type="button" class="small" onClick={() => onCancel(timer)}>
      Cancel…
    </button>
  )
  return { title: 'Action', cell: cancelButton }
}

function CancelDialog(props: {
  readonly timer: PendingTimer
  readonly onDone: (report: CancellationReport) => void
  readonly onClose: () => void
}): VNode {
  const client = useClient()
  const isSchedule = props.timer.schedule !== undefined
  const id = <code class="name">{printableLine(props.timer.timerId)}</code>
  const cancel = async (): Promise<void> => {
    // The due time of a schedule moves with each run, so it does not identify the schedule.
    const timer = { ...props.timer, dueMs: isSchedule ? null : props.timer.dueMs }
    const outcome = await cancelTimerWithOutcome(client, timer, SHORT_TIMEOUT.timeoutMs)
    const text =
      outcome === 'not-found'
        ? `It was too late: timer ${JSON.stringify(timer.timerId)} was already ${isSchedule ? '' : 'published or '}cancelled.`
        : `${outcome === 'too-late' || outcome === 'replaced' ? 'It was too late. ' : ''}${describeTimerCancellation(timer, outcome)}`
    props.onDone({ outcome, text })
  }
  return (
    <FormDialog
      title={isSchedule ? 'Cancel the schedule' : 'Cancel the timer'}
      submit={isSchedule ? 'End the schedule' : 'Discard the record'}
      isDangerous
      onSubmit={cancel}
      onClose={props.onClose}
    >
      {isSchedule ? (
        <p>
          The schedule {id} will not run again, unless a run is already due. A service that writes it at each
          start will bring it back.
        </p>
      ) : (
        <p>The record of the timer {id} will never be published, unless its publication has begun.</p>
      )}
    </FormDialog>
  )
}
