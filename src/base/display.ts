// Formats values for people: counts, sizes, durations and times, untrusted text for a terminal, and commands that a message suggests. A
// number that is null is unknown.

type Unit = readonly [name: string, size: number]

const UNKNOWN = '–'
const BYTE_UNITS: readonly Unit[] = [
  ['B', 1],
  ['KiB', 2 ** 10],
  ['MiB', 2 ** 20],
  ['GiB', 2 ** 30],
  ['TiB', 2 ** 40],
]

export function formatCount(value: number | null): string {
  return value === null ? UNKNOWN : Math.round(value).toLocaleString('en-US')
}

/** Formats a count with its noun: "1 letter", "1,200 letters". */
export function plural(value: number, noun: string): string {
  return `${formatCount(value)} ${noun}${value === 1 ? '' : 's'}`
}

/** As short as possible: "1 KiB", "1.5 KiB", "200 KiB". */
export function byteSize(bytes: number | null): string {
  return scaled(bytes, BYTE_UNITS)
}

/** With one decimal from a KiB on: "1.0 KiB", "200.0 KiB". */
export function formatByteSize(bytes: number): string {
  const [unit, size] = largestUnit(bytes, BYTE_UNITS)
  return `${size === 1 ? bytes : (bytes / size).toFixed(1)} ${unit}`
}

export function duration(ms: number | null): string {
  return scaled(ms, [
    ['ms', 1],
    ['s', 1_000],
    ['min', 60_000],
    ['h', 3_600_000],
    ['d', 86_400_000],
  ])
}

function largestUnit(value: number, units: readonly Unit[]): Unit {
  return units.findLast(([, size]) => value >= size) ?? units[0]!
}

function scaled(value: number | null, units: readonly Unit[]): string {
  if (value === null) return UNKNOWN
  const [unit, size] = largestUnit(value, units)
  return `${Number((value / size).toFixed(size === 1 || value / size >= 100 ? 0 : 1))} ${unit}`
}

/** 400 years, after which the calendar repeats. */
const CALENDAR_CYCLE_MS = 146_097 * 86_400_000

/** Formats non-negative epoch milliseconds as `2026-01-31T23:59:00.000Z`, also those beyond the range of a Date. */
export function utcText(ms: number): string {
  const msInCycle = ms % CALENDAR_CYCLE_MS
  const date = new Date(msInCycle)
  const year = date.getUTCFullYear() + 400 * Math.round((ms - msInCycle) / CALENDAR_CYCLE_MS)
  return `${year}${date.toISOString().slice(4)}`
}

/** Escapes control characters (except \t and line feed), bidi controls and Unicode line separators for a terminal. */
export function printable(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]|[\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escapeControlCharacter)
}

/** Like `printable`, but also escapes line feeds and tabs. */
export function printableLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escapeControlCharacter)
}

function escapeControlCharacter(control: string): string {
  return `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Quotes a word for a suggested command. Group names come from untrusted clients, and users paste these commands into a shell. */
export function shellQuote(text: string): string {
  return /^[\w./:-]+$/.test(text)
    ? text
    : `'${text.replaceAll(/['\\]/g, "'\\$&'").replaceAll(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')}'`
}

/** The last argument of a suggested command. One that begins with "-" would be taken for an option without the "--". */
export function operand(word: string): string {
  return word.startsWith('-') ? `-- ${word}` : word
}

/** Adds options, each with a leading space, to a suggested command. They must come before its "--". */
export function withOptions(command: string, options: string): string {
  const at = command.indexOf(' -- ')
  return at < 0 ? command + options : command.slice(0, at) + options + command.slice(at)
}
