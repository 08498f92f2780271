import type { VNode } from 'preact'
import { useMemo, useRef, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { TopicHealthSnapshot } from '../../src/client/admin/cluster-summary-admin.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { href } from '../app/route.ts'
import { plural, timeFormat } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { type ClusterEvent, type EventBatch, EventFeed } from './event-feed.ts'

/** With `opens`, the row stands for the events that a batch does not list yet. */
type Row = ClusterEvent & { readonly opens?: EventBatch }

function rowsOf(batch: EventBatch, isOpen: boolean): readonly Row[] {
  const { events, listedCount } = batch
  const next = events[listedCount]
  if (next === undefined || isOpen) return events
  const description = `Show ${plural(events.length - listedCount, 'more change')}`
  return [...events.slice(0, listedCount), { ...next, partition: null, description, opens: batch }]
}

function Change({
  row: { description, opens },
  onOpen,
}: {
  readonly row: Row
  readonly onOpen: (batch: EventBatch) => void
}): VNode {
  if (opens === undefined) return <div class="prose">{description}</div>
  return (
    <div class="prose">
      <button type="button" class="small" onClick={() => onOpen(opens)}>
        {description}
      </button>
    </div>
  )
}

export function Events({ survey }: { readonly survey: TopicHealthSnapshot }): VNode {
  const { admin } = useClient()
  const zone = useTimeZone()
  const time = useMemo(() => timeFormat(zone), [zone])
  const names = useMemo(() => new Map(survey.topics.map(({ topicId, name }) => [topicId, name])), [survey])
  const endOffset = useRef(0)
  endOffset.current = survey.metadataOffset
  const load = useMemo(() => {
    const feed = new EventFeed(admin)
    return () => feed.readUpTo(endOffset.current)
  }, [admin])
  const polled = usePoll(load, 500)
  const [opened, setOpened] = useState<readonly EventBatch[]>([])
  // Batches that have left the feed are dropped here too, so that this list stays within the feed's limits.
  const open = (batch: EventBatch): void =>
    setOpened([...opened.filter((one) => polled.value?.includes(one)), batch])
  const columns: readonly Column<Row>[] = [
    { title: `Time (${zone})`, cell: ({ cause }) => <span class="muted">{time(cause.observedAtMs)}</span> },
    {
      title: 'Partition',
      cell: ({ partition }) => {
        if (partition === null) return ''
        const name = names.get(partition.topicId)
        return name === undefined ? (
          'of a deleted or hidden topic'
        ) : (
          <a href={href(['topics', name, 'partitions'])}>{`${name}/${partition.partition}`}</a>
        )
      },
    },
    { title: 'Change', cell: (row) => <Change row={row} onOpen={open} /> },
    {
      title: 'Cause',
      cell: ({ cause }) => (
        <div class="prose muted">{`Node ${cause.observerId}: ${printableLine(cause.detail || cause.kind)}`}</div>
      ),
    },
  ]
  return (
    <Card title="Elections and in-sync sets">
      <Loaded polled={polled}>
        {(batches) =>
          batches.length === 0 ? (
            <Empty title="Nothing has changed lately">Changes appear here as they happen.</Empty>
          ) : (
            <Table
              label="Events"
              prefix="events-"
              columns={columns}
              rows={batches.flatMap((batch) => rowsOf(batch, opened.includes(batch)))}
              keyOf={({ id }) => id}
            />
          )
        }
      </Loaded>
    </Card>
  )
}
