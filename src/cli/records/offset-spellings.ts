// Parses `vltava consume --from` (or `-o`), including the forms that only kcat and rpk have, such as `s@<ms>`, `oldest` and `5:end`. Those
// are translated into Vltava's own forms, or refused with advice.
import { UsageError } from '../terminal/terminal.ts'
import { parseFrom, type StartPosition } from '../terminal/text-options.ts'

export interface ReadRange {
  readonly start: StartPosition
  readonly exitsAtEnd: boolean
}

const NO_END = 'there is no option to stop at an offset or a time; use --exit-at-end or --max-records'

/** What to do instead of the forms that have no equivalent. */
const REFUSED: readonly (readonly [RegExp, string])[] = [
  [/^e@|^@?:.|^\d+[:-]\d+$|^@(?:-\w+|\d+|[\d-]+|[\d-]+T[\d:.]+Z):./, NO_END],
  [/^\+\d+$/, 'no position counts from the beginning; give an offset, or -N for the last N records'],
  [/^stored$/, 'only a group has stored offsets; add --group <name>'],
  [/^(?:json|yaml|wide)$/, '-o says where to start; use --json or --format to choose the output'],
]

/** The start positions of rpk and kcat, each with Vltava's form of it. In rpk, a date is in UTC. */
const STARTS: readonly (readonly [RegExp, string])[] = [
  [/^(?:oldest)?$/, 'beginning'],
  [/^newest$/, 'end'],
  [/^(\d+|@\d{10}|@\d{13}|@[\d-]+T[\d:.]+Z)$/, '$1'],
  [/^@-((?:[\d.]+[a-z]+)+)$/, '@$1'],
  [/^(@\d{4}-\d\d-\d\d)$/, '$1T00:00Z'],
]

/**
 * Parses the last value of --from. kcat gives the start and the end as two values, so the others are checked for an end, which is refused.
 */
export function parseReadRange(
  texts: readonly string[],
  { nowMs, hasGroup }: { readonly nowMs: number; readonly hasGroup: boolean },
): ReadRange {
  const text = texts.at(-1) ?? 'beginning'
  if (text === 'stored' && hasGroup) return { start: 'beginning', exitsAtEnd: false }
  if (/^s@\d{1,15}$/.test(text)) {
    if (texts.some((one) => one.startsWith('e@'))) throw new UsageError(`--from e@: ${NO_END}`)
    return { start: { timestampMs: Number(text.slice(2)) }, exitsAtEnd: false }
  }
  const start = text.replace(/^@?:end$|(?<=.):(?:end)?$/, '')
  // A date without a trailing `:` or `:end` is in Vltava's own form, and so in local time.
  const isForeign = start !== text || /^(?:oldest|newest|@-)/.test(text)
  const form = isForeign ? STARTS.find(([pattern]) => pattern.test(start)) : undefined
  if (form !== undefined)
    return { start: parseFrom(start.replace(...form), nowMs), exitsAtEnd: text.endsWith(':end') }
  const advice = REFUSED.find(([pattern]) => pattern.test(text))?.[1]
  if (advice !== undefined) throw new UsageError(`--from ${JSON.stringify(text)}: ${advice}`)
  return { start: parseFrom(text, nowMs), exitsAtEnd: false }
}
