// The file format of a history, the list of what test clients did and observed: JSON Lines with a header, then one event per line. Events
// can be appended as they happen, and a truncated file stays readable. Unknown fields are rejected, because a misspelt one would silently
// weaken a check.
//
// The model is that of Jepsen's Kafka workload. A *process* is one client, and a *key* is a topic partition. An `invoke` event begins an
// operation, whose kind is `f`. At most one event completes it: `ok` if it took effect, `fail` if it did not, and `info` if it may have.
import { assert } from '../../base/assert.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  EventOrderValidator,
  type HistoryEvent,
  type HistoryEventType,
  type HistoryOperation,
  type HistoryValue,
  type SeenRecord,
  type SendMicroOp,
  type SendOrPollMicroOp,
  type TopicPartitionKey,
} from './history.ts'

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

/** Parses a file piece by piece. Of the text it keeps only the current line, but every parsed event stays in memory, for `finish`. */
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

/** The message begins with the path of the invalid field. */
class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

type JsonObject = Readonly<Record<string, unknown>>

const EVENT_TYPES: readonly HistoryEventType[] = ['invoke', 'ok', 'fail', 'info']
const EVENT_FIELDS = ['index', 'timeMs', 'process', 'type', 'operation', 'error'] as const

/**
 * The allowed fields of each operation type, besides the type tag `f`. `rebalanced` lists the partitions that the process gained or lost
 * during the operation. With `crash`, a process discards its client and its read positions. `final-phase` says that all faults are healed.
 */
const OPERATION_FIELDS: Readonly<Record<HistoryOperation['f'], readonly string[]>> = {
  send: ['steps', 'rebalanced'],
  poll: ['steps', 'rebalanced'],
  txn: ['steps', 'rebalanced'],
  assign: ['keys', 'seekToBeginning'],
  subscribe: ['keys', 'seekToBeginning'],
  crash: [],
  'final-phase': [],
}

function decodeEvent(json: unknown): HistoryEvent {
  const fields = decodeFields(json, 'the event', EVENT_FIELDS)
  const type = decodeEnum(fields['type'], 'type', EVENT_TYPES)
  const event: HistoryEvent = {
    index: nonNegativeInteger(fields['index'], 'index'),
    timeMs: decodeTimeMs(fields['timeMs']),
    process: nonNegativeInteger(fields['process'], 'process'),
    type,
    operation: decodeOperation(fields['operation'], type),
  }
  const { error } = fields
  if (error === undefined) return event
  if (type === 'invoke' || type === 'ok')
    throwDecodeError('error', 'must be absent where nothing failed', error)
  return { ...event, error: decodeString(error, 'error') }
}

function decodeOperation(json: unknown, type: HistoryEventType): HistoryOperation {
  const operationTypes = Object.keys(OPERATION_FIELDS) as readonly HistoryOperation['f'][]
  const f = decodeEnum(decodeObject(json, 'operation')['f'], 'operation.f', operationTypes)
  const fields = decodeFields(json, 'operation', ['f', ...OPERATION_FIELDS[f]])
  if (f === 'crash' || f === 'final-phase') return { f }
  if (f === 'assign' || f === 'subscribe') {
    const keys = decodeKeys(fields['keys'], 'operation.keys')
    const { seekToBeginning } = fields
    if (seekToBeginning === undefined) return { f, keys }
    if (typeof seekToBeginning === 'boolean') return { f, keys, seekToBeginning }
    return throwDecodeError('operation.seekToBeginning', 'must be true or false', seekToBeginning)
  }
  const steps = decodeArray(fields['steps'], 'operation.steps').map((step, i) =>
    decodeSendOrPoll(step, { jsonPath: `operation.steps[${i}]`, f, type }),
  )
  const { rebalanced } = fields
  if (rebalanced === undefined) return { f, steps }
  return { f, steps, rebalanced: decodeKeys(rebalanced, 'operation.rebalanced') }
}

interface SendOrPollDecodeContext {
  readonly jsonPath: string
  readonly f: 'send' | 'poll' | 'txn'
  readonly type: HistoryEventType
}

function decodeSendOrPoll(json: unknown, context: SendOrPollDecodeContext): SendOrPollMicroOp {
  const { jsonPath, f } = context
  const parts = decodeArray(json, jsonPath)
  const kind = decodeEnum(parts[0], `${jsonPath}[0]`, f === 'txn' ? ['send', 'poll'] : [f])
  return kind === 'send' ? decodeSend(parts, context) : decodePoll(parts, context)
}

function decodeSend(parts: readonly unknown[], { jsonPath, type }: SendOrPollDecodeContext): SendMicroOp {
  if (parts.length < 3 || parts.length > 4)
    throwDecodeError(jsonPath, 'must be ["send", key, value] or have an offset at its end', parts)
  const key = decodeKey(parts[1], `${jsonPath}[1]`)
  const value = decodeHistoryValue(parts[2], `${jsonPath}[2]`)
  if (parts[3] === undefined || parts[3] === null) return ['send', key, value]
  if (type === 'invoke')
    throwDecodeError(`${jsonPath}[3]`, 'must be absent: an offset is known only afterwards', parts[3])
  return ['send', key, value, nonNegativeInteger(parts[3], `${jsonPath}[3]`)]
}

function decodePoll(
  parts: readonly unknown[],
  { jsonPath, type }: SendOrPollDecodeContext,
): SendOrPollMicroOp {
  if (parts.length > 2)
    throwDecodeError(jsonPath, 'must be ["poll"] or ["poll", {key: [[offset, value], ...]}]', parts)
  if (parts[1] === undefined) {
    if (type === 'ok')
      throwDecodeError(jsonPath, 'must say what it returned, an empty object for nothing', parts)
    return ['poll']
  }
  if (type === 'invoke')
    throwDecodeError(
      `${jsonPath}[1]`,
      'must be absent: what a poll returns is known only afterwards',
      parts[1],
    )
  const records: [TopicPartitionKey, readonly SeenRecord[]][] = []
  for (const [key, seen] of Object.entries(decodeObject(parts[1], `${jsonPath}[1]`))) {
    const path = `${jsonPath}[1][${JSON.stringify(key)}]`
    records.push([
      decodeKey(key, path),
      decodeArray(seen, path).map((record, i) => decodeRecord(record, `${path}[${i}]`)),
    ])
  }
  return ['poll', Object.fromEntries(records)]
}

function decodeRecord(json: unknown, jsonPath: string): SeenRecord {
  const parts = decodeArray(json, jsonPath)
  if (parts.length !== 2) throwDecodeError(jsonPath, 'must be [offset, value]', json)
  return [nonNegativeInteger(parts[0], `${jsonPath}[0]`), decodeHistoryValue(parts[1], `${jsonPath}[1]`)]
}

function decodeFields(json: unknown, jsonPath: string, allowed: readonly string[]): JsonObject {
  const fields = decodeObject(json, jsonPath)
  const unknown = Object.keys(fields).find((name) => !allowed.includes(name))
  if (unknown === undefined) return fields
  return throwDecodeError(jsonPath, `must have no fields but ${allowed.join(', ')}`, unknown)
}

function decodeObject(json: unknown, jsonPath: string): JsonObject {
  if (typeof json === 'object' && json !== null && !Array.isArray(json)) return json as JsonObject
  return throwDecodeError(jsonPath, 'must be an object', json)
}

function decodeArray(json: unknown, jsonPath: string): readonly unknown[] {
  return Array.isArray(json) ? json : throwDecodeError(jsonPath, 'must be a list', json)
}

function decodeEnum<T extends string>(json: unknown, jsonPath: string, allowed: readonly T[]): T {
  if (allowed.includes(json as T)) return json as T
  const names = allowed.map((name) => JSON.stringify(name)).join(', ')
  return throwDecodeError(jsonPath, `must be ${allowed.length === 1 ? '' : 'one of '}${names}`, json)
}

function nonNegativeInteger(json: unknown, jsonPath: string): number {
  if (Number.isSafeInteger(json) && (json as number) >= 0) return json as number
  return throwDecodeError(jsonPath, 'must be an integer from 0 to 2^53-1', json)
}

function decodeTimeMs(json: unknown): number {
  if (typeof json === 'number' && json >= 0) return json
  return throwDecodeError('timeMs', 'must be a number of milliseconds from 0', json)
}

function decodeKeys(json: unknown, jsonPath: string): readonly TopicPartitionKey[] {
  return decodeArray(json, jsonPath).map((key, i) => decodeKey(key, `${jsonPath}[${i}]`))
}

function decodeKey(json: unknown, jsonPath: string): TopicPartitionKey {
  if (typeof json === 'string' && json !== '') return json
  return throwDecodeError(jsonPath, 'must be a key: text such as "orders/0"', json)
}

function decodeHistoryValue(json: unknown, jsonPath: string): HistoryValue {
  if (typeof json === 'string' || typeof json === 'number') return json
  return throwDecodeError(jsonPath, 'must be a value: text or a number', json)
}

function decodeString(json: unknown, jsonPath: string): string {
  return typeof json === 'string' ? json : throwDecodeError(jsonPath, 'must be text', json)
}

function throwDecodeError(jsonPath: string, rule: string, got: unknown): never {
  throw new DecodeError(`${jsonPath} ${rule}, got ${showJson(got)}`)
}

function showJson(value: unknown): string {
  const shown = JSON.stringify(value) ?? 'nothing'
  return shown.length > 80 ? `${shown.slice(0, 77)}...` : shown
}
