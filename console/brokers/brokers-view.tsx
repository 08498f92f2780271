// Everything below #/brokers: the list, the controllers, the settings of all brokers, and a page per broker.
import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import type { Admin, NodeId } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { href, useRoute } from '../app/route.ts'
import { type Broker, brokerColumns } from '../overview/brokers.tsx'
import { count } from '../ui/format.ts'
import { Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { Tabs } from '../ui/tabs.tsx'
import { BalanceHint } from './balance-hint.tsx'
import { BrokerPage } from './broker-page.tsx'
import { BrokerSettings } from './broker-settings.tsx'
import { Controllers } from './controllers.tsx'
import { StandbyCard } from './standby-status.tsx'
import './brokers.css'

interface Cluster {
  readonly controllerId: NodeId | null
  readonly brokers: readonly Broker[]
}

export function BrokersView(): VNode {
  const [, id, tab] = useRoute().path
  const { admin } = useClient()
  const allowed = usePermissions().cluster
  const mayDescribe = allowed.includes('describe')
  const polled = usePoll(useCallback(() => loadCluster(admin, mayDescribe), [admin, mayDescribe]))
  if (id === undefined || id === 'settings' || id === 'controllers') {
    const hasSettings = allowed.includes('describe-configs')
    const tabs = {
      '': 'Brokers',
      ...(mayDescribe && { controllers: 'Controllers' }),
      ...(hasSettings && { settings: 'Settings of all brokers' }),
    }
    return (
      <Page title="Brokers">
        {(hasSettings || mayDescribe) && (
          <Tabs label="Brokers" base={['brokers']} tabs={tabs} current={id ?? ''} />
        )}
        {hasSettings && id === 'settings' ? (
          <BrokerSettings broker={null} />
        ) : mayDescribe && id === 'controllers' ? (
          <Controllers
            standbyIds={polled.value?.brokers.flatMap((one) => (one.isStandby ? one.brokerId : [])) ?? []}
          />
        ) : (
          <Loaded polled={polled}>{(cluster) => <BrokerList {...cluster} />}</Loaded>
        )}
      </Page>
    )
  }
  const content = (cluster: Cluster): VNode => {
    const broker = cluster.brokers.find(({ brokerId }) => String(brokerId) === id)
    if (broker === undefined)
      return (
        <Empty title="No such broker">
          It is not registered in this cluster. <a href={href(['brokers'])}>See all brokers</a>
        </Empty>
      )
    return <BrokerPage {...cluster} broker={broker} tab={tab} onChanged={polled.refresh} />
  }
  return (
    <Page title={`Broker ${id}`} parent={{ label: 'Brokers', href: href(['brokers']) }}>
      <Loaded polled={polled}>{content}</Loaded>
    </Page>
  )
}

async function loadCluster(admin: Admin, mayDescribe: boolean): Promise<Cluster> {
  const [{ controllerId, brokers }, surveyed] = await Promise.all([
    admin.describeCluster(SHORT_TIMEOUT),
    // Skip the request without permission: each denial would add a line to the audit log.
    mayDescribe ? admin.surveys.brokers() : null,
  ])
  return { controllerId, brokers: surveyed ?? brokers.map((one) => ({ ...one, answer: null, error: null })) }
}

function BrokerList({ controllerId, brokers }: Cluster): VNode {
  const { admin } = useClient()
  const listed = usePoll(
    useCallback(() => admin.brokers.list(SHORT_TIMEOUT), [admin]),
    (all) => pollIntervalMs(all.reduce((sum, { replicas }) => sum + replicas, 0)),
  ).value
  const replicas: Column<Broker> = {
    title: 'Replicas',
    isNumber: true,
    cell: ({ brokerId, isStandby }) =>
      isStandby ? 'all' : count(listed?.find(({ id }) => id === brokerId)?.replicas ?? null),
  }
  const columns = brokerColumns(controllerId).flatMap((one) =>
    one.title === 'Leads' ? [replicas, one] : one,
  )
  const allowed = usePermissions().cluster
  return (
    <>
      {allowed.includes('alter') && listed && <BalanceHint brokers={listed} />}
      <Table label="Brokers" columns={columns} rows={brokers} keyOf={({ brokerId }) => brokerId} />
      {allowed.includes('describe') && <StandbyCard />}
    </>
  )
}
