import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { previewDeletion } from '../../src/client/admin/retention/preview-deletion.ts'
import type { NodeId } from '../../src/client/browser.ts'
import { isTopicDefault } from '../../src/core/metadata/settings/topic-defaults.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { href, setQuery, useRoute } from '../app/route.ts'
import { ConfigTable, configChange } from '../ui/config-table.tsx'
import { Select } from '../ui/inputs.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { SearchBox, useSearch } from '../ui/table.tsx'

const FILTERS = { '': 'All settings', changed: 'Not the default', dynamic: 'Dynamic' }

/** The settings of one broker or, with null, the dynamic ones that all brokers share. Brokers mask their secrets. */
export function BrokerSettings({ broker }: { readonly broker: NodeId | null }): VNode {
  const { admin } = useClient()
  const mayAlter = usePermissions().cluster.includes('alter-configs')
  const polled = usePoll(
    useCallback(() => admin.brokers.describeConfigs(broker, SHORT_TIMEOUT), [admin, broker]),
  )
  const matches = useSearch()
  const filter = useRoute().query.get('show') ?? ''
  const save = async (name: string, value: string | null): Promise<void> => {
    await admin.brokers.alterConfigs({ broker, ...configChange(name, value), ...SHORT_TIMEOUT })
    polled.refresh()
  }
  const rows = (polled.value ?? []).filter(
    ({ name, isDefault, dynamic }) =>
      matches(name) && (filter !== 'changed' || !isDefault) && (filter !== 'dynamic' || dynamic),
  )
  return (
    <>
      <div class="row">
        <SearchBox label="Search settings" />
        <Select<string>
          label="Show"
          choices={FILTERS}
          value={filter}
          onChange={(show) => setQuery({ show, page: null })}
        />
      </div>
      <p class="muted">
        {broker === null ? (
          'These dynamic settings apply to every broker that has no dynamic value of its own. They override the brokers’ config files, whose values each broker’s page shows. Topic defaults, such as log.retention.ms, apply at once to every topic without its own value.'
        ) : (
          <>
            A change here applies to this broker alone, without a restart. It overrides the{' '}
            <a href={href(['brokers', 'settings'])}>value for all brokers</a>, which overrides the config file
            (source “node”). Settings that are not dynamic change in that file. Topic defaults can only be
            changed for all brokers.
          </>
        )}
      </p>
      <Loaded polled={polled}>
        {() =>
          rows.length === 0 ? (
            <Empty title="No setting matches">Shorten the search, or show all settings.</Empty>
          ) : (
            <ConfigTable
              rows={rows.map((row) =>
                broker !== null && isTopicDefault(row.name) ? { ...row, dynamic: false } : row,
              )}
              onSave={mayAlter ? save : null}
              previewDeletion={(name, value) =>
                previewDeletion(admin, { topic: null, nowMs: Date.now() }, configChange(name, value))
              }
              whenEmpty={`to remove ${broker === null ? 'the value for all brokers' : 'this broker’s own value'}`}
            />
          )
        }
      </Loaded>
    </>
  )
}
