// The tab of a topic that shows its delayed records, and cancels them.
import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import { operand, printableLine } from '../../src/base/printable.ts'
import { TimerAdmin } from '../../src/client/admin/timers/timer-admin.ts'
import type { PendingTimer, TimerCount } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useOperations } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { useRoute } from '../app/route.ts'
import { useClientParts } from '../app/use-client-parts.ts'
import { preview } from '../records/record-table.tsx'
import { Command } from '../ui/copy.tsx'
import { FormDialog } from '../ui/dialog.tsx'
import { byteSize, count, duration, plural, timeFormat } from '../ui/format.ts'
import { Stat } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table } from '../ui/table.tsx'

const LISTED_TIMERS_MAX = 100
/** Longer than elsewhere, because the brokers read each listed timer from the log. */
const POLL_MS = 5_000

interface Snapshot {
  /** undefined if no timer is pending. */
  readonly counts: TimerCount | undefined
  readonly timers: readonly PendingTimer[]
  readonly hasMore: boolean
}

export function TimersView({ topic }: { readonly topic: string }): VNode {
  const { context } = useClientParts()
  const allowed = useOperations('topic', topic)
  const mayRead = allowed?.includes('read') === true
  const timerId = useRoute().query.get('q') || null
  const [cancelling, setCancelling] = useState<PendingTimer | null>(null)
  const load = useCallback(async (): Promise<Snapshot> => {
    // The page's client is built without `admin.timers`.
    const admin = new TimerAdmin(context)
    const [counts] = await admin.count({ topic, ...SHORT_TIMEOUT })
    if (counts === undefined || !mayRead) return { counts, timers: [], hasMore: false }
    return { counts, ...(await admin.list({ topic, timerId, limit: LISTED_TIMERS_MAX, ...SHORT_TIMEOUT })) }
  }, [context, topic, timerId, mayRead])
  const polled = usePoll(load, POLL_MS)
  const timeZone = useTimeZone()
  const mayWrite = allowed?.includes('write') === true
  const columns = useMemo(() => timerColumns(timeZone, mayWrite ? setCancelling : null), [timeZone, mayWrite])
  const content = ({ counts, timers, hasMore }: Snapshot): VNode =>
    counts === undefined ? (
      <Empty title="No pending timers">
        A delayed record appears here until it is published.
        <Command text={`vltava produce ${operand(topic)} --delay 10m hello`} />
      </Empty>
    ) : (
      <>
        <Counts {...counts} />
        {timers.length > 0 && (
          <Table label="Timers" columns={columns} rows={timers} keyOf={(one) => one.timerId} />
        )}
        {timers.length === 0 && mayRead && <Empty title="No timer matches">Search for the whole id.</Empty>}
        {allowed !== null && !mayRead && <small>To list the timers, you need read on the topic.</small>}
        {hasMore && (
          <small>These are the first {count(timers.length)}. “vltava timer list” shows more.</small>
        )}
      </>
    )
  return (
    <>
      {mayRead && (
        <div class="row end">
          <SearchBox label="Find a timer by id" />
        </div>
      )}
      <Loaded polled={polled}>{content}</Loaded>
      {cancelling && (
        <CancelDialog timer={cancelling} onCancelled={polled.refresh} onClose={() => setCancelling(null)} />
      )}
    </>
  )
}

function timeLeft(dueMs: number): string {
  const leftMs = dueMs - Date.now()
  return leftMs > 0 ? duration(leftMs) : 'due'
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

function timerColumns(
  timeZone: string,
  onCancel: ((timer: PendingTimer) => void) | null,
): readonly Column<PendingTimer>[] {
  const time = timeFormat(timeZone)
  const columns: Column<PendingTimer>[] = [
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
  if (onCancel === null) return columns
  const cancelButton = (timer: PendingTimer): VNode => (
    <button type="button" class="small" onClick={() => onCancel(timer)}>
      Cancel…
    </button>
  )
  return [...columns, { title: 'Action', cell: cancelButton }]
}

function CancelDialog(props: {
  readonly timer: PendingTimer
  readonly onCancelled: () => void
  readonly onClose: () => void
}): VNode {
  const client = useClient()
  const cancel = async (): Promise<void> => {
    const producer = client.producer({ deliveryTimeoutMs: SHORT_TIMEOUT.timeoutMs })
    try {
      await producer.cancelTimer(props.timer)
    } finally {
      await producer.close()
    }
    props.onCancelled()
  }
  return (
    <FormDialog
      title="Cancel the timer"
      submit="Discard the record"
      isDangerous
      onSubmit={cancel}
      onClose={props.onClose}
    >
      <p>
        The record of the timer <code class="name">{printableLine(props.timer.timerId)}</code> will never be
        published, unless it is already due.
      </p>
    </FormDialog>
  )
}
