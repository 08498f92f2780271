import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePoll } from '../app/poll.ts'
import { ConfigTable } from '../ui/config-table.tsx'
import { Card } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'

const QUEUE_CONFIG = /^(?:share|errors)\./

/** Leaves out the configs that have no effect on this kind of group, unless they are set. */
export function GroupConfigs({
  group,
  isQueue = false,
  mayAlter,
}: {
  readonly group: string
  readonly isQueue?: boolean
  readonly mayAlter: boolean
}): VNode {
  const { groups } = useClient().admin
  const polled = usePoll(useCallback(() => groups.describeConfigs(group, SHORT_TIMEOUT), [groups, group]))
  const save = async (name: string, value: string | null): Promise<void> => {
    const change = value === null ? { delete: [name] } : { set: { [name]: value } }
    await groups.alterConfigs({ group, ...change, ...SHORT_TIMEOUT })
    polled.refresh()
  }
  return (
    <Card title="Configs">
      <Loaded polled={polled}>
        {(rows) => (
          <ConfigTable
            rows={rows.filter(
              ({ name, hasEffect, isDefault }) =>
                (hasEffect !== false && QUEUE_CONFIG.test(name) === isQueue) || !isDefault,
            )}
            onSave={mayAlter ? save : null}
          />
        )}
      </Loaded>
    </Card>
  )
}
