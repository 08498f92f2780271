import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/printable.ts'
import { DURATION_FORMS, SIZE_FORMS } from '../../src/base/units.ts'
import type { ConfigDescription } from '../../src/client/browser.ts'
import { configUnit } from '../../src/client/common/config-units.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsAllowed } from '../app/permissions.ts'
import { usePoll } from '../app/poll.ts'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { byteSize, duration } from '../ui/format.ts'
import { Badge } from '../ui/page.tsx'
import { Loaded } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'

const COLUMNS: readonly Column<ConfigDescription>[] = [
  { title: 'Setting', cell: ({ name }) => <code>{name}</code> },
  {
    title: 'Value',
    cell: (row) => (
      <>
        {printableLine(row.value)} <small>{humanReadable(row)}</small>
      </>
    ),
  },
  {
    title: 'Source',
    sortBy: (row) => Number(row.isDefault),
    cell: (row) => <Badge tone={row.isDefault ? 'plain' : 'good'}>{row.source}</Badge>,
  },
  { title: 'Meaning', cell: ({ doc }) => <div class="prose muted">{withCode(doc)}</div> },
]

export function TopicConfigs({ topic }: { readonly topic: string }): VNode {
  const { admin } = useClient()
  const may = useIsAllowed('topic', topic)
  const polled = usePoll(useCallback(() => admin.describeConfigs(topic, SHORT_TIMEOUT), [admin, topic]))
  const [edited, setEdited] = useState<ConfigDescription | null>(null)
  const change: Column<ConfigDescription> = {
    title: 'Action',
    cell: (row) => (
      <button type="button" class="small" aria-label={`Change ${row.name}`} onClick={() => setEdited(row)}>
        Change
      </button>
    ),
  }
  const columns = may('alter-configs') ? COLUMNS.toSpliced(3, 0, change) : COLUMNS
  const save = async (name: string, value: string): Promise<void> => {
    await admin.alterConfigs({
      topic,
      ...(value === '' ? { delete: [name] } : { set: { [name]: value } }),
      ...SHORT_TIMEOUT,
    })
    polled.refresh()
  }
  return (
    <>
      <Loaded polled={polled}>
        {(rows) => <Table label="Settings" columns={columns} rows={rows} keyOf={({ name }) => name} />}
      </Loaded>
      {edited && (
        <FormDialog
          title={`Change ${edited.name}`}
          submit="Save"
          onClose={() => setEdited(null)}
          onSubmit={(field) => save(edited.name, field('value').trim())}
        >
          <p>{withCode(edited.doc)}</p>
          <Field
            label="Value"
            hint={`Allowed: ${allowedForms(edited)}. Leave it empty for the default, ${edited.defaultValue}.`}
          >
            <input name="value" autocomplete="off" autocapitalize="off" defaultValue={edited.value} />
          </Field>
        </FormDialog>
      )}
    </>
  )
}

function allowedForms({ name, allowed }: ConfigDescription): string {
  const unit = configUnit(name)
  return unit === null ? allowed : `${allowed}, or ${unit === 'bytes' ? SIZE_FORMS : DURATION_FORMS}`
}

function withCode(doc: string): (VNode | string)[] {
  return doc.split('`').map((part, i) => (i % 2 === 0 ? part : <code>{part}</code>))
}

function humanReadable({ name, value }: ConfigDescription): string {
  const number = Number(value)
  if (number === -1 || number >= Number.MAX_SAFE_INTEGER) return '(no limit)'
  if (!(number >= 1_000)) return ''
  if (name.endsWith('.ms')) return `(${duration(number)})`
  return name.endsWith('.bytes') ? `(${byteSize(number)})` : ''
}
