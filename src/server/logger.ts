import { isatty } from 'node:tty'
import { type Logger, pino } from 'pino'
import { stackWithCauses } from '../base/errors.ts'
import type { Log, LogFields } from '../base/log.ts'
import { LogSink, openStderr } from '../io/platform/node/log-sink.ts'
import { readableLine } from './readable-log.ts'

const STDERR_FD = 2

const RESERVED_FIELD_NAMES: ReadonlySet<string> = new Set(['level', 'time', 'event'])

/**
 * Errors become stack traces with causes, as pino would print {}. A field whose name the log line already uses gets the prefix
 * "other", because JSON parsers keep only the last duplicate key.
 */
function toPinoFields(
  fields: LogFields | undefined,
  usedNames: ReadonlySet<string>,
): Record<string, unknown> {
  const copy: Record<string, unknown> = {}
  for (const [name, value] of Object.entries(fields ?? {})) {
    const key = usedNames.has(name) ? `other${name.charAt(0).toUpperCase()}${name.slice(1)}` : name
    copy[key] = value instanceof Error ? stackWithCauses(value) : value
  }
  return copy
}

function wrapPino(logger: Logger, usedNames: ReadonlySet<string>): Log {
  return {
    debug: (event, fields) => logger.debug(toPinoFields(fields, usedNames), event),
    info: (event, fields) => logger.info(toPinoFields(fields, usedNames), event),
    warn: (event, fields) => logger.warn(toPinoFields(fields, usedNames), event),
    error: (event, fields) => logger.error(toPinoFields(fields, usedNames), event),
    child: (fields) => {
      const bound = toPinoFields(fields, usedNames)
      return wrapPino(logger.child(bound), new Set([...usedNames, ...Object.keys(bound)]))
    },
  }
}

/** The warning that log lines were dropped, in pino's format. It is written at any log level. */
function droppedLinesWarning(lines: number): string {
  return `{"level":"warn"${pino.stdTimeFunctions.isoTime()},"lines":${lines},"event":"log-lines-lost"}\n`
}

/**
 * Logs to stderr, so that stdout stays free for data: JSON lines, or readable text on a terminal. Writes are synchronous, so the
 * last lines before a crash are kept. A full, slow or closed stderr never blocks or crashes the process.
 * @param level debug, info, warn, error or silent.
 */
export function createLogger(level: string): Log {
  const sink = new LogSink(openStderr(), droppedLinesWarning)
  const logger = pino(
    {
      level,
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      messageKey: 'event',
    },
    isatty(STDERR_FD) ? { write: (line: string) => sink.write(readableLine(line)) } : sink,
  )
  return wrapPino(logger, RESERVED_FIELD_NAMES)
}
