import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { TransactionList, TransactionListing } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { useIsPartlyHidden } from '../app/permissions.ts'
import { pollIntervalMs, usePoll } from '../app/poll.ts'
import { href, useRoute } from '../app/route.ts'
import { Command } from '../ui/copy.tsx'
import { count, duration } from '../ui/format.ts'
import { HiddenNote } from '../ui/hidden-note.tsx'
import { Page } from '../ui/page.tsx'
import { Empty, Loaded } from '../ui/states.tsx'
import { type Column, SearchBox, Table, useSearch } from '../ui/table.tsx'
import { HangingTransactions } from './hanging-transactions.tsx'
import { TransactionPage } from './transaction-page.tsx'
import { TransactionState } from './transaction-state.tsx'

const COLUMNS: readonly Column<TransactionListing>[] = [
  {
    title: 'Transactional id',
    sortBy: (row) => row.transactionalId,
    cell: ({ transactionalId }) => (
      <a class="name" href={href(['transactions', transactionalId])}>
        {printableLine(transactionalId)}
      </a>
    ),
  },
  { title: 'State', sortBy: (row) => row.state, cell: (row) => <TransactionState {...row} /> },
  { title: 'Open for', isNumber: true, sortBy: (row) => row.ageMs ?? -1, cell: (row) => duration(row.ageMs) },
  { title: 'Timeout', isNumber: true, cell: (row) => duration(row.transactionTimeoutMs) },
  { title: 'Producer id', isNumber: true, cell: (row) => row.producerId },
]

export function TransactionsView(): VNode {
  const [, transactionalId] = useRoute().path
  return transactionalId === undefined ? (
    <OpenTransactions />
  ) : (
    <TransactionPage transactionalId={transactionalId} />
  )
}

/** Ids without an open transaction are left out: a cluster can have millions, which is too many to scan at every poll. */
function OpenTransactions(): VNode {
  const { admin } = useClient()
  const polled = usePoll(
    useCallback(() => admin.transactions.list(SHORT_TIMEOUT), [admin]),
    ({ transactions }) => pollIntervalMs(transactions.length),
  )
  return (
    <Page title="Open transactions" actions={<SearchBox label="Search by id or producer id" />}>
      <HangingTransactions />
      <Loaded polled={polled}>{(list) => <TransactionTable {...list} />}</Loaded>
      <HiddenNote resource="transactional-id" noun="transactions" />
    </Page>
  )
}

function TransactionTable({ transactions, hasMore }: TransactionList): VNode {
  const isPartlyHidden = useIsPartlyHidden('transactional-id')
  const matches = useSearch()
  const typed = useRoute().query.get('q')
  const rows = transactions.filter((row) => matches(row.transactionalId) || matches(String(row.producerId)))
  return (
    <>
      {hasMore && <div class="notice warn">Only the {count(transactions.length)} oldest are listed.</div>}
      {rows.length > 0 && (
        <Table label="Open transactions" columns={COLUMNS} rows={rows} keyOf={(row) => row.transactionalId} />
      )}
      {rows.length === 0 &&
        (typed ? (
          <Empty title="No open transaction matches">
            <a href={href(['transactions', typed])}>Look up the id “{printableLine(typed)}”</a>
          </Empty>
        ) : (
          <Empty
            title={
              isPartlyHidden
                ? 'No open transaction that you may see'
                : 'No coordinator has an open transaction'
            }
          >
            Most transactions end within a second. To list the ids of all transactional producers:
            <Command text="vltava transaction list --all" />
          </Empty>
        ))}
    </>
  )
}
