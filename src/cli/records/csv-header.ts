// Finds the separator and the columns of a CSV file from its first rows, and refuses a file whose first row is no header.
import Papa from 'papaparse'
import { groupBy } from '../../base/collections.ts'
import { showValue } from '../../client/common/options.ts'
import { UsageError } from '../terminal/terminal.ts'
import { type FieldOptions, listOfNames } from './record-fields.ts'

/** Of two that fit equally well, the earlier one wins, because the later one is more common within cells. */
const SEPARATORS = ['\t', '; ', ';', '|', ', ', ','] as const
const SAMPLE_ROWS = 200
/** A number or a date. A year may name a column. */
const LOOKS_LIKE_DATA = /^(?!(?:19|20)\d\d$)[-+]?\d[\d\s.,:/TZ+-]*$/

export interface CsvHeader {
  readonly separator: string
  /** Whether the header has a space after each separator, which shows that spaces around cells are no data. */
  readonly isPadded: boolean
  /** The number of rows up to and including the header. */
  readonly rowsCount: number
  /** null for a column without a name, whose cells must be empty. */
  readonly columns: readonly (string | null)[]
  /** The column of each field that an option names. */
  readonly fieldColumns: ReadonlyMap<string, number>
}

interface ParsedRows {
  readonly data: readonly string[][]
  readonly errors: readonly { readonly row: number }[]
  readonly meta: { readonly cursor: number }
}

/** Parses the complete rows of a text with LF line ends. `meta.cursor` is where they end. A `rowsMax` of 0 means all rows. */
export function parseRows(text: string, separator: string, rowsMax = 0): ParsedRows {
  return new Papa.Parser({ delimiter: separator, newline: '\n', preview: rowsMax }).parse(text, 0, true)
}

export const isBlank = (cell: string): boolean => cell.trim() === ''

const isFilled = (row: readonly string[]): boolean => !row.every(isBlank)

/** Returns null if the text has no header yet. @throws UsageError */
export function findHeader(text: string, options: FieldOptions): CsvHeader | null {
  // Excel reads the separator from such a first line, so some programs write one.
  const declared = /^"?sep=(.)"?\n/.exec(text)?.[1]
  const separator = declared ?? findSeparator(text)
  const rows = sampleRows(text, separator)
  const at = rows.findIndex((row, i) => (i > 0 || declared === undefined) && isFilled(row))
  const names = (rows[at] ?? null)?.map((name) => name.trim())
  if (names === undefined) return null
  // A table that pandas has written leaves its first column, the index, without a name.
  const columns = names.map((name, i) => (name !== '' || (i === 0 && names[1]) ? name : null))
  checkNoTitle(columns, rows, at)
  const named = columns.filter((name) => name !== null)
  const [repeated] = [...groupBy(named, (name) => name)].find(([, same]) => same.length > 1) ?? []
  // A user who names a column says that there is a header, however it looks.
  const namesColumn = Boolean(options.keyField ?? options.timestampField)
  const dataInHeader = namesColumn ? undefined : named.find((name) => LOOKS_LIKE_DATA.test(name))
  if (dataInHeader !== undefined)
    throw new UsageError(
      `the CSV seems to have no header, since line ${at + 1} has the value ${showValue(dataInHeader)}. Add a line with the names of the columns, or use --input text to store each line as it is. If that line is the header, name one of its columns with --key-field`,
    )
  if (repeated !== undefined)
    throw new UsageError(
      `the CSV header on line ${at + 1} has the column ${showValue(repeated)} twice; rename one`,
    )
  const fields = [options.keyField, options.timestampField].filter((field) => field !== undefined)
  const fieldColumns = new Map(fields.map((field) => [field, columnOf(field, columns)]))
  const isPadded =
    separator.endsWith(' ') || (names.length > 1 && rows[at]!.slice(1).every((name) => name.startsWith(' ')))
  return { separator, isPadded, rowsCount: at + 1, columns, fieldColumns }
}

/** The first rows, up to one with a wrong quote. */
function sampleRows(text: string, separator: string): readonly string[][] {
  const { data, errors } = parseRows(text, separator, SAMPLE_ROWS)
  return data.slice(0, errors[0]?.row)
}

/** The separator that gives the most rows the same number of cells. A file of one column gets the comma. */
function findSeparator(text: string): string {
  let best = { separator: ',', rowsCount: 0 }
  for (const separator of SEPARATORS) {
    const rows = sampleRows(text, separator)
    const usual = usualRows(rows)
    const first = rows.find(isFilled)
    // The start of a slow pipe may have only the header, and a part of a quoted cell.
    if (usual.length === 1 && usual[0] !== first) continue
    // A space belongs to the separator only if the header has it everywhere.
    if (separator.length > 1 && first?.length !== sampleRows(text, separator[0]!).find(isFilled)?.length)
      continue
    if (usual.length > best.rowsCount && usual[0]!.length > 1) best = { separator, rowsCount: usual.length }
  }
  return best.separator
}

/** The rows that have the most common number of cells; the wider ones in a tie. */
function usualRows(rows: readonly string[][]): readonly string[][] {
  const byWidth = groupBy(rows.filter(isFilled), (row) => row.length)
  return [...byWidth.values()].toSorted((a, b) => b.length - a.length || b[0]!.length - a[0]!.length)[0] ?? []
}

/**
 * Throws if the row `at` looks like a title above the table, such as "Sales 2026". A header names each column that most rows fill, and no
 * column that most rows lack.
 */
function checkNoTitle(columns: CsvHeader['columns'], rows: readonly string[][], at: number): void {
  const usual = usualRows(rows.slice(at + 1))
  if (usual.length === 0) return
  const filled = [...usual[0]!.keys()].filter(
    (i) => usual.filter((row) => !isBlank(row[i]!)).length > usual.length / 2,
  )
  const isTooWide = usual.length > 1 && columns.findLastIndex((name) => name !== null) >= usual[0]!.length
  if (!isTooWide && filled.every((i) => (columns[i] ?? null) !== null)) return
  const named = columns.filter((name) => name !== null)
  const line =
    rows.findIndex(
      (row, i) => i > at && usual.includes(row) && filled.every((column) => !isBlank(row[column]!)),
    ) + 1
  throw new UsageError(
    `line ${at + 1} (${listOfNames(named)}) does not name the ${usual[0]!.length} columns of the rows below. If it is the header, give each column one name, and put quotes around cells that contain the separator. If it is a title, remove it${line > 0 ? `; the header then seems to be on line ${line}` : ''}`,
  )
}

function columnOf(field: string, columns: CsvHeader['columns']): number {
  if (columns.includes(field)) return columns.indexOf(field)
  const similar = columns.flatMap((name, i) =>
    name?.toLowerCase() === field.trim().toLowerCase() ? [i] : [],
  )
  if (similar.length === 1) return similar[0]!
  throw new UsageError(
    `the CSV has no column ${JSON.stringify(field)}; its first line has ${listOfNames(columns.filter((name) => name !== null))}`,
  )
}
