// The entry point `vltava/client/table`. It is apart from `vltava/client/reader`, whose size budget has no room for it.
import { VltavaError } from '../model/errors.ts'
import type { ReaderTopic } from './reader/reader.ts'
import { readerTableSource } from './reader/reader-table.ts'
import { loadTable, type Table } from './table/table.ts'
import type { TableOptions } from './table/table-options.ts'

// Sharing all of the reader's modules keeps the package from splitting them into more chunks (ADR 83).
export { createReader } from './reader.ts'
export type { Table, TableSnapshot } from './table/table.ts'
export type { TableCallOptions, TableOptions } from './table/table-options.ts'
export type { TableChange } from './table/table-rows.ts'

/** A `Table` without `set` and `delete`, from `openTable()`. */
export type ReadonlyTable<Value, Key = string> = Omit<Table<Value, Key>, 'set' | 'delete'>

/**
 * Loads the latest value of each key of a reader's topic into memory, and keeps it up to date until the table is closed.
 * @throws VltavaError as `Topic.table` does
 * @example
 * ```ts
 * import { createReader, json } from 'vltava/client/reader'
 * import { openTable } from 'vltava/client/table'
 *
 * const reader = createReader({ bootstrap: '127.0.0.1:7101' })
 * const flags = await openTable(reader.topic('flags', { value: json<boolean>() }))
 * flags.subscribe(() => console.log(flags.get('dark-mode')))
 * ```
 */
export async function openTable<Value, Key>(
  topic: ReaderTopic<Value, Key>,
  options: TableOptions<Key> = {},
): Promise<ReadonlyTable<NonNullable<Value>, Key>> {
  const parts = topic?.['~parts'] as Parameters<typeof readerTableSource> | undefined
  if (parts === undefined)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'openTable: needs a topic from reader.topic(). With the full client, call topic.table().',
    )
  return await loadTable(readerTableSource(...parts), options, () => {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `A reader's table is read-only. To write, use createClient from "vltava/client".`,
    )
  })
}
