// The frame that the lists of users, ACLs and quotas share.
import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { useFreshness } from '../app/freshness.tsx'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { plural } from '../ui/format.ts'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table } from '../ui/table.tsx'

export interface EntryDialogProps<Entry> {
  readonly entry: Entry
  readonly onChanged: () => void
  readonly onClose: () => void
}

interface EntryListProps<Entry> {
  /** Singular, as inside a sentence. */
  readonly noun: string
  /** The accessible name of the table. */
  readonly label: string
  /** Memoized, as for `usePoll`. */
  readonly load: () => Promise<readonly Entry[]>
  readonly columns: readonly Column<Entry>[]
  readonly keyOf: (entry: Entry) => string
  /** Names an entry in the labels of its buttons. */
  readonly describe: (entry: Entry) => string
  readonly matches: (entry: Entry) => boolean
  /** More filters, beside the search box. */
  readonly filters?: ComponentChildren
  /** What it means that there are no entries. */
  readonly whenEmpty: string
  readonly mayAlter: boolean
  readonly createLabel: string
  readonly changeLabel?: string
  /** Creates an entry if `entry` is null, and changes it otherwise. null disables both. */
  readonly EditDialog: ((props: EntryDialogProps<Entry | null>) => VNode) | null
  readonly DeleteDialog: (props: EntryDialogProps<Entry>) => VNode
}

export function EntryList<Entry extends object>(props: EntryListProps<Entry>): VNode {
  const { noun, mayAlter, EditDialog, DeleteDialog, changeLabel = 'Change' } = props
  const polled = usePoll(props.load, ({ length }) => pollIntervalMs(length))
  const { isStale } = useFreshness()
  const [edited, setEdited] = useState<{ readonly entry: Entry | null } | null>(null)
  const [deleted, setDeleted] = useState<Entry | null>(null)
  const action: Column<Entry> = {
    title: 'Action',
    cell: (entry) => (
      <div class="entry-actions">
        <button
          type="button"
          class="small"
          disabled={isStale || EditDialog === null}
          aria-label={`${changeLabel}: ${printableLine(props.describe(entry))}`}
          onClick={() => setEdited({ entry })}
        >
          {changeLabel}
        </button>
        <button
          type="button"
          class="small danger"
          disabled={isStale}
          aria-label={`Delete: ${printableLine(props.describe(entry))}`}
          onClick={() => setDeleted(entry)}
        >
          Delete
        </button>
      </div>
    ),
  }
  const content = (all: readonly Entry[]): VNode => {
    if (all.length === 0) return <Empty title={`No ${noun}s yet`}>{props.whenEmpty}</Empty>
    const rows = all.filter(props.matches)
    if (rows.length === 0) return <Empty title={`No ${noun} matches`}>Shorten or clear the search.</Empty>
    const columns = mayAlter ? [...props.columns, action] : props.columns
    return (
      <div class="stack entries">
        <Table label={props.label} columns={columns} rows={rows} keyOf={props.keyOf} />
        <small>{plural(rows.length, noun)}</small>
      </div>
    )
  }
  return (
    <>
      <div class="row entry-tools">
        <SearchBox label={`Search ${noun}s`} />
        {props.filters}
        {mayAlter && (
          <button
            type="button"
            class="primary"
            disabled={isStale || EditDialog === null}
            onClick={() => setEdited({ entry: null })}
          >
            {props.createLabel}
          </button>
        )}
      </div>
      <Loaded polled={polled}>{content}</Loaded>
      {edited && EditDialog && (
        <EditDialog {...edited} onChanged={polled.refresh} onClose={() => setEdited(null)} />
      )}
      {deleted && (
        <DeleteDialog entry={deleted} onChanged={polled.refresh} onClose={() => setDeleted(null)} />
      )}
    </>
  )
}

/** A name that a user chose, isolated so that right-to-left text cannot reorder its surroundings. */
export function Name({ text }: { readonly text: string }): VNode {
  return <bdi class="name">{printableLine(text)}</bdi>
}
