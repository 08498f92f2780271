// Validates parsed JSON as the events of a *history*: the list of what test clients did and observed, in the model of Jepsen's Kafka
// workload. A client, or "process", logs `invoke` when it starts an operation, and then `ok`, `fail`, or `info` if the outcome is unknown.
// A "key" names a partition.
//
// Unknown fields are rejected, because a misspelt one would silently weaken a check.
import type {
  HistoryEvent,
  HistoryEventType,
  HistoryOperation,
  HistoryValue,
  SeenRecord,
  SendMicroOp,
  SendOrPollMicroOp,
  TopicPartitionKey,
} from './history.ts'

/** The message begins with the path of the invalid field. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
}

type JsonObject = Readonly<Record<string, unknown>>

const EVENT_TYPES: readonly HistoryEventType[] = ['invoke', 'ok', 'fail', 'info']
const EVENT_FIELDS = ['index', 'timeMs', 'process', 'type', 'operation', 'error'] as const

/** The allowed fields of each operation type, besides the type tag `f`. */
const OPERATION_FIELDS: Readonly<Record<HistoryOperation['f'], readonly string[]>> = {
  send: ['steps', 'rebalanced'],
  poll: ['steps', 'rebalanced'],
  txn: ['steps', 'rebalanced'],
  assign: ['keys', 'seekToBeginning'],
  subscribe: ['keys', 'seekToBeginning'],
  crash: [],
  'final-phase': [],
}

export function decodeEvent(json: unknown): HistoryEvent {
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
    throwDecodeError(jsonPath, 'must be ["send", key, value] or have an offset behind', parts)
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

export function showJson(value: unknown): string {
  const shown = JSON.stringify(value) ?? 'nothing'
  return shown.length > 80 ? `${shown.slice(0, 77)}...` : shown
}
