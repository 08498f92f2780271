// Formats log events and errors. Values may be untrusted, so nothing here throws, and control characters are escaped.
import { causesOf, stackFrames } from './error-causes.ts'
import type { LogFields } from './log.ts'
import { printableLine } from './printable.ts'
import { isError } from './type-checks.ts'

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

export function stackLines(fields: LogFields): string[] {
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
export function errorFields(error: Error): LogFields {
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
