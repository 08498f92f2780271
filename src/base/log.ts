// Structured logging, and its adapters for an application's logger and for lines of text. Event names are fixed kebab-case; variable parts
// go in fields, so input cannot forge a line. Values may be untrusted, so their formatting never throws, and escapes control characters.
import type { Clock } from './clock.ts'
import { printableLine } from './display.ts'
import { causesOf, stackFrames } from './errors.ts'
import { isError } from './type-checks.ts'

export type LogFields = Readonly<Record<string, unknown>>

export interface Log {
  debug(event: string, fields?: LogFields): void
  info(event: string, fields?: LogFields): void
  warn(event: string, fields?: LogFields): void
  error(event: string, fields?: LogFields): void
  child(fields: LogFields): Log
}

export const silentLog: Log = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => silentLog,
}

const WARNING_INTERVAL_MS = 10_000

/** Rate-limits warnings that unauthenticated clients can trigger: `linesMax` per WARNING_INTERVAL_MS for each kind (SEC-53). */
export class RateLimitedLog {
  readonly #clock: Clock
  readonly #log: Log
  readonly #linesMax: number
  readonly #intervals = new Map<string, { readonly endMs: number; lines: number }>()

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }, linesMax = 1) {
    this.#clock = clock
    this.#log = log
    this.#linesMax = linesMax
  }

  /**
   * @param kind the rate-limit key; must come from a fixed set, never from input
   * @returns whether the warning was logged
   */
  warn(event: string, fields: LogFields, kind: string = event): boolean {
    const nowMs = this.#clock.monotonicMs()
    let interval = this.#intervals.get(kind)
    if (interval === undefined || nowMs >= interval.endMs) {
      interval = { endMs: nowMs + WARNING_INTERVAL_MS, lines: 0 }
      this.#intervals.set(kind, interval)
    }
    if (interval.lines >= this.#linesMax) return false
    interval.lines++
    this.#log.warn(event, fields)
    return true
  }
}

/** A `Log`, a logger of pino, bunyan or winston, `console`, or any object with these methods that takes a line of text. */
export interface Logger extends Omit<Log, 'child'> {
  /** If `child` is absent, each log method gets one argument: the event and its fields as a string. */
  child?(fields: LogFields): Logger
}

type LogLevel = 'debug' | 'info' | 'warn' | 'error'
type WriteLogEvent = (level: LogLevel, event: string, fields: LogFields) => void

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']
/** Fields that pino, bunyan or winston write themselves; an event field of the same name would collide. */
const RESERVED_FIELDS: ReadonlySet<string> = new Set('level time msg message name pid hostname v'.split(' '))

export function isLogger(value: unknown): value is Logger {
  if (typeof value !== 'object' || value === null) return false
  return LEVELS.every((level) => typeof Reflect.get(value, level) === 'function')
}

/**
 * Adapts an application's logger to `Log`. Loggers differ in argument order, and most serialize an Error in a field as {}.
 * @param logger null disables logging.
 */
export function toLog(logger: Logger | null): Log {
  if (logger === null) return silentLog
  if (takesFieldsFirst(logger)) {
    const target = logger as unknown as Record<LogLevel, (fields: LogFields, event: string) => void>
    return createLog((level, event, fields) => target[level](toSerializableFields(fields), event))
  }
  if (isWinston(logger))
    return createLog((level, event, fields) => logger[level](event, toSerializableFields(fields)))
  if (typeof logger.child === 'function') return withPlainErrorFallback(logger as Log)
  // Skip debug events for `console`: it has no log level, and in Node it would print every retry to stdout.
  const hasDebug = !('table' in logger && 'dir' in logger)
  return createLog((level, event, fields) => {
    if (level !== 'debug' || hasDebug)
      logger[level]([eventLine(event, fields), ...stackLines(fields)].join('\n'))
  })
}

export function createLog(write: WriteLogEvent, bound: LogFields = {}): Log {
  return {
    debug: (event, fields) => write('debug', event, { ...bound, ...fields }),
    info: (event, fields) => write('info', event, { ...bound, ...fields }),
    warn: (event, fields) => write('warn', event, { ...bound, ...fields }),
    error: (event, fields) => write('error', event, { ...bound, ...fields }),
    child: (fields) => createLog(write, { ...bound, ...fields }),
  }
}

/** Wraps a log: if it throws on an Error field (a cycle or BigInt in `JSON.stringify`), logs again with serialized errors. */
function withPlainErrorFallback(log: Log): Log {
  const write: WriteLogEvent = (level, event, fields) => {
    try {
      log[level](event, fields)
    } catch (thrown) {
      if (!Object.values(fields).some(isError)) throw thrown
      log[level](event, toSerializableFields(fields))
    }
  }
  return { ...createLog(write), child: (fields) => withPlainErrorFallback(log.child(fields)) }
}

/** Detects pino (`levels.values`) and bunyan (`addSerializers`), including their child loggers. */
function takesFieldsFirst(logger: Logger): boolean {
  const { levels } = logger as { readonly levels?: { readonly values?: unknown } | null }
  return typeof levels?.values === 'object' || 'addSerializers' in logger
}

function isWinston(logger: Logger): boolean {
  return 'transports' in logger && 'exceptions' in logger
}

function toSerializableFields(fields: LogFields): LogFields {
  return Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [
      RESERVED_FIELDS.has(name) ? `other${name.charAt(0).toUpperCase()}${name.slice(1)}` : name,
      isError(value) ? errorFields(value) : value,
    ]),
  )
}

const VALUE_MAX_CHARACTERS = 2_000
const UNQUOTED_VALUE = /^[\w.:/@+-]+$/

/** The event and its fields on one line: `vltava: handler-failed topic=orders offset=7 error="Error: declined"`. */
export function eventLine(event: string, fields: LogFields): string {
  // Some log events have both an error field and a field with its string form; print that text only once.
  const repeated: readonly unknown[] = Object.values(fields).filter(isError).map(truncatedString)
  const pairs = Object.entries(fields)
    .filter(([, value]) => value !== undefined && !repeated.includes(value))
    .map(([name, value]) => ` ${name}=${formatValue(value)}`)
  return printableLine(`vltava: ${event}${pairs.join('')}`)
}

function stackLines(fields: LogFields): string[] {
  return Object.values(fields)
    .filter(isError)
    .flatMap(causeChain)
    .filter(isError)
    .flatMap((error, i) => [
      ...(i === 0 ? [] : [`  caused by ${truncatedString(error)}`]),
      ...stackFrames(error).map((frame) => `    ${frame}`),
    ])
    .map(printableLine)
}

/** Serializes an error for a JSON log. Omits other properties: those of an HTTP client's error can contain credentials. */
function errorFields(error: Error): LogFields {
  const plain = causeChain(error).reduceRight<unknown>((cause, link) => {
    if (!isError(link)) return truncatedString(link)
    const { name, message, stack, code } = link as Error & { readonly code?: unknown }
    return {
      name,
      message,
      ...(code === undefined ? {} : { code }),
      stack,
      ...(cause === null ? {} : { cause }),
    }
  }, null)
  return plain as LogFields
}

function causeChain(error: Error): unknown[] {
  return [error, ...causesOf(error)]
}

function formatValue(value: unknown): string {
  if (isError(value)) return JSON.stringify(causeChain(value).map(truncatedString).join('; caused by '))
  const text = truncatedString(value)
  return typeof value !== 'string' || UNQUOTED_VALUE.test(text) ? text : JSON.stringify(text)
}

function truncatedString(value: unknown): string {
  let text: string
  try {
    if (isError(value)) text = `${value.name}: ${value.message}`
    else if (typeof value === 'string' || typeof value === 'bigint') text = String(value)
    else text = JSON.stringify(value) ?? typeof value
  } catch {
    text = '[not printable]'
  }
  return text.length > VALUE_MAX_CHARACTERS ? `${text.slice(0, VALUE_MAX_CHARACTERS)}...` : text
}
