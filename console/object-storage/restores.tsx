import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import type { RestoreDescription } from '../../src/client/admin/object-storage/restore-admin.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { byteSize } from '../ui/format.ts'
import { Card } from '../ui/page.tsx'
import { ErrorNotice } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { OperationStatus } from './operation-status.tsx'

const COLUMNS: readonly Column<RestoreDescription>[] = [
  { title: 'Restored', cell: (row) => <span class="name">{row.as ?? 'the whole cluster'}</span> },
  { title: 'Status', cell: (row) => <OperationStatus {...row} /> },
  { title: 'From backup', cell: (row) => <span class="name">{row.backupId}</span> },
  { title: 'Copied', isNumber: true, cell: (row) => byteSize(row.finishedBytes) },
  { title: 'Size', isNumber: true, cell: (row) => byteSize(row.sizeBytes) },
]

/** Renders nothing in a cluster that never restored anything. */
export function Restores(): VNode {
  const { restores } = useClient().admin
  const polled = usePoll(useCallback(() => restores.list(SHORT_TIMEOUT), [restores]))
  const rows = polled.value?.toReversed() ?? []
  return (
    <>
      <ErrorNotice error={polled.error}>The restores could not be listed.</ErrorNotice>
      {rows.length > 0 && (
        <Card title="Restores">
          <Table
            label="Restores"
            prefix="restores-"
            columns={COLUMNS}
            rows={rows}
            keyOf={(row) => row.restoreId}
          />
        </Card>
      )}
    </>
  )
}
