import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { ConfigChange } from '../../src/client/admin/retention/config-changes.ts'
import type { DeletionPreview } from '../../src/client/admin/retention/preview-deletion.ts'
import type { ConfigDescription } from '../../src/client/browser.ts'
import {
  configFromInput,
  configText,
  configToInput,
  configUnit,
  requireUnit,
  throwWithReadableRange,
  withReadableRange,
} from '../../src/client/common/config-text.ts'
import { useFreshness } from '../app/freshness.tsx'
import { Field, FormDialog } from './dialog.tsx'
import { Badge } from './page.tsx'
import { type Column, Table } from './table.tsx'

/** Stores a value; null restores the default. */
type Save = (name: string, value: string | null) => Promise<unknown>

/** A change that waits for the user's confirmation. */
interface PendingDeletion extends DeletionPreview {
  readonly name: string
  readonly value: string | null
}

const COLUMNS: readonly Column<ConfigDescription>[] = [
  {
    title: 'Setting',
    cell: ({ name, hasEffect }) => (
      <>
        <code class="name">{name}</code>
        {hasEffect === false && (
          <>
            {' '}
            <Badge tone="plain">no effect</Badge>
          </>
        )}
      </>
    ),
  },
  {
    title: 'Value',
    cell: ({ name, value }) => <span class="name">{printableLine(configText(name, value)) || '–'}</span>,
  },
  {
    title: 'Source',
    sortBy: (row) => Number(row.isDefault),
    cell: (row) => <Badge tone={row.isDefault ? 'plain' : 'good'}>{row.source}</Badge>,
  },
  { title: 'Meaning', cell: ({ doc }) => <div class="prose muted">{meaning(doc)}</div> },
]

/** The configs of a topic or the settings of a broker. With `onSave`, the dynamic ones can be changed. */
export function ConfigTable(props: {
  readonly rows: readonly ConfigDescription[]
  readonly onSave: Save | null
  /** For configs that decide what topics keep. A change that deletes records is then saved only after a confirmation. */
  readonly previewDeletion?: (name: string, value: string | null) => Promise<DeletionPreview | null>
  /** Completes "Leave it empty", where removing a value does not always bring back the default. */
  readonly whenEmpty?: string
}): VNode {
  const { rows, onSave } = props
  const { isStale } = useFreshness()
  const [edited, setEdited] = useState<ConfigDescription | null>(null)
  const [pending, setPending] = useState<PendingDeletion | null>(null)
  const saveOrAsk: Save = async (name, value) => {
    const deletion = await props.previewDeletion?.(name, value)
    if (deletion) setPending({ ...deletion, name, value })
    else await onSave!(name, value)
  }
  const change: Column<ConfigDescription> = {
    title: 'Action',
    cell: (row) =>
      row.dynamic && (
        <button
          type="button"
          class="small"
          disabled={isStale}
          aria-label={`Change ${row.name}`}
          onClick={() => setEdited(row)}
        >
          Change
        </button>
      ),
  }
  const columns = onSave ? COLUMNS.toSpliced(3, 0, change) : COLUMNS
  return (
    <>
      <Table label="Settings" columns={columns} rows={rows} keyOf={({ name }) => name} />
      {edited && onSave && (
        <ConfigDialog {...props} config={edited} onSave={saveOrAsk} onClose={() => setEdited(null)} />
      )}
      {pending && !edited && onSave && (
        <DeletionDialog {...pending} onSave={onSave} onClose={() => setPending(null)} />
      )}
    </>
  )
}

function ConfigDialog(props: {
  readonly config: ConfigDescription
  readonly onSave: Save
  readonly whenEmpty?: string
  readonly onClose: () => void
}): VNode {
  const { name, value, allowed, defaultValue, doc } = props.config
  const { whenEmpty = `for the default, ${configText(name, defaultValue)}` } = props
  const unit = configUnit(name)
  const examples =
    unit === null ? '' : unit === 'bytes' ? 'Write 512KiB, 64MiB or 10GiB. ' : 'Write 30s, 15m, 12h or 7d. '
  const save = async (typed: string): Promise<void> => {
    requireUnit(name, typed)
    await props.onSave(name, configFromInput(props.config, typed) || null).catch(throwWithReadableRange)
  }
  return (
    <FormDialog
      title={`Change ${name}`}
      submit="Save"
      onClose={props.onClose}
      onSubmit={(field) => save(field('value'))}
    >
      <p>{meaning(doc)}</p>
      <Field
        label="Value"
        hint={`Allowed: ${withReadableRange(name, allowed)}. ${examples}Leave it empty ${whenEmpty}.`}
      >
        <input
          name="value"
          autocomplete="off"
          autocapitalize="off"
          defaultValue={configToInput(name, value)}
        />
      </Field>
    </FormDialog>
  )
}

function DeletionDialog(
  props: PendingDeletion & { readonly onSave: Save; readonly onClose: () => void },
): VNode {
  const { name, value } = props
  return (
    <FormDialog
      title={value === null ? `Remove the value of ${name}` : `Change ${name} to ${value}`}
      submit="Save and delete records"
      isDangerous
      onClose={props.onClose}
      onSubmit={() => props.onSave(name, value)}
    >
      <p>
        <strong class="name">{props.summary}.</strong>
      </p>
      <p>{props.warnings.join(' ')} This cannot be undone.</p>
    </FormDialog>
  )
}

/** The options of `alterConfigs` that store a value; null restores the default. */
export function configChange(name: string, value: string | null): ConfigChange {
  return value === null ? { delete: [name] } : { set: { [name]: value } }
}

/** Drops the sentence about -1, which the console neither shows nor asks for. */
function meaning(doc: string): (VNode | string)[] {
  const parts = doc.replace(' -1 means no limit.', '').split('`')
  return parts.map((part, i) => (i % 2 === 0 ? part : <code>{part}</code>))
}
