import type { VNode } from 'preact'
import { useFreshness } from '../app/freshness.tsx'
import { href } from '../app/route.ts'
import { byteSize } from '../ui/format.ts'
import { Badge, type Tone } from '../ui/page.tsx'
import { Empty } from '../ui/states.tsx'
import { type Column, SearchBox, Table, useSearch } from '../ui/table.tsx'
import type { ReplicaRow } from './replica-rows.ts'

/** Worst first, which is also the sort order. */
const TONES: Readonly<Record<ReplicaRow['state'], Tone>> = {
  offline: 'bad',
  'out of sync': 'bad',
  asynchronous: 'plain',
  'in sync': 'good',
}
const STATES = Object.keys(TONES)

const COLUMNS: readonly Column<ReplicaRow>[] = [
  {
    title: 'Partition',
    sortBy: ({ name }) => name,
    cell: ({ topic, name }) => (
      <a class="name" href={href(['topics', topic, 'partitions'])}>
        {name}
      </a>
    ),
  },
  { title: 'Role', sortBy: ({ role }) => role, cell: ({ role }) => role },
  { title: 'State', sortBy: ({ state }) => STATES.indexOf(state), cell: (row) => <State {...row} /> },
  { title: 'Replicas', cell: ({ replicas }) => replicas.join(', ') },
  { title: 'Size', isNumber: true, sortBy: ({ bytes }) => bytes ?? -1, cell: ({ bytes }) => byteSize(bytes) },
]

function State({ state }: ReplicaRow): VNode {
  if (useFreshness().isStale && state !== 'offline') return <Badge tone="plain">unknown</Badge>
  return <Badge tone={TONES[state]}>{state}</Badge>
}

export function BrokerPartitions({ replicas }: { readonly replicas: readonly ReplicaRow[] }): VNode {
  const matches = useSearch()
  if (replicas.length === 0)
    return <Empty title="No partitions">The broker hosts no replica of a topic that you can see.</Empty>
  const rows = replicas.filter(({ name, role, state }) => matches(name) || matches(role) || matches(state))
  return (
    <div class="stack replicas">
      <div class="row">
        <SearchBox label="Search by topic, role or state" />
      </div>
      {rows.length === 0 ? (
        <Empty title="No partition matches">Shorten or clear the search.</Empty>
      ) : (
        <Table label="Partitions" columns={COLUMNS} rows={rows} keyOf={({ name }) => name} />
      )}
    </div>
  )
}
