import type { VNode } from 'preact'
import { printableLine } from '../../src/base/display.ts'
import type { BrokerResult, BrokerStats } from '../../src/client/admin/cluster-summary-admin.ts'
import { useFreshness } from '../app/freshness.tsx'
import { href } from '../app/route.ts'
import { byteSize, count } from '../ui/format.ts'
import { Badge, Card } from '../ui/page.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { brokerStatus } from './alerts.ts'

export type Broker = BrokerResult<BrokerStats>

export function BrokerState(broker: Broker): VNode {
  const { isUnreachable } = useFreshness()
  const status = !broker.fenced && isUnreachable(broker.brokerId) ? 'no answer' : brokerStatus(broker)
  return (
    <>
      <Badge tone={status === 'up' ? 'good' : broker.isStandby ? 'warn' : 'bad'}>{status}</Badge>{' '}
      {broker.answer?.diskFault && <Badge tone="bad">sidelined</Badge>}{' '}
      {broker.cordoned && <Badge tone="plain">{broker.isStandby ? 'standby' : 'cordoned'}</Badge>}
    </>
  )
}

export function rolesText(
  { brokerId, isController, isStandby }: Broker,
  controllerId: number | null,
): string {
  if (isStandby) return 'standby'
  return isController ? `broker, ${brokerId === controllerId ? 'active ' : ''}controller` : 'broker'
}

export function versionText({ answer, error }: Broker): string {
  return answer?.software ?? (error?.code === 'UNSUPPORTED_VERSION' ? 'incompatible' : '–')
}

export function brokerColumns(controllerId: number | null): readonly Column<Broker>[] {
  return [
    {
      title: 'Broker',
      cell: ({ brokerId }) => (
        <a class="id-link" href={href(['brokers', String(brokerId)])} aria-label={`Broker ${brokerId}`}>
          {brokerId}
        </a>
      ),
    },
    { title: 'State', cell: (broker) => <BrokerState {...broker} /> },
    { title: 'Address', cell: ({ url }) => <code class="name">{printableLine(url)}</code> },
    { title: 'Roles', cell: (broker) => rolesText(broker, controllerId) },
    { title: 'Rack', cell: ({ rack }) => printableLine(rack ?? '–') },
    { title: 'Host', cell: ({ host }) => printableLine(host ?? '–') },
    { title: 'Version', cell: versionText },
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
}

export function Brokers(props: {
  readonly brokers: readonly Broker[]
  readonly controllerId: number | null
}): VNode {
  const columns = brokerColumns(props.controllerId)
  return (
    <Card title="Brokers">
      <Table label="Brokers" columns={columns} rows={props.brokers} keyOf={({ brokerId }) => brokerId} />
    </Card>
  )
}
