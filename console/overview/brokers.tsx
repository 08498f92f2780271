import type { VNode } from 'preact'
import type { BrokerResult, BrokerStats } from '../../src/client/admin/cluster-summary-admin.ts'
import { byteSize, count } from '../ui/format.ts'
import { Badge, Card } from '../ui/page.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { brokerStatus } from './alerts.ts'

type Broker = BrokerResult<BrokerStats>

export function Brokers({
  brokers,
  controllerId,
}: {
  readonly brokers: readonly Broker[]
  readonly controllerId: number | null
}): VNode {
  const columns: readonly Column<Broker>[] = [
    { title: 'Broker', cell: ({ brokerId }) => <strong>{brokerId}</strong> },
    {
      title: 'State',
      cell: (broker) => (
        <>
          <Badge tone={brokerStatus(broker) === 'up' ? 'good' : 'bad'}>{brokerStatus(broker)}</Badge>{' '}
          {broker.cordoned && <Badge tone="plain">cordoned</Badge>}
        </>
      ),
    },
    { title: 'Address', cell: ({ url }) => <code>{url}</code> },
    {
      title: 'Roles',
      cell: ({ brokerId, isController }) =>
        isController ? `broker, ${brokerId === controllerId ? 'active ' : ''}controller` : 'broker',
    },
    { title: 'Rack', cell: ({ rack }) => rack ?? '–' },
    {
      title: 'Version',
      cell: ({ answer, error }) =>
        answer?.software ?? (error?.code === 'UNSUPPORTED_VERSION' ? 'an earlier one' : '–'),
    },
    { title: 'Leads', isNumber: true, cell: ({ answer }) => count(answer?.leaders ?? null) },
    {
      title: 'Disk free',
      isNumber: true,
      cell: ({ answer }) =>
        answer?.diskBytes ? `${byteSize(answer.diskFreeBytes)} of ${byteSize(answer.diskBytes)}` : '–',
    },
    { title: 'Journal', isNumber: true, cell: ({ answer }) => byteSize(answer?.journalBytes ?? null) },
    { title: 'Memory', isNumber: true, cell: ({ answer }) => byteSize(answer?.memoryBytes ?? null) },
  ]
  return (
    <Card title="Brokers">
      <Table label="Brokers" columns={columns} rows={brokers} keyOf={({ brokerId }) => brokerId} />
    </Card>
  )
}
