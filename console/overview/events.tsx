import type { VNode } from 'preact'
import { useMemo, useRef } from 'preact/hooks'
import { printableLine } from '../../src/base/printable.ts'
import type { TopicHealthSnapshot } from '../../src/client/admin/cluster-summary-admin.ts'
import { useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { href } from '../app/route.ts'
import { timeFormat } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { type ClusterEvent, EventFeed } from './event-feed.ts'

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
  const columns: readonly Column<ClusterEvent>[] = [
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
    { title: 'Change', cell: ({ description }) => <div class="prose">{description}</div> },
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
        {(events) =>
          events.length === 0 ? (
            <Empty title="Nothing has changed lately">Changes appear here as they happen.</Empty>
          ) : (
            <Table label="Events" prefix="events-" columns={columns} rows={events} keyOf={({ id }) => id} />
          )
        }
      </Loaded>
    </Card>
  )
}
