// Pretty-prints JSON log lines for a terminal. Values stay JSON-quoted, so that untrusted input cannot forge a line or a field.
import { printable, printableLine } from '../base/display.ts'

const LEVEL_WIDTH = 5

const UNQUOTED_VALUE = /^[\w./:@+-]+$/

function formatValue(value: unknown): string {
  return typeof value === 'string' && UNQUOTED_VALUE.test(value)
    ? value
    : printableLine(JSON.stringify(value) ?? 'undefined')
}

/** Field names that may hold a stack trace. Other fields could contain client input that only looks like one. */
const ERROR_FIELD = /^(?:error|cause)$|(?:Error|Cause)$/
/** Matches line breaks between stack frames, but not those in an error message, which may quote client input. */
const STACK_FRAME_SEPARATOR = /\n(?= {4}at | *[Cc]aused by)/

/** Stack traces are printed below the log line, one frame per line; all other values stay inline. */
function isStack(name: string, value: unknown): value is string {
  return ERROR_FIELD.test(name) && typeof value === 'string' && /\n {4}at /.test(value)
}

function indentedStack(name: string, stack: string): string {
  return `    ${formatValue(name)}: ${stack.split(STACK_FRAME_SEPARATOR).map(printableLine).join('\n    ')}`
}

/** Formats a pino line as `09:30:00.123 INFO  serving url=ws://...`, in local time. Other lines are only escaped. */
export function readableLine(line: string): string {
  let fields: Readonly<Record<string, unknown>>
  try {
    fields = JSON.parse(line) as Readonly<Record<string, unknown>>
  } catch {
    return printable(line)
  }
  if (typeof fields !== 'object' || fields === null) return printable(line)
  const { level, time, event, ...rest } = fields
  if (typeof level !== 'string' || typeof time !== 'string' || typeof event !== 'string')
    return printable(line)
  const entries = Object.entries(rest)
  const values = entries
    .filter(([name, value]) => !isStack(name, value))
    .map(([name, value]) => `${formatValue(name)}=${formatValue(value)}`)
  const stacks = entries.flatMap(([name, value]) =>
    isStack(name, value) ? [indentedStack(name, value)] : [],
  )
  const head = [
    timeOfDay(time),
    formatValue(level).toUpperCase().padEnd(LEVEL_WIDTH),
    formatValue(event),
    ...values,
  ].join(' ')
  return `${[head, ...stacks].join('\n')}\n`
}

function timeOfDay(time: string): string {
  const date = new Date(time)
  if (Number.isNaN(date.getTime())) return formatValue(time)
  const two = (value: number): string => String(value).padStart(2, '0')
  const milliseconds = String(date.getMilliseconds()).padStart(3, '0')
  return `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}.${milliseconds}`
}
