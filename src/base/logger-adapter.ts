// Adapts an application's logger to `Log`. Loggers differ in argument order, and most serialize an Error in a field as {}.
import { type Log, type LogFields, silentLog } from './log.ts'
import { errorFields, eventLine, stackLines } from './log-text.ts'
import { isError } from './type-checks.ts'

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

/** @param logger null disables logging. */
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
