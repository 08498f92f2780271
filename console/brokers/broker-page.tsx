import type { ComponentChildren, VNode } from 'preact'
import { useCallback, useMemo } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { Admin, NodeId } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { type Broker, BrokerState, rolesText, versionText } from '../overview/brokers.tsx'
import { byteSize, count, plural } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { Empty, ErrorNotice, Loaded } from '../ui/states.tsx'
import { Tabs } from '../ui/tabs.tsx'
import { BrokerPartitions } from './broker-partitions.tsx'
import { BrokerSettings } from './broker-settings.tsx'
import { Maintenance } from './maintenance.tsx'
import { partitionCount, type ReplicaRow, replicaRows, totalBytes } from './replica-rows.ts'
import { StandbyCard } from './standby-status.tsx'

interface Hosted {
  readonly replicas: readonly ReplicaRow[]
  readonly intervalMs: number
}

export function BrokerPage(props: {
  readonly broker: Broker
  readonly brokers: readonly Broker[]
  readonly controllerId: NodeId | null
  readonly tab: string | undefined
  readonly onChanged: () => void
}): VNode {
  const { broker, controllerId } = props
  const { brokerId, fenced, isStandby = false } = broker
  const brokers = useMemo(() => props.brokers.filter((one) => !one.isStandby), [props.brokers])
  const { admin } = useClient()
  const allowed = usePermissions().cluster
  const polled = usePoll(
    useCallback(() => loadHosted(admin, brokerId), [admin, brokerId, fenced]),
    ({ intervalMs }) => intervalMs,
  )
  const replicas = polled.value?.replicas ?? null
  const tabs = {
    partitions: 'Partitions',
    ...(allowed.includes('describe-configs') && { settings: 'Settings' }),
  }
  const tab = props.tab === 'settings' && 'settings' in tabs ? 'settings' : 'partitions'
  const onChanged = (): void => {
    props.onChanged()
    polled.refresh()
  }
  return (
    <>
      <ErrorNotice error={broker.answer?.storeProblem ?? null}>
        This broker cannot use the object store.
      </ErrorNotice>
      <div class="halves">
        <Card title="Details">
          <dl class="facts">
            <Fact label="State">
              <BrokerState {...broker} />
            </Fact>
            <Fact label="Address">
              <code>{printableLine(broker.url)}</code>
            </Fact>
            <Fact label="Roles">{rolesText(broker, controllerId)}</Fact>
            <Fact label="Rack">{printableLine(broker.rack ?? '–')}</Fact>
            <Fact label="Host">{printableLine(broker.host ?? '–')}</Fact>
            <Fact label="Version">{versionText(broker)}</Fact>
            <Fact label="Memory">{byteSize(broker.answer?.memoryBytes ?? null)}</Fact>
          </dl>
        </Card>
        <Storage broker={broker} replicas={replicas} />
      </div>
      {allowed.includes('describe') && isStandby && <StandbyCard only={brokerId} />}
      {allowed.includes('describe') && !isStandby && (
        <Maintenance
          {...{ broker, brokers, replicas, onChanged }}
          intervalMs={polled.value?.intervalMs ?? pollIntervalMs(0)}
        />
      )}
      <Tabs label="Broker" base={['brokers', String(brokerId)]} tabs={tabs} current={tab} />
      {tab === 'partitions' &&
        (isStandby ? (
          <Empty title="All partitions">A standby copies every partition of the cluster.</Empty>
        ) : (
          <Loaded polled={polled}>{(hosted) => <BrokerPartitions {...hosted} />}</Loaded>
        ))}
      {tab === 'settings' &&
        (fenced ? (
          <Empty title="The broker is down">Only a running broker can report its settings.</Empty>
        ) : (
          <BrokerSettings broker={brokerId} />
        ))}
    </>
  )
}

async function loadHosted(admin: Admin, broker: NodeId): Promise<Hosted> {
  const [topics, [sizes]] = await Promise.all([
    admin.listTopics({ internal: true, ...SHORT_TIMEOUT }),
    admin.surveys.replicas(broker),
  ])
  // Each partition appears in up to three responses per poll, counting the one for the drain plan.
  const intervalMs = pollIntervalMs(3 * partitionCount(topics))
  return { replicas: replicaRows(broker, topics, sizes?.answer?.logs), intervalMs }
}

function Storage(props: { readonly broker: Broker; readonly replicas: readonly ReplicaRow[] | null }): VNode {
  const { replicas } = props
  const { answer } = props.broker
  const { cluster, isEnforced } = usePermissions()
  const { diskBytes = null, diskFreeBytes = null, journalBytes = null, offlineLogs = 0 } = answer ?? {}
  const tone = answer?.isDiskFull ? 'bad' : answer?.isRoomScarce ? 'warn' : ''
  const replicaCount = (isCounted: (row: ReplicaRow) => boolean): string =>
    count(replicas?.filter(isCounted).length ?? null)
  const leading = replicaCount(({ role }) => role === 'leader')
  const outOfSync = replicaCount(({ state }) => state === 'out of sync')
  const { isStale } = useFreshness()
  return (
    <Card title="Disk">
      {diskBytes && diskFreeBytes !== null ? (
        <label class={`meter ${tone}`}>
          <span>
            {byteSize(diskFreeBytes)} free of {byteSize(diskBytes)} (
            {Math.round(100 - (100 * diskFreeBytes) / diskBytes)}% used)
          </span>
          <progress max={diskBytes} value={diskBytes - diskFreeBytes} />
        </label>
      ) : (
        <p class="muted">
          {cluster.includes('describe')
            ? 'The broker does not report the size of its disk.'
            : 'To see the disk, you need “describe” on the cluster.'}
        </p>
      )}
      {answer?.isDiskFull && <p class="notice bad">The disk is full, so the broker refuses records.</p>}
      {answer?.diskFault && (
        <p class="notice bad">
          The disk is {answer.diskFault}, so other brokers do this one’s work until it has stayed well.
        </p>
      )}
      {offlineLogs > 0 && (
        <p class="notice bad">
          {plural(offlineLogs, 'log')} damaged or missing. The broker’s log names the files.
        </p>
      )}
      <dl class="facts">
        {!props.broker.isStandby && (
          <>
            <Fact label="Replicas">
              {replicaCount(() => true)}
              {!isStale && ` (${leading} leading, ${outOfSync} out of sync)`}
            </Fact>
            <Fact label="Their size">{byteSize(replicas && totalBytes(replicas))}</Fact>
          </>
        )}
        <Fact label="Journal">{byteSize(journalBytes)}</Fact>
      </dl>
      {isEnforced && <small>Only the topics that you may describe are counted.</small>}
    </Card>
  )
}

function Fact({ label, children }: { readonly label: string; readonly children: ComponentChildren }): VNode {
  return (
    <>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </>
  )
}
