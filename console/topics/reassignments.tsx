// Partition reassignment, equivalent to `vltava partition reassign --throttle`.

import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { splitList } from '../../src/base/parsing.ts'
import type { Admin, OngoingReassignment, PartitionView, WantedReplicas } from '../../src/client/browser.ts'
import { partitionName } from '../../src/model/ids.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useFreshness } from '../app/freshness.tsx'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { byteSize } from '../ui/format.ts'
import { ErrorNotice } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { ThrottleField, ThrottleNotice, typedThrottle } from './throttle-controls.tsx'

export function ReassignDialog(props: {
  readonly topic: string
  readonly row: PartitionView
  readonly onClose: () => void
}): VNode {
  const {
    topic,
    row: { partition, replicas, targetReplicationFactor },
    onClose,
  } = props
  const { admin } = useClient()
  const move = async (field: (name: string) => string): Promise<void> => {
    const reassignment = { topic, partition, replicas: splitList(field('replicas')).map(Number) }
    await reassign(admin, reassignment, typedThrottle(field))
  }
  return (
    <FormDialog
      title={`Move ${topic}/${partition}`}
      submit="Start the move"
      onSubmit={move}
      onClose={onClose}
    >
      <Field
        label="Replicas"
        hint="Ids of brokers, the preferred leader first. The old replicas stay until the new ones are in sync."
      >
        <input
          name="replicas"
          required
          pattern=" *\d[\d, ]*"
          autocomplete="off"
          // During a move the list has both the old and the new replicas, and submitting it would keep them all.
          defaultValue={targetReplicationFactor === undefined ? replicas.join(', ') : ''}
        />
      </Field>
      <ThrottleField hint="It holds for this move, and ends with it. Empty sets no limit." />
    </FormDialog>
  )
}

/** Shows some of the reassignments in progress, and the throttle in the brokers' settings, if any. */
export function Reassignments({ shows }: { readonly shows: (move: OngoingReassignment) => boolean }): VNode {
  const { admin } = useClient()
  const allowed = usePermissions().cluster
  const { isStale } = useFreshness()
  const load = useCallback(() => admin.listReassignments(SHORT_TIMEOUT), [admin])
  const polled = usePoll(load, (all) => pollIntervalMs(all.length))
  const [error, setError] = useState<unknown>(null)
  const moves = polled.value?.filter(shows) ?? []
  const cancel = ({ topic, partition }: OngoingReassignment): void => {
    setError(null)
    reassign(admin, { topic, partition, replicas: null }).then(polled.refresh, setError)
  }
  const columns: Column<OngoingReassignment>[] = [
    { title: 'Moving partition', cell: partitionName },
    { title: 'From', cell: (move) => move.original.join(', ') },
    { title: 'To', cell: (move) => move.target.join(', ') },
    {
      title: 'Limit',
      cell: ({ throttleBytesPerSecond: rate }) =>
        rate === undefined ? 'None' : `${byteSize(rate)} a second`,
    },
    { title: 'State', cell: ({ obstacle }) => (obstacle === undefined ? 'In progress' : `It ${obstacle}.`) },
  ]
  if (allowed.includes('alter'))
    columns.push({
      title: 'Action',
      cell: (move) => (
        <button type="button" class="small" disabled={isStale} onClick={() => cancel(move)}>
          Cancel the move
        </button>
      ),
    })
  return (
    <>
      <ErrorNotice error={error ?? polled.error} />
      <ThrottleNotice />
      {moves.length > 0 && (
        <Table label="Moves" prefix="moves-" columns={columns} rows={moves} keyOf={partitionName} />
      )}
    </>
  )
}

async function reassign(
  admin: Admin,
  reassignment: WantedReplicas,
  throttleBytesPerSecond: number | null = null,
): Promise<void> {
  const [result] = await admin.reassignPartitions([reassignment], {
    ...SHORT_TIMEOUT,
    throttleBytesPerSecond,
  })
  if (result?.error) throw result.error
}
