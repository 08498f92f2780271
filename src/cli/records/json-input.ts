// Splits the JSON input of `vltava produce` into records. It is read as JSON Lines, where a bad line does not affect the next, until an
// array or a pretty-printed object starts. Those must not be parsed line by line, because one inner line (such as a header) can look like a
// valid record.
import { concatBytes } from '../../base/bytes.ts'
import { RecordSplitter } from './record-splitter.ts'

const TAB = 0x09
const LF = 0x0a
const CR = 0x0d
const SPACE = 0x20
const QUOTE = 0x22
const COMMA = 0x2c
const OPEN_BRACKET = 0x5b
const BACKSLASH = 0x5c
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d
const LINE_END = Uint8Array.of(LF)

export const isJsonSpace = (byte: number): boolean =>
  byte === SPACE || byte === LF || byte === CR || byte === TAB

export interface JsonValue {
  /** The 1-based line on which the value starts. */
  readonly line: number
  /** The 1-based index in the top-level array; undefined outside an array. */
  readonly element: number | undefined
  /** The value's JSON text; null if it is too long or malformed (see `problem`). */
  readonly bytes: Uint8Array | null
  readonly problem?: string
}

/** How far into the input to look for the start of an array, which may be a single line of any length. */
const ARRAY_DETECTION_MAX_BYTES = 64 * 1024

/** Matches the start of a JSON array, but not a line such as `[INFO] started`. */
const ARRAY_START = /^\s*\[\s*(?:[{\]]|$)/
/** The first line of a multi-line JSON object. Tested only on the first record: later it is more likely a truncated line. */
const FIRST_LINE_OF_OBJECT = /^\s*\{.*[[{,]\s*$/s
const LONE_BRACE = /^\s*\{\s*$/

/** `splitsAnyArray` also takes input that begins like `[1,2]` for an array of records, and not for a line that is one. */
export async function* jsonValues(
  input: AsyncIterable<Uint8Array>,
  valueMaxBytes: number,
  { splitsAnyArray = false } = {},
): AsyncGenerator<readonly JsonValue[]> {
  const reader = new JsonInput(valueMaxBytes, splitsAnyArray ? /^\s*\[/ : ARRAY_START)
  for await (const chunk of input) {
    yield reader.push(chunk)
    if (reader.isBroken) return
  }
  yield reader.end()
}

/**
 * Has three modes, and never returns to an earlier one:
 * - JSON Lines: only `#lineSplitter` is set, and each line is a value.
 * - Multi-line JSON that began on some line: both splitters are set, and the lines are fed to `#multilineSplitter`.
 * - An array from the first byte: only `#multilineSplitter` is set, so a line may have any length.
 */
class JsonInput {
  readonly #valueMaxBytes: number
  readonly #arrayStart: RegExp
  /** The buffered start of the input, until it is known whether the input is an array. */
  #bufferedInputStart: Uint8Array | null = new Uint8Array(0)
  /** Splits the input into lines; null if the input is a JSON array. */
  #lineSplitter: RecordSplitter | null
  #multilineSplitter: JsonSplitter | null = null
  #lineNumber = 0
  #hasSeenRecord = false

  constructor(valueMaxBytes: number, arrayStart: RegExp) {
    this.#arrayStart = arrayStart
    this.#valueMaxBytes = valueMaxBytes
    this.#lineSplitter = new RecordSplitter(LINE_END, valueMaxBytes)
  }

  get isBroken(): boolean {
    return this.#multilineSplitter?.hasSyntaxError === true
  }

  push(chunk: Uint8Array): JsonValue[] {
    if (this.#bufferedInputStart === null) return this.#splitIntoValues(chunk)
    const start = Buffer.concat([this.#bufferedInputStart, chunk])
    const text = start.toString('latin1', 0, ARRAY_DETECTION_MAX_BYTES)
    const isUndecided = /^\s*(?:\[\s*)?$/.test(text) && start.length < ARRAY_DETECTION_MAX_BYTES
    this.#bufferedInputStart = isUndecided ? start : null
    if (isUndecided) return []
    if (this.#arrayStart.test(text)) {
      this.#lineSplitter = null
      this.#multilineSplitter = new JsonSplitter({ firstLine: 1, valueMaxBytes: this.#valueMaxBytes })
    }
    return this.#splitIntoValues(start)
  }

  end(): JsonValue[] {
    const values = this.#bufferedInputStart === null ? [] : this.#splitIntoValues(this.#bufferedInputStart)
    const last = this.#lineSplitter?.end()
    return values.concat(last === undefined ? [] : this.#readLine(last), this.#multilineSplitter?.end() ?? [])
  }

  #splitIntoValues(chunk: Uint8Array): JsonValue[] {
    if (this.#lineSplitter === null) return this.#multilineSplitter!.push(chunk)
    const values: JsonValue[] = []
    this.#lineSplitter.push(chunk, (line) => {
      for (const value of this.#readLine(line)) values.push(value)
    })
    return values
  }

  /** `bytes` is null for a line that is too long. */
  #readLine(bytes: Uint8Array | null): JsonValue[] {
    const line = ++this.#lineNumber
    if (this.#multilineSplitter === null && bytes !== null) {
      if (bytes.every(isJsonSpace)) return []
      if (this.#startsMultilineJson(bytes))
        this.#multilineSplitter = new JsonSplitter({ firstLine: line, valueMaxBytes: this.#valueMaxBytes })
      this.#hasSeenRecord = true
    }
    if (bytes === null)
      return [{ line, element: undefined, bytes }, ...(this.#multilineSplitter?.push(LINE_END) ?? [])]
    if (this.#multilineSplitter === null) return [{ line, element: undefined, bytes }]
    return this.#multilineSplitter.push(bytes).concat(this.#multilineSplitter.push(LINE_END))
  }

  #startsMultilineJson(line: Uint8Array): boolean {
    // Fast path: avoid decoding ordinary JSON lines.
    const first = line.find((byte) => !isJsonSpace(byte))
    if (first !== OPEN_BRACKET && line.findLast((byte) => !isJsonSpace(byte)) === CLOSE_BRACE) return false
    const text = Buffer.from(line).toString('latin1')
    return (
      ARRAY_START.test(text) ||
      LONE_BRACE.test(text) ||
      (!this.#hasSeenRecord && FIRST_LINE_OF_OBJECT.test(text))
    )
  }
}

/** Splits streamed JSON into values, and a top-level array into its elements. Validation is left to `JSON.parse`. */
class JsonSplitter {
  readonly #valueMaxBytes: number
  #lineNumber: number
  /** null outside a top-level array. The brackets of that array do not count in `#nestingDepth`. */
  #topLevelArrayElementCount: number | null = null
  /** The line on which the current value started; null between values. */
  #valueStartLine: number | null = null
  #valueChunks: Uint8Array[] = []
  #valueSizeBytes = 0
  #nestingDepth = 0
  #isInString = false
  #isAfterBackslash = false
  #hasSyntaxError = false

  constructor(options: { readonly firstLine: number; readonly valueMaxBytes: number }) {
    this.#lineNumber = options.firstLine
    this.#valueMaxBytes = options.valueMaxBytes
  }

  /** Set after an unbalanced string or bracket. Further input is ignored: nested objects could be mistaken for records. */
  get hasSyntaxError(): boolean {
    return this.#hasSyntaxError
  }

  push(chunk: Uint8Array): JsonValue[] {
    const values: JsonValue[] = []
    let start = 0
    for (let at = 0; at < chunk.length && !this.#hasSyntaxError; at++) {
      const byte = chunk[at]!
      if (this.#isInString) {
        if (byte === LF) values.push(this.#failParsing('a string is not closed'))
        this.#isInString = this.#isAfterBackslash || byte !== QUOTE
        this.#isAfterBackslash = !this.#isAfterBackslash && byte === BACKSLASH
        continue
      }
      // An object or an array ends at its closing bracket, below. Any other value ends at the next separator.
      const isSeparator = byte === COMMA || byte === LF || byte === CLOSE_BRACKET
      if (this.#valueStartLine !== null && this.#nestingDepth === 0 && isSeparator)
        values.push(this.#finishValue(chunk.subarray(start, at)))
      if (byte === LF) this.#lineNumber++
      if (this.#valueStartLine === null) {
        if (this.#skipSeparator(byte)) continue
        this.#valueStartLine = this.#lineNumber
        if (this.#topLevelArrayElementCount !== null) this.#topLevelArrayElementCount++
        start = at
      }
      if (byte === QUOTE) this.#isInString = true
      else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) this.#nestingDepth++
      else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        this.#nestingDepth--
        if (this.#nestingDepth < 0)
          values.push(this.#failParsing(`a ${String.fromCharCode(byte)} closes nothing`))
        else if (this.#nestingDepth === 0) values.push(this.#finishValue(chunk.subarray(start, at + 1)))
      }
    }
    if (this.#valueStartLine !== null && !this.#hasSyntaxError) this.#bufferValueChunk(chunk.subarray(start))
    return values
  }

  /** Ends the input. Returns any unfinished JSON value, with `problem` set if the input is truncated. */
  end(): JsonValue[] {
    if (this.#hasSyntaxError) return []
    if (this.#nestingDepth > 0 || this.#isInString)
      return [this.#failParsing('the input ends before this record is closed')]
    const values = this.#valueStartLine === null ? [] : [this.#finishValue(new Uint8Array(0))]
    if (this.#topLevelArrayElementCount === null) return values
    const problem = 'the input ends before the ] of its array, so records may be missing'
    return [...values, { line: this.#lineNumber, element: undefined, bytes: null, problem }]
  }

  /** Tracks the top-level array's brackets and separators. Returns false if the byte starts a JSON value instead. */
  #skipSeparator(byte: number): boolean {
    if (byte === OPEN_BRACKET && this.#topLevelArrayElementCount === null) this.#topLevelArrayElementCount = 0
    else if (byte === CLOSE_BRACKET && this.#topLevelArrayElementCount !== null)
      this.#topLevelArrayElementCount = null
    else return byte === COMMA || isJsonSpace(byte)
    return true
  }

  #bufferValueChunk(part: Uint8Array): void {
    this.#valueSizeBytes += part.length
    if (this.#valueSizeBytes <= this.#valueMaxBytes) this.#valueChunks.push(part)
    else this.#valueChunks = []
  }

  #finishValue(lastPart: Uint8Array): JsonValue {
    this.#bufferValueChunk(lastPart)
    const bytes = this.#valueSizeBytes > this.#valueMaxBytes ? null : concatBytes(this.#valueChunks)
    const value = {
      line: this.#valueStartLine!,
      element: this.#topLevelArrayElementCount ?? undefined,
      bytes,
    }
    this.#valueStartLine = null
    this.#valueChunks = []
    this.#valueSizeBytes = 0
    return value
  }

  #failParsing(problem: string): JsonValue {
    this.#hasSyntaxError = true
    const location = { line: this.#valueStartLine!, element: this.#topLevelArrayElementCount ?? undefined }
    return { ...location, bytes: null, problem: `it is not JSON: ${problem}` }
  }
}
