import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { GroupLag, QueueLag } from '../app/group-lags.ts'
import { href } from '../app/route.ts'
import { GROUP_COLUMNS } from '../groups/group-columns.tsx'
import { TrafficCharts } from '../traffic/traffic-charts.tsx'
import { count, duration } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { useTopicReaders } from './topic-readers.ts'

const COLUMNS: readonly Column<GroupLag>[] = [
  ...GROUP_COLUMNS,
  { title: 'State', sortBy: ({ state }) => state, cell: ({ state }) => state },
]

const QUEUE_COLUMNS: readonly Column<QueueLag>[] = [
  {
    title: 'Queue',
    cell: ({ groupId }) => (
      <a class="name" href={href(['queues', groupId])}>
        {printableLine(groupId)}
      </a>
    ),
  },
  { title: 'Unfinished', isNumber: true, cell: ({ lag }) => count(lag) },
  { title: 'Oldest', isNumber: true, cell: ({ lagMs }) => duration(lagMs) },
  { title: 'Members', isNumber: true, cell: ({ members }) => count(members) },
]

/** Who reads a topic, and how much is written and read. */
export function Activity({ topic }: { readonly topic: string }): VNode {
  return (
    <>
      <TrafficCharts topic={topic} />
      <Consumers topic={topic} />
    </>
  )
}

function Consumers({ topic }: { readonly topic: string }): VNode {
  return (
    <Loaded polled={useTopicReaders(topic)}>
      {({ groups, queues, gap }) => (
        <Card title="Consumer groups and queues" actions={gap !== null && <small>{gap}</small>}>
          {groups.length > 0 && (
            <Table label="Consumer groups" columns={COLUMNS} rows={groups} keyOf={({ group }) => group} />
          )}
          {queues.length > 0 && (
            <Table label="Queues" columns={QUEUE_COLUMNS} rows={queues} keyOf={({ groupId }) => groupId} />
          )}
          {groups.length + queues.length === 0 && (
            <Empty
              title={gap === null ? 'No group or queue reads this topic' : 'Who reads this topic is unknown'}
            >
              Consumers without a group are not listed, but their reads count as traffic.
            </Empty>
          )}
        </Card>
      )}
    </Loaded>
  )
}
