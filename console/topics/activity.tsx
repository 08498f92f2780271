import type { VNode } from 'preact'
import { type GroupLag, useGroupLags } from '../app/group-lags.ts'
import { GROUP_COLUMNS } from '../groups/group-columns.tsx'
import { TrafficCharts } from '../traffic/traffic-charts.tsx'
import { Card } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'

const COLUMNS: readonly Column<GroupLag>[] = [
  ...GROUP_COLUMNS,
  { title: 'State', sortBy: ({ state }) => state, cell: ({ state }) => state },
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

/** The groups that read a topic, each with its lag on this topic alone. */
function Consumers({ topic }: { readonly topic: string }): VNode {
  return (
    <Loaded polled={useGroupLags()}>
      {({ groups, isPartial }) => {
        const rows = groups.flatMap((group) =>
          group.topics.filter((one) => one.topic === topic).map((lags) => ({ ...group, ...lags })),
        )
        return (
          <Card
            title="Consumer groups"
            actions={isPartial && <small>Some groups could not be measured.</small>}
          >
            {rows.length === 0 ? (
              <Empty title="No group reads this topic">
                Consumers without a group are not listed, but their reads count as traffic.
              </Empty>
            ) : (
              <Table label="Consumer groups" columns={COLUMNS} rows={rows} keyOf={({ group }) => group} />
            )}
          </Card>
        )
      }}
    </Loaded>
  )
}
