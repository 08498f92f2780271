// Schedules with their next runs, for the timers of a topic and for the page of a queue.
import type { VNode } from 'preact'
import { useCallback, useMemo } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { PendingTimer, QueueDescription, TimerList } from '../../src/client/browser.ts'
import { describeSchedule } from '../../src/model/timers.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useOperations } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { count, duration, timeFormat } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'

export const LISTED_TIMERS_MAX = 100
/** Longer than elsewhere, because the brokers read each listed timer from the log. */
export const TIMERS_POLL_MS = 5_000
export const NO_TIMERS: TimerList = { timers: [], hasMore: false }

export function timeLeft(dueMs: number): string {
  const leftMs = dueMs - Date.now()
  return leftMs > 0 ? duration(leftMs) : 'due'
}

/** Shows nothing for an empty list. */
export function ScheduleTable(props: {
  readonly title: string
  readonly list: TimerList
  readonly actions?: readonly Column<PendingTimer>[]
}): VNode | null {
  const { title, list, actions } = props
  const timeZone = useTimeZone()
  const columns = useMemo(() => [...scheduleColumns(timeZone), ...(actions ?? [])], [timeZone, actions])
  if (list.timers.length === 0) return null
  return (
    <Card title={title}>
      <Table
        label={title}
        prefix="schedules-"
        columns={columns}
        rows={list.timers}
        keyOf={(one) => one.timerId}
      />
      {list.hasMore && (
        <small>
          These are the next {count(list.timers.length)}. “vltava timer list --schedules” shows more.
        </small>
      )}
    </Card>
  )
}

/** A schedule counts as delayed, so a queue without timers makes no request. */
export function QueueSchedules({ topics }: Pick<QueueDescription, 'topics'>): VNode {
  return (
    <>{topics.map(({ topic, delayed }) => (delayed ? <TopicSchedules key={topic} topic={topic} /> : null))}</>
  )
}

function TopicSchedules({ topic }: { readonly topic: string }): VNode | null {
  const { admin } = useClient()
  const mayRead = useOperations('topic', topic)?.includes('read') === true
  const load = useCallback(async () => {
    const query = { topic, schedulesOnly: true, limit: LISTED_TIMERS_MAX, ...SHORT_TIMEOUT }
    return mayRead ? await admin.timers.list(query) : NO_TIMERS
  }, [admin, topic, mayRead])
  const polled = usePoll(load, TIMERS_POLL_MS)
  if (polled.value === null && polled.error === null) return null
  return (
    <Loaded polled={polled}>{(list) => <ScheduleTable title={`Schedules of ${topic}`} list={list} />}</Loaded>
  )
}

function scheduleColumns(timeZone: string): readonly Column<PendingTimer>[] {
  const time = timeFormat(timeZone)
  return [
    { title: 'Id', cell: ({ timerId }) => <span class="name mono">{printableLine(timerId)}</span> },
    { title: 'Runs', cell: ({ schedule }) => <span class="name mono">{describeSchedule(schedule!)}</span> },
    { title: `Next run (${timeZone})`, cell: ({ dueMs }) => <span class="name">{time(dueMs)}</span> },
    { title: 'In', isNumber: true, cell: ({ dueMs }) => timeLeft(dueMs) },
    {
      title: 'Principal',
      cell: ({ schedule }) => <span class="name">{printableLine(schedule!.principal)}</span>,
    },
  ]
}
