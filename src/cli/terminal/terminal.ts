// The streams, environment and signals of a command. Data goes to stdout, everything else to stderr. This room has the code that
// all commands share.
import type { Readable, Writable } from 'node:stream'
import { printable, printableLine } from '../../base/printable.ts'
import { listenForSignals, processSignals, type StopInOrder } from './signals.ts'

export interface Terminal {
  readonly stdin: Readable
  readonly stdout: Writable
  readonly stderr: Writable
  readonly isErrorTty: boolean
  /** Whether a person types on stdin. */
  readonly isInputTty: boolean
  readonly env: Readonly<Record<string, string | undefined>>
  /** Aborts when a signal asks the command to stop. A second signal ends the process at once, except after `stopInOrder`. */
  readonly interrupted: AbortSignal
  /** For commands that run nodes: after this call no signal ends the process at once. */
  readonly stopInOrder: StopInOrder
  /** Becomes true when the reader of stdout has gone, as in `vltava consume t | head`. */
  isOutputClosed(): boolean
}

/** Runs the work of a command and keeps its exit code. */
export type RunAction = (action: () => Promise<number>) => Promise<void>

/** Exit codes of all commands. */
export const EXIT = { done: 0, failed: 1, usage: 2, interrupted: 130 } as const

/** A command was used wrongly: exit code 2. The message says what was wrong, what is allowed, and how to correct it. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** Writes, and waits for a slow reader. Resolves also when the reader has gone. */
export function write(stream: Writable, data: string | Uint8Array): Promise<void> {
  if (stream.destroyed || stream.write(data)) return Promise.resolve()
  return new Promise((resolve) => {
    const done = (): void => {
      stream.off('drain', done)
      stream.off('close', done)
      stream.off('error', done)
      resolve()
    }
    stream.on('drain', done)
    stream.on('close', done)
    stream.on('error', done)
  })
}

/** An empty variable counts as unset, and a line end behind a value is no part of it, as in the settings of nodes. */
export function variable({ env }: Terminal, name: string): string | undefined {
  return env[name]?.trim() === '' ? undefined : env[name]?.replace(/[\r\n]+$/, '')
}

/** Whole milliseconds since 1970, as the client takes them. */
export function wallMs(): number {
  return Math.floor(performance.timeOrigin + performance.now())
}

/** Prints one line for people to stderr. It may contain text from outside, such as the details of an error. */
export function say(terminal: Terminal, line: string): void {
  terminal.stderr.write(`${printableLine(line)}\n`)
}

/** Like `say`, for text whose line breaks are the command's own. */
export function sayLines(terminal: Terminal, lines: string): void {
  terminal.stderr.write(`${printable(lines)}\n`)
}

export function isOutputTty({ stdout }: Terminal): boolean {
  return 'isTTY' in stdout && stdout.isTTY === true
}

/**
 * Lines of JSON as stdout gets them. JSON.stringify leaves C1 and bidi controls as they are, so a terminal gets their escapes,
 * which mean the same in JSON. A pipe or file gets the text unchanged.
 */
export function jsonForOutput(terminal: Terminal, lines: string): string {
  return isOutputTty(terminal) ? printable(lines) : lines
}

export function printJson(terminal: Terminal, value: unknown): void {
  terminal.stdout.write(jsonForOutput(terminal, `${JSON.stringify(value)}\n`))
}

/**
 * Whether a write to stdout failed only because the reader has gone. `head` closes the pipe once it has enough, and a closed
 * terminal answers EIO. For a file, EIO means a broken disk.
 */
export function hasReaderGone(code: string | undefined, isTty: boolean): boolean {
  return code === 'EPIPE' || (code === 'EIO' && isTty)
}

/** Makes the terminal of the real process. */
export function processTerminal(): Terminal {
  const controller = new AbortController()
  let outputClosed = false
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (hasReaderGone(error.code, process.stdout.isTTY === true)) outputClosed = true
    else {
      process.stderr.write(`vltava: stdout cannot be written: ${error.message}\n`)
      process.on('exit', () => {
        process.exitCode = EXIT.failed
      })
    }
    // The command stops in order instead of throwing, because it may have nodes to stop.
    controller.abort()
  })
  process.stderr.on('error', () => {})
  return {
    stdin: process.stdin,
    stdout: process.stdout,
    stderr: process.stderr,
    isErrorTty: process.stderr.isTTY === true,
    isInputTty: process.stdin.isTTY === true,
    env: process.env,
    interrupted: controller.signal,
    stopInOrder: listenForSignals(controller, processSignals(EXIT.interrupted)),
    isOutputClosed: () => outputClosed,
  }
}
