// Partition reassignment, equivalent to `vltava partition reassign --throttle`.
import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { splitList } from '../../src/base/text-list.ts'
import type { Admin, PartitionView, WantedReplicas } from '../../src/client/browser.ts'
import { toVltavaError } from '../../src/model/errors.ts'
import { THROTTLE_SETTINGS, throttleConfigs } from '../../src/model/reassignment-throttle.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { isNoLimit } from '../ui/config-text.ts'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { byteSize } from '../ui/format.ts'
import { ErrorNotice } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'

const MIB = 1024 * 1024

export function ReassignDialog(props: {
  readonly topic: string
  readonly row: PartitionView
  readonly onClose: () => void
}): VNode {
  const {
    topic,
    row: { partition, replicas },
    onClose,
  } = props
  const { admin } = useClient()
  const mayThrottle = usePermissions().cluster.includes('alter-configs')
  const move = async (field: (name: string) => string): Promise<void> => {
    const reassignment = { topic, partition, replicas: splitList(field('replicas')).map(Number) }
    if (field('limit') === '') await reassign(admin, reassignment)
    else await reassignWithThrottle(admin, reassignment, Math.round(Number(field('limit')) * MIB))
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
          defaultValue={replicas.join(', ')}
        />
      </Field>
      {mayThrottle && (
        <Field
          label="Limit in MiB per second"
          hint="It holds for all moves of the cluster until you remove it. Empty changes nothing."
        >
          <input name="limit" type="number" min={0.001} step="any" />
        </Field>
      )}
    </FormDialog>
  )
}

/** Shows the topic's in-progress reassignments and the replication throttle, if any. */
export function Reassignments({ topic }: { readonly topic: string }): VNode {
  const { admin } = useClient()
  const allowed = usePermissions().cluster
  const canSeeThrottle = allowed.includes('describe-configs')
  const load = useCallback(
    () =>
      Promise.all([
        admin.listReassignments(SHORT_TIMEOUT),
        canSeeThrottle ? admin.brokers.describeConfigs(null, SHORT_TIMEOUT) : [],
      ]),
    [admin, canSeeThrottle],
  )
  const polled = usePoll(load, ([all]) => pollIntervalMs(all.length))
  const [error, setError] = useState<unknown>(null)
  const moves = polled.value?.[0].filter((move) => move.topic === topic) ?? []
  const limit = polled.value?.[1].find(
    ({ name, value }) => THROTTLE_SETTINGS.includes(name) && !isNoLimit(name, value),
  )
  const button = (label: string, act: () => Promise<void>): VNode => (
    <button
      type="button"
      class="small"
      onClick={() => {
        setError(null)
        act().then(polled.refresh, setError)
      }}
    >
      {label}
    </button>
  )
  const columns: Column<(typeof moves)[number]>[] = [
    { title: 'Moving partition', cell: (move) => move.partition },
    { title: 'From', cell: (move) => move.original.join(', ') },
    { title: 'To', cell: (move) => move.target.join(', ') },
  ]
  if (allowed.includes('alter'))
    columns.push({
      title: 'Action',
      cell: ({ partition }) =>
        button('Cancel the move', () => reassign(admin, { topic, partition, replicas: null })),
    })
  return (
    <>
      <ErrorNotice error={error ?? polled.error} />
      {limit && (
        <p class="row">
          Each broker moves at most {byteSize(Number(limit.value))} a second.
          {allowed.includes('alter-configs') &&
            button('Remove the limit', () =>
              admin.brokers.alterConfigs({ broker: null, delete: THROTTLE_SETTINGS, ...SHORT_TIMEOUT }),
            )}
        </p>
      )}
      {moves.length > 0 && (
        <Table
          label="Moves"
          prefix="moves-"
          columns={columns}
          rows={moves}
          keyOf={(move) => move.partition}
        />
      )}
    </>
  )
}

/**
 * Sets the throttle first, so that the reassignment does not start at full speed. The throttle is cluster-wide, so the previous
 * one is restored if the reassignment is rejected.
 */
async function reassignWithThrottle(
  admin: Admin,
  reassignment: WantedReplicas,
  bytesPerSecond: number,
): Promise<void> {
  const former = (await admin.brokers.describeConfigs(null, SHORT_TIMEOUT)).filter(
    ({ name, isDefault }) => THROTTLE_SETTINGS.includes(name) && !isDefault,
  )
  await admin.brokers.alterConfigs({ broker: null, set: throttleConfigs(bytesPerSecond), ...SHORT_TIMEOUT })
  try {
    await reassign(admin, reassignment)
  } catch (error) {
    if (toVltavaError(error).definite) {
      const set = Object.fromEntries(former.map(({ name, value }) => [name, value]))
      const unset = THROTTLE_SETTINGS.filter((name) => !(name in set))
      await admin.brokers.alterConfigs({ broker: null, set, delete: unset, ...SHORT_TIMEOUT })
    }
    throw error
  }
}

async function reassign(admin: Admin, reassignment: WantedReplicas): Promise<void> {
  const [result] = await admin.reassignPartitions([reassignment], SHORT_TIMEOUT)
  if (result?.error) throw result.error
}
