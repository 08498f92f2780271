import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { operand } from '../../src/base/display.ts'
import type { Admin, PartitionDescription } from '../../src/client/browser.ts'
import { describeDamagedTier } from '../../src/model/object-storage/offset-ranges.ts'
import { isAliveAmong, offlineReason } from '../../src/model/offline-cause.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { StoreProblems } from '../object-storage/store-problems.tsx'
import { byteSize, count } from '../ui/format.ts'
import { Badge } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { ReassignDialog, Reassignments } from './reassignments.tsx'

type Row = PartitionDescription & { readonly bytes: number | null; readonly offlineReason: string | null }

const COLUMNS: readonly Column<Row>[] = [
  { title: 'Partition', sortBy: (row) => row.partition, cell: (row) => <strong>{row.partition}</strong> },
  {
    title: 'Leader',
    sortBy: (row) => row.leader ?? -1,
    cell: ({ leader }) => <Leader id={leader} />,
  },
  {
    title: 'Replicas',
    sortBy: (row) => row.isr.length,
    cell: (row) =>
      row.leader === null ? (
        <div class="prose">{row.offlineReason}</div>
      ) : (
        row.replicas.map((id) => <Replica key={id} id={id} row={row} />)
      ),
  },
  { title: 'First offset', isNumber: true, cell: (row) => count(row.logStartOffset) },
  {
    title: 'End offset',
    isNumber: true,
    sortBy: (row) => row.highWatermark ?? -1,
    cell: ({ highWatermark, lastStableOffset }) => (
      <>
        {lastStableOffset !== highWatermark && (
          <small>open transaction at {count(lastStableOffset)} · </small>
        )}
        {count(highWatermark)}
      </>
    ),
  },
  { title: 'Size', isNumber: true, sortBy: (row) => row.bytes ?? -1, cell: (row) => byteSize(row.bytes) },
]

const TIER_COLUMNS: readonly Column<Row>[] = [
  { title: 'Remote size', isNumber: true, cell: ({ tiers }) => byteSize(tiers?.remoteBytes ?? null) },
  { title: 'Not uploaded', isNumber: true, cell: ({ tiers }) => byteSize(tiers?.notUploadedBytes ?? null) },
]

const DAMAGE_COLUMN: Column<Row> = {
  title: 'Damage',
  cell: ({ tiers }) => <div class="prose">{describeDamagedTier(tiers).join('; ')}</div>,
}

export function Partitions({ topic }: { readonly topic: string }): VNode {
  const { admin } = useClient()
  // Each partition appears in four responses per poll.
  const polled = usePoll(
    useCallback(() => loadRows(admin, topic), [admin, topic]),
    (rows) => pollIntervalMs(4 * rows.length),
  )
  const allowed = usePermissions().cluster
  const { isStale } = useFreshness()
  const [moved, setMoved] = useState<Row | null>(null)
  const move: Column<Row> = {
    title: 'Action',
    cell: (row) => (
      <button
        type="button"
        class="small"
        disabled={isStale}
        aria-label={`Move partition ${row.partition}`}
        onClick={() => setMoved(row)}
      >
        Move
      </button>
    ),
  }
  const isTiered = polled.value?.some(({ tiers }) => tiers !== undefined)
  const inPlace = polled.value?.find(({ tiers }) => tiers?.inPlace !== undefined)?.tiers?.inPlace
  const columns = [
    ...COLUMNS,
    ...(isTiered ? TIER_COLUMNS : []),
    ...(polled.value?.some(({ tiers }) => tiers?.lost !== undefined) ? [DAMAGE_COLUMN] : []),
    ...(allowed.includes('alter') ? [move] : []),
  ]
  return (
    <>
      {allowed.includes('describe') && <Reassignments shows={(move) => move.topic === topic} />}
      {isTiered && allowed.includes('describe') && (
        <StoreProblems
          shows={({ code, subject }) => code === 'uploads-failing' && (subject?.topic ?? topic) === topic}
        />
      )}
      {inPlace !== undefined && (
        <div class="notice">
          <strong>Restored records of this topic are only in the object store.</strong>
          <span>
            {inPlace === 'downloading'
              ? 'Follow their download with '
              : 'Download them to the replicas with '}
            <code>{`vltava topic download ${operand(topic)}`}</code>
          </span>
        </div>
      )}
      <Loaded polled={polled}>
        {(rows) => <Table label="Partitions" columns={columns} rows={rows} keyOf={(row) => row.partition} />}
      </Loaded>
      {moved && <ReassignDialog topic={topic} row={moved} onClose={() => setMoved(null)} />}
    </>
  )
}

async function loadRows(admin: Admin, topic: string): Promise<readonly Row[]> {
  const [{ partitions }, brokers] = await Promise.all([
    admin.describeTopic(topic, SHORT_TIMEOUT),
    admin.surveys.logs(topic),
  ])
  const sizes = new Map(
    brokers.flatMap(({ answer }) => answer?.logs ?? []).map((log) => [log.partition, log.bytes]),
  )
  const isOffline = partitions.some(({ leader }) => leader === null)
  const isAlive = isAliveAmong(isOffline ? (await admin.describeCluster(SHORT_TIMEOUT)).brokers : [])
  return partitions.map((row) => ({
    ...row,
    bytes: sizes.get(row.partition) ?? null,
    offlineReason: row.leader === null ? offlineReason(topic, row, isAlive) : null,
  }))
}

function Leader({ id }: { readonly id: number | null }): VNode | string {
  const { isUnreachable } = useFreshness()
  if (id === null) return <Badge tone="bad">offline</Badge>
  return isUnreachable(id) ? <Badge tone="bad">{`Broker ${id}: no answer`}</Badge> : `Broker ${id}`
}

function Replica({ id, row }: { readonly id: number; readonly row: Row }): VNode {
  const lag = row.replicaStates.find(({ brokerId }) => brokerId === id)?.lagRecords
  const outside = row.observers.includes(id)
    ? (['plain', 'observer'] as const)
    : (['bad', 'out of sync'] as const)
  const { isStale, isUnreachable } = useFreshness()
  const inside = isStale ? (['plain', 'last known in sync'] as const) : (['good', 'in sync'] as const)
  const listed = row.isr.includes(id) ? inside : outside
  const [tone, state] = isUnreachable(id) ? (['bad', 'no answer'] as const) : listed
  return (
    <>
      <Badge tone={tone}>{`${id}: ${state}${lag ? `, ${count(lag)} behind` : ''}`}</Badge>{' '}
    </>
  )
}
