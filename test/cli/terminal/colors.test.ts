import { PassThrough } from 'node:stream'
import { stripVTControlCharacters } from 'node:util'
import { describe, expect, it } from 'vitest'
import { painter, printStateToStderr, table } from '../../../src/cli/terminal/output.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import { capture } from '../capture.ts'

const terminalOf = (env: Terminal['env'], isTTY = true, isErrorTty = true): Terminal =>
  ({ env, stdout: Object.assign(new PassThrough(), { isTTY }), isErrorTty }) as unknown as Terminal
const XTERM = { TERM: 'xterm' }

describe('colors', () => {
  it.each([
    [XTERM, true, true, [true, true]],
    [XTERM, true, false, [true, false]],
    [{ ...XTERM, FORCE_COLOR: '1' }, false, true, [false, true]],
    [{ ...XTERM, NO_COLOR: '' }, true, true, [true, true]],
    [{ ...XTERM, NO_COLOR: '0' }, true, true, [false, false]],
    [{ TERM: 'dumb' }, true, true, [false, false]],
  ])('%j, stdout on a terminal: %s, stderr: %s -> %j', (env, isTty, isErrorTty, expected) => {
    const terminal = terminalOf(env, isTty, isErrorTty)
    const painted = (['stdout', 'stderr'] as const).map((stream) => painter(terminal, stream)('up'))
    expect(painted).toEqual(expected.map((hasColor) => (hasColor ? '\x1b[32mup\x1b[39m' : 'up')))
  })

  it('a table -> only the states have color, and the columns stay aligned', () => {
    const rows = [
      ['healthy', 'stalled: \x1b[31m down', 'failed'],
      ['down', 'stable', 'x'],
    ]
    const text = table('TOPIC VERDICT KEY', rows, painter(terminalOf(XTERM)))
    expect(text.split('\n')[1]).toBe('healthy  \x1b[31mstalled\x1b[39m: \\u001b[31m down  failed')
    expect(text.split('\n')[2]).not.toContain('\x1b')
    expect(stripVTControlCharacters(text)).toBe(table('TOPIC VERDICT KEY', rows))
  })

  it('a line on stderr -> the text around the state is escaped', async () => {
    const print = async (terminal: Terminal): Promise<number> => {
      printStateToStderr(terminal, 'a\n is ', 'damaged', '.\x1b')
      return 0
    }
    const { text } = await capture(print, { env: XTERM, isErrorTty: true })
    expect(text).toBe('a\\u000a is \x1b[31mdamaged\x1b[39m.\\u001b\n')
  })
})
