import type { VNode } from 'preact'
import { useCallback, useMemo, useState } from 'preact/hooks'
import type { BackupDescription } from '../../src/client/admin/object-storage/backup-admin.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { useTimeZone } from '../app/preferences.ts'
import { Command } from '../ui/copy.tsx'
import { FormDialog } from '../ui/dialog.tsx'
import { byteSize, count, timeFormat } from '../ui/format.ts'
import { Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { OperationStatus } from './operation-status.tsx'
import { Restores } from './restores.tsx'
import { StoreProblems } from './store-problems.tsx'

function backupColumns(formatTime: (ms: number) => string): readonly Column<BackupDescription>[] {
  return [
    { title: 'Backup', cell: (row) => <span class="name">{row.backupId}</span> },
    { title: 'Status', cell: (row) => <OperationStatus {...row} /> },
    { title: 'State as of', cell: ({ cutAtMs }) => (cutAtMs === null ? '–' : formatTime(cutAtMs)) },
    { title: 'Kind', cell: (row) => (row.isScheduled ? 'scheduled' : 'manual') },
    { title: 'Topics', isNumber: true, cell: (row) => count(row.topicCount) },
    { title: 'Size', isNumber: true, cell: (row) => byteSize(row.sizeBytes) },
    { title: 'Uploaded', isNumber: true, cell: (row) => byteSize(row.uploadedBytes) },
  ]
}

export function BackupsView(): VNode {
  if (usePermissions().cluster.includes('describe')) return <Backups />
  return (
    <Page title="Backups">
      <Empty title="You may not see the backups">
        Ask an administrator for an ACL that allows you “describe” on the cluster.
      </Empty>
    </Page>
  )
}

function Backups(): VNode {
  const { backups } = useClient().admin
  const polled = usePoll(
    useCallback(async () => (await backups.list(SHORT_TIMEOUT)).toReversed(), [backups]),
    (rows) => pollIntervalMs(rows.length),
  )
  const zone = useTimeZone()
  const columns = useMemo(() => backupColumns(timeFormat(zone)), [zone])
  const mayAlter = usePermissions().cluster.includes('alter')
  const { isStale } = useFreshness()
  const [isCreating, setCreating] = useState(false)
  const create = (
    <button type="button" class="primary" disabled={isStale} onClick={() => setCreating(true)}>
      Create backup
    </button>
  )
  const content = (rows: readonly BackupDescription[]): VNode =>
    rows.length > 0 ? (
      <Table label="Backups" columns={columns} rows={rows} keyOf={(row) => row.backupId} />
    ) : (
      <Empty title="This cluster has no backups">
        Backups need remote.storage.url on every broker. Set backup.interval.ms for a schedule
        {mayAlter ? ', or run:' : '.'}
        {mayAlter && <Command text="vltava backup create" />}
      </Empty>
    )
  return (
    <Page title="Backups" actions={mayAlter && create}>
      {polled.value !== null && <StoreProblems shows={({ code }) => code === 'backup-overdue'} />}
      {mayAlter && <Restores />}
      <Loaded polled={polled}>{content}</Loaded>
      {isCreating && (
        <FormDialog
          title="Create a backup"
          submit="Start"
          onClose={() => setCreating(false)}
          onSubmit={() => backups.start(SHORT_TIMEOUT).finally(polled.refresh)}
        >
          <p>The brokers upload what has changed since the last backup. It is kept until you delete it.</p>
        </FormDialog>
      )}
    </Page>
  )
}
