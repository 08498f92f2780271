// Turns each row of a CSV file into a JSON object with the names of the header. Every cell stays text, because a guess at its type would
// change values such as 007 or 1,5.
import { isUtf8 } from 'node:buffer'
import { plural } from '../../base/display.ts'
import { showValue } from '../../client/common/options.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { UsageError } from '../terminal/terminal.ts'
import { type CsvHeader, findHeader, isBlank, parseRows } from './csv-header.ts'
import { type FieldOptions, fieldsOf, listOfNames, type RecordFields } from './record-fields.ts'

const LF = 0x0a
const CTRL_Z = 0x1a

export interface CsvOptions<Result> extends FieldOptions {
  /** `read` throws a UsageError if the row is wrong. */
  readonly toResult: (line: number, read: () => RecordFields & { readonly value: string }) => Result
}

/**
 * @param input text with LF line ends
 * @throws UsageError for a wrong header; VltavaError INVALID_RECORD where it is no longer clear what a row is
 */
export async function* readCsv<Result>(
  input: AsyncIterable<Uint8Array>,
  options: CsvOptions<Result>,
): AsyncGenerator<Result[]> {
  const reader = new CsvReader(options)
  for await (const chunk of input) yield reader.push(chunk)
  yield reader.end()
}

class CsvReader<Result> {
  readonly #options: CsvOptions<Result>
  /**
   * Null until the header has been read. In its `columns`, null is a column without a name, whose cells must be blank. `isPadded` says that
   * spaces around cells are no data. `fieldColumns` has the indexes of the columns that give the key and the timestamp.
   */
  #header: CsvHeader | null = null
  /** For each column, its name as the start of a JSON member. */
  #members: readonly (string | null)[] = []
  /** The bytes after the last line end, which may stop within a character. */
  #lastLine: Uint8Array = new Uint8Array(0)
  /** The complete lines of a row that a quoted cell continues. */
  #openRow = ''
  /** The line on which the next row begins. */
  #line = 1

  constructor(options: CsvOptions<Result>) {
    this.#options = options
  }

  push(chunk: Uint8Array): Result[] {
    const bytes = Buffer.concat([this.#lastLine, chunk])
    const lines = bytes.subarray(0, bytes.lastIndexOf(LF) + 1)
    this.#lastLine = bytes.subarray(lines.length)
    if (!isUtf8(lines)) throw this.#encodingError(lines)
    const results = lines.length === 0 ? [] : this.#parse(this.#openRow + lines.toString())
    if (this.#openRow.length + this.#lastLine.length <= BATCH_ABSOLUTE_MAX_BYTES) return results
    throw unreadable(
      this.#line,
      `is longer than ${BATCH_ABSOLUTE_MAX_BYTES} bytes, the limit of any record. Is a quote not closed?`,
    )
  }

  end(): Result[] {
    // Programs for DOS end a file with Ctrl-Z.
    if (this.#lastLine.at(-1) === CTRL_Z) this.#lastLine = this.#lastLine.subarray(0, -1)
    const results = this.push(Uint8Array.of(LF))
    if (!this.#openRow.includes('"')) return results
    throw unreadable(
      this.#line,
      'has a quote that is never closed. Close it, and write a quote within a cell as "".',
    )
  }

  /** Converts the complete rows of `text`, and keeps the rest in `#openRow`. The first call that finds a header skips the rows up to it. */
  #parse(text: string): Result[] {
    const skippedRows = this.#header === null ? this.#readHeader(text) : 0
    this.#openRow = text
    if (this.#header === null) return []
    // `data` has the cells of each complete row, and `meta.cursor` is where those rows end. An error names a row with a misplaced quote.
    const { data, errors, meta } = parseRows(text, this.#header.separator)
    const results: Result[] = []
    for (const [i, row] of data.slice(0, errors[0]?.row).entries()) {
      let breaksCount = 0
      for (const cell of row) if (cell.includes('\n')) breaksCount += cell.split('\n').length - 1
      if (breaksCount > 0 && i >= skippedRows && this.#joinsRows(row))
        throw unreadable(
          this.#line,
          `has a quote that seems to join the rows up to line ${this.#line + breaksCount}. Put that cell in quotes, and write a quote within it as "".`,
        )
      if (i >= skippedRows && this.#endsCutCell(row))
        throw unreadable(
          this.#line,
          'has too few cells, and closes a quote that nothing has opened. If it continues a cell of the lines before, begin that cell with a quote.',
        )
      if (i >= skippedRows && !row.every(isBlank) && !this.#repeatsHeader(row))
        results.push(this.#options.toResult(this.#line, () => this.#toObject(row)))
      this.#line += 1 + breaksCount
    }
    if (errors.length > 0)
      throw unreadable(
        this.#line,
        'has text after the quote that closes a cell. Write a quote within a cell as "".',
      )
    this.#openRow = text.slice(meta.cursor)
    return results
  }

  /** Sets `#header` if the text has one. Returns the number of rows to skip. */
  #readHeader(text: string): number {
    this.#header = findHeader(text, this.#options)
    if (this.#header === null) return 0
    const { columns, rowsCount } = this.#header
    const first = columns.findIndex((name) => name !== null)
    this.#members = columns.map((name, i) =>
      name === null ? null : `${i === first ? '{' : ','}${JSON.stringify(name)}:`,
    )
    this.#options.onNote(
      `Reading CSV with the columns ${listOfNames(columns.filter((name) => name !== null))}.`,
    )
    return rowsCount
  }

  /**
   * Whether a row of several lines comes from a stray quote. Many programs write tab-separated cells without quoting, and such a cell has
   * the tabs of whole rows. Cells with as many commas are common, so with those only a wrong number of cells tells.
   */
  #joinsRows(row: readonly string[]): boolean {
    const { columns, separator } = this.#header!
    if (
      row.length <= columns.findLastIndex((name) => name !== null) ||
      !row.slice(columns.length).every(isBlank)
    )
      return true
    const hasRows = (cell: string): boolean =>
      cell.includes('\n') &&
      cell.split('\t').length - 1 === (cell.split('\n').length - 1) * (columns.length - 1)
    return separator === '\t' && columns.length > 1 && row.some(hasRows)
  }

  /** Whether the row looks like the last line of a cell whose opening quote is missing, which has cut the row before. */
  #endsCutCell(row: readonly string[]): boolean {
    return (
      row[0]!.endsWith('"') &&
      row[0]!.split('"').length % 2 === 0 &&
      row.length <= this.#header!.columns.findLastIndex((name) => name !== null)
    )
  }

  /** Files that were joined with `cat` repeat their header. `trim` also removes a byte-order mark. */
  #repeatsHeader(row: readonly string[]): boolean {
    const { columns } = this.#header!
    const repeats = columns.length > 1 && columns.every((name, i) => (name ?? '') === (row[i] ?? '').trim())
    if (repeats) this.#options.onNote('Rows that repeat the header are left out.')
    return repeats
  }

  #toObject(given: readonly string[]): RecordFields & { readonly value: string } {
    const { separator, isPadded, fieldColumns } = this.#header!
    const row = isPadded ? given.map((cell) => cell.trim()) : given
    const members = this.#members
    let value = ''
    for (let i = 0; i < Math.max(members.length, row.length); i++) {
      const member = members[i] ?? null
      const cell = row[i]
      if (member !== null && cell !== undefined) value += member + JSON.stringify(cell)
      else if (member !== null || !isBlank(cell ?? '')) {
        const remedy =
          cell === undefined
            ? 'add the missing separators'
            : `${showValue(cell)} is in no column; put a cell with ${JSON.stringify(separator)} in quotes`
        throw new UsageError(
          `it has ${plural(row.length, 'cell')}, but the header names ${members.filter(Boolean).length}; ${remedy}`,
        )
      }
    }
    const { key, timestampMs } = fieldsOf(this.#options, (name) => row[fieldColumns.get(name)!]!)
    return { key, timestampMs, value: `${value}}` }
  }

  #encodingError(lines: Buffer): VltavaError {
    const before = lines
      .toString('latin1')
      .split('\n')
      .findIndex((line) => !isUtf8(Buffer.from(line, 'latin1')))
    return unreadable(
      this.#line + this.#openRow.split('\n').length - 1 + before,
      'is not in UTF-8. Save the file as "CSV UTF-8", or convert it from its encoding, as with "iconv -f windows-1252 -t utf-8".',
    )
  }
}

function unreadable(line: number, problem: string): VltavaError {
  return new VltavaError('INVALID_RECORD', `Line ${line} of the CSV ${problem}`)
}
