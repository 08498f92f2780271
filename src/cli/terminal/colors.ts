// Colors the states that commands print on a terminal. The caller says which text is a state, so a user's text that looks like one stays plain.
import { styleText } from 'node:util'
import { printableLine } from '../../base/printable.ts'
import { isOutputTty, type Terminal } from './terminal.ts'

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

/** Gives printable text the color of a state. Without `state`, the text itself is the state. */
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
