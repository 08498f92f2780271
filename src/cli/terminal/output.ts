// Formats what commands print: tables, JSON lines, the colors of states, and error messages.

import { styleText } from 'node:util'
import { printableLine } from '../../base/display.ts'
import { isOutputTty, type Terminal } from './terminal.ts'

/** The headers of the columns whose cells begin with a state, as in "alive, controller" or "stalled: no commit". */
const STATE_HEADERS: ReadonlySet<string> = new Set(['STATE', 'STATUS', 'VERDICT', 'RESULT'])

/** With `paint`, the first row is the header. */
export function formatColumns(given: readonly (readonly string[])[], paint: Paint = NO_PAINT): string {
  const rows = given.map((row) => row.map(printableLine))
  const widths: number[] = []
  for (const row of rows)
    row.forEach((cell, i) => {
      widths[i] = Math.max(widths[i] ?? 0, cell.length)
    })
  const format = (cell: string, i: number, row: readonly string[]): string => {
    const padding = i === row.length - 1 ? '' : ' '.repeat(widths[i]! + 2 - cell.length)
    const isState = STATE_HEADERS.has(rows[0]![i] ?? '')
    return (isState ? cell.replace(/^[^,:]+/, (state) => paint(state)) : cell) + padding
  }
  return rows.map((row) => row.map(format).join('')).join('\n')
}

/** Formats a duration: 250 -> "250 ms", 1234 -> "1.23 s". */
export function formatSeconds(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(2)} s`
}

export function table(
  header: string,
  rows: readonly (readonly (string | number | null)[])[],
  paint: Paint = NO_PAINT,
): string {
  const cells = rows.map((row) => row.map((cell) => String(cell ?? '') || '-'))
  return rows.length === 0 ? '' : `${formatColumns([header.split(' '), ...cells], paint)}\n`
}

/** One line of JSON, also escaping the control characters from U+007F up that JSON.stringify leaves raw. */
export function jsonLine(value: unknown): string {
  return `${printableLine(JSON.stringify(value))}\n`
}

/** Ordinary states, such as a job that is waiting or a group that is stable, have no color. */
const STATES_BY_COLOR = {
  green: ['healthy', 'up', 'alive', 'ready', 'ok', 'succeeded', 'complete', 'intact', 'equal', 'passed'],
  yellow: [
    ...[
      'degraded',
      'unknown',
      'warning',
      'starting',
      'stopping',
      'not ready',
      'catching up',
      'falling behind',
    ],
    ...['stopped', 'backoff', 'pending', 'partial', 'behind'],
  ],
  red: [
    ...['unavailable', 'down', 'fenced', 'cut off', 'unreachable', 'stalled', 'failed', 'dead-lettering'],
    ...['incomplete', 'damaged', 'unreadable', 'different', 'incompatible'],
  ],
} as const
const COLORS = ['green', 'yellow', 'red'] as const

/**
 * Gives printable text the color of a state. Without `state`, the text itself is the state. The caller says which text is a state, so a
 * user's text that looks like one stays plain.
 */
export type Paint = (text: string, state?: string) => string

export const NO_PAINT: Paint = (text) => text

export function painter(terminal: Terminal, stream: 'stdout' | 'stderr' = 'stdout'): Paint {
  // Terminals on Windows set no TERM.
  const { NO_COLOR = '', TERM = process.platform === 'win32' ? '' : 'dumb' } = terminal.env
  const isTty = stream === 'stdout' ? isOutputTty(terminal) : terminal.isErrorTty
  return isTty && NO_COLOR === '' && TERM !== 'dumb' ? paintState : NO_PAINT
}

function paintState(text: string, state = text): string {
  const color = COLORS.find((one) => STATES_BY_COLOR[one].some((name) => name === state))
  return color === undefined ? text : styleText(color, text, { validateStream: false })
}

/** Like `printToStderr`, for a line that has a state between two other parts. */
export function printStateToStderr(terminal: Terminal, before: string, state: string, after: string): void {
  const painted = painter(terminal, 'stderr')(printableLine(state))
  terminal.stderr.write(`${printableLine(before)}${painted}${printableLine(after)}\n`)
}

const OPTION_TO_FLAG_REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [/\b(?:deliveryTimeoutMs|maxBlockMs)\b/g, '--delivery-timeout'],
  [
    /Seek to another offset, or set autoOffsetReset to "earliest" or "latest"\./g,
    'Start elsewhere with --from: beginning, end or another offset.',
  ],
  [
    /session\.token\(\{ dropOldest: true \}\) leaves them out\./,
    'The records are stored; write fewer partitions in one run to get a token.',
  ],
  [/raise the limit here and max\.message\.bytes/, 'raise max.message.bytes'],
  [/^append: (.*)"partition"/, 'append: $1--partition'],
  [/^get: "linearizable"(.*)"readFrom"/, '--linearizable$1--read-from'],
  [/, or pass tls: false to allow plaintext/g, ', or give ws:// addresses to --bootstrap'],
  [/to start at a time, pass a Date\./, 'a time begins with @, as in --from @2h.'],
  [/"ifEndOffset"/, '--if-end-offset'],
  [/^(?:createClient: )?bootstrap: /, '--bootstrap: '],
  [/^(?:admin\.)?(?:users|acls|quotas|tokens)\.\w+: /, ''],
]

/** Rewrites the names of the client's options in an error message to the matching flags. */
export function withFlagNames(message: string): string {
  return OPTION_TO_FLAG_REPLACEMENTS.reduce(
    (text, [pattern, option]) => text.replace(pattern, option),
    message,
  )
}
