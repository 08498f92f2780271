// The history file format: JSON Lines with a header, then one event per line. Events can be appended as they happen, and a
// truncated file stays readable.
// A history lists what test clients did and observed, so that it can be checked for lost, duplicated or reordered records.
import { assert } from '../../base/assert.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import { VltavaError } from '../../model/errors.ts'
import { DecodeError, decodeEvent, showJson } from './event-decode.ts'
import { EventOrderValidator } from './event-order-validator.ts'
import type { HistoryEvent } from './history.ts'

const FORMAT = 'vltava-history'
const VERSION = 1
/** Bounds memory use if the file is not a history. */
const LINE_MAX_CHARACTERS = 64 * 1024 * 1024

export const HISTORY_HEADER = `${JSON.stringify({ format: FORMAT, version: VERSION })}\n`

export function historyLine(event: HistoryEvent): string {
  return `${JSON.stringify(event)}\n`
}

export interface HistoryFileOptions {
  /** Ignores an incomplete last line. Default false: the file is rejected. */
  readonly allowTornTail?: boolean
}

export interface HistoryFile {
  readonly events: readonly HistoryEvent[]
  /** The 1-based number of the incomplete line that was ignored, or null. */
  readonly tornLine: number | null
}

/** A streaming parser, so that the whole file never has to be in memory. */
export class HistoryParser {
  readonly #allowTornTail: boolean
  readonly #orderValidator = new EventOrderValidator()
  readonly #events: HistoryEvent[] = []
  #lineChunks: string[] = []
  #lineCharacters = 0
  #linesCount = 0
  #hasHeader = false
  #isFinished = false

  constructor(options: HistoryFileOptions = {}) {
    this.#allowTornTail = options.allowTornTail ?? false
  }

  /** @throws VltavaError INVALID_ARGUMENT naming the invalid line */
  push(text: string): void {
    assert(!this.#isFinished, 'a parser that has finished takes no more text')
    let start = 0
    for (let end = text.indexOf('\n'); end !== -1; end = text.indexOf('\n', start)) {
      this.#bufferChunk(text.slice(start, end))
      this.#parseLine(this.#takeBufferedLine())
      start = end + 1
    }
    this.#bufferChunk(text.slice(start))
  }

  /** @throws VltavaError INVALID_ARGUMENT for a torn last line, and for a file without a header. */
  finish(): HistoryFile {
    assert(!this.#isFinished, 'a parser finishes once')
    this.#isFinished = true
    let tornLine: number | null = null
    if (this.#lineCharacters > 0) {
      const line = this.#takeBufferedLine()
      if (isBlank(line) || isJson(line)) this.#parseLine(line)
      else tornLine = this.#handleTornLine()
    }
    if (!this.#hasHeader) {
      throw unreadableHistoryError(`it is empty; a history begins with the line ${HISTORY_HEADER.trimEnd()}`)
    }
    return { events: this.#events, tornLine }
  }

  #bufferChunk(piece: string): void {
    if (piece === '') return
    this.#lineCharacters += piece.length
    if (this.#lineCharacters > LINE_MAX_CHARACTERS) {
      throw invalidLineError(this.#linesCount + 1, ` is longer than ${LINE_MAX_CHARACTERS} characters`)
    }
    this.#lineChunks.push(piece)
  }

  #takeBufferedLine(): string {
    const line = this.#lineChunks.length === 1 ? this.#lineChunks[0]! : this.#lineChunks.join('')
    this.#lineChunks = []
    this.#lineCharacters = 0
    return line
  }

  #parseLine(line: string): void {
    // Count blank lines too, so that line numbers in errors match the file.
    const lineNumber = ++this.#linesCount
    if (isBlank(line)) return
    const json = parseBoundedJson(quoteImpreciseNumbers(line), (problem) =>
      invalidLineError(
        lineNumber,
        ` ${problem.startsWith('is not JSON') ? `is not JSON: ${showJson(line)}` : problem}`,
      ),
    )
    if (!this.#hasHeader) this.#parseHeader(json, lineNumber)
    else this.#parseEvent(json, lineNumber)
  }

  #parseHeader(json: unknown, lineNumber: number): void {
    const { format, version } = (json ?? {}) as { readonly format?: unknown; readonly version?: unknown }
    if (format !== FORMAT) {
      throw invalidLineError(
        lineNumber,
        ` must be the header ${HISTORY_HEADER.trimEnd()}, got ${showJson(json)}`,
      )
    }
    if (version === VERSION) {
      this.#hasHeader = true
      return
    }
    const detail = ` has version ${showJson(version)}; this program reads version ${VERSION}. Use the one that wrote it`
    throw invalidLineError(lineNumber, detail)
  }

  #parseEvent(json: unknown, lineNumber: number): void {
    let event: HistoryEvent
    try {
      event = decodeEvent(json)
    } catch (thrown) {
      if (!(thrown instanceof DecodeError)) throw thrown
      throw invalidLineError(lineNumber, `: ${thrown.message}`)
    }
    const problem = this.#orderValidator.add(event)
    if (problem !== null) throw invalidLineError(lineNumber, `: ${problem}`)
    this.#events.push(event)
  }

  #handleTornLine(): number {
    const lineNumber = this.#linesCount + 1
    if (this.#allowTornTail && lineNumber > 1) return lineNumber
    throw invalidLineError(
      lineNumber,
      ' is torn: the recorder was cut off while writing; remove it or pass --allow-torn-tail',
    )
  }
}

function isBlank(line: string): boolean {
  return line.length < 100 && line.trim() === ''
}

const JSON_STRING_OR_NUMBER_PATTERN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** Quotes numbers that a double cannot represent, so that distinct values, such as nanosecond timestamps, stay distinct. */
function quoteImpreciseNumbers(line: string): string {
  if (!/[\d.]{16}/.test(line)) return line
  return line.replace(JSON_STRING_OR_NUMBER_PATTERN, (token) =>
    token.startsWith('"') || fitsInDouble(token) ? token : JSON.stringify(token),
  )
}

/** Whether a number can stay a double: a safe integer, or a decimal with at most 17 significant digits. */
function fitsInDouble(number: string): boolean {
  if (/^-?\d+$/.test(number)) return Number.isSafeInteger(Number(number))
  return (
    number
      .replace(/[eE].*$/, '')
      .replace(/\D/g, '')
      .replace(/^0+/, '').length <= 17
  )
}

function isJson(text: string): boolean {
  try {
    parseBoundedJson(text, Error)
    return true
  } catch {
    return false
  }
}

function invalidLineError(lineNumber: number, detail: string): VltavaError {
  return unreadableHistoryError(`line ${lineNumber}${detail}`)
}

function unreadableHistoryError(detail: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `The history cannot be read: ${detail}.`)
}
