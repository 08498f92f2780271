// A command's standard streams, environment and signals. Data goes to stdout; all other output goes to stderr.
import { closeSync, fstatSync, writeFileSync } from 'node:fs'
import { type Readable, Writable } from 'node:stream'
import { isatty } from 'node:tty'
import { printable, printableLine } from '../../base/display.ts'

export interface Terminal {
  readonly stdin: Readable
  readonly stdout: Writable
  readonly stderr: Writable
  readonly isErrorTty: boolean
  readonly isInputTty: boolean
  readonly env: Readonly<Record<string, string | undefined>>
  /**
   * Aborted by a termination signal, and when stdout fails or its reader goes away. A signal after that exits immediately, unless
   * `requireGracefulStop` was called.
   */
  readonly interrupted: AbortSignal
  /** For commands that must finish their cleanup, such as those that run nodes: disables the immediate exit on a second signal. */
  readonly requireGracefulStop: RequireGracefulStop
  /** Whether the reader has closed stdout, as in `vltava consume t | head`. */
  isOutputClosed(): boolean
}

export const EXIT = {
  done: 0,
  failed: 1,
  usage: 2,
  degraded: 3,
  /** A condition failed, or a key is absent. */
  unmet: 3,
  unavailable: 4,
  interrupted: 130,
} as const

/** A usage error (exit code 2). The message should say what is wrong, what is allowed, and how to fix it. */
export class UsageError extends Error {
  override readonly name = 'UsageError'
}

/** Writes with backpressure. Also resolves if the stream closes or fails. */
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

/** Reads an environment variable. As in node settings, blank means unset and trailing newlines are stripped. */
export function envVar({ env }: Pick<Terminal, 'env'>, name: string): string | undefined {
  return env[name]?.trim() === '' ? undefined : env[name]?.replace(/[\r\n]+$/, '')
}

export function wallMs(): number {
  return Math.floor(performance.timeOrigin + performance.now())
}

/** Prints one line to stderr, escaping control characters, so it is safe for untrusted text. */
export function printToStderr(terminal: Terminal, line: string): void {
  terminal.stderr.write(`${printableLine(line)}\n`)
}

/** Prints text to stderr, escaping control characters except line breaks. */
export function printLinesToStderr(terminal: Terminal, lines: string): void {
  terminal.stderr.write(`${printable(lines)}\n`)
}

export function isOutputTty({ stdout }: Terminal): boolean {
  return 'isTTY' in stdout && stdout.isTTY === true
}

/** On a TTY, escapes the C1 and bidi control characters that JSON.stringify leaves raw; the JSON stays equivalent. */
export function jsonForOutput(terminal: Terminal, lines: string): string {
  return isOutputTty(terminal) ? printable(lines) : lines
}

export function printJson(terminal: Terminal, value: unknown): void {
  terminal.stdout.write(jsonForOutput(terminal, `${JSON.stringify(value)}\n`))
}

/**
 * Whether stdout's reader went away: EPIPE from a closed pipe, for which Node 20 on Windows may report EOF, or EIO from a closed
 * terminal. EIO on a file is a disk error.
 */
export function isBrokenPipe(code: string | undefined, isTty: boolean): boolean {
  return code === 'EPIPE' || code === 'EOF' || (code === 'EIO' && isTty)
}

/** Node writes to a file once, and ignores it if only a part fits, as on a full disk. `writeFileSync` goes on until it gets the error. */
function processStdout(): Writable {
  if (!fstatSync(1).isFile()) return process.stdout
  return new Writable({
    write(chunk: Buffer, _encoding, done): void {
      let failure: Error | null = null
      try {
        writeFileSync(1, chunk)
      } catch (error) {
        failure = error as Error
      }
      done(failure)
    },
  })
}

export function processTerminal(): Terminal {
  const controller = new AbortController()
  let outputClosed = false
  const stdout = processStdout()
  stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isBrokenPipe(error.code, process.stdout.isTTY === true)) outputClosed = true
    else {
      process.stderr.write(`vltava: stdout cannot be written: ${error.message}\n`)
      process.on('exit', () => {
        process.exitCode = EXIT.failed
      })
    }
    // Shut down gracefully instead of throwing, because the command may have nodes to stop.
    controller.abort()
  })
  process.stderr.on('error', () => {})
  return {
    stdin: process.stdin,
    stdout,
    stderr: process.stderr,
    isErrorTty: process.stderr.isTTY === true,
    isInputTty: process.stdin.isTTY === true,
    env: process.env,
    interrupted: controller.signal,
    requireGracefulStop: listenForSignals(controller, processSignalSource()),
    isOutputClosed: () => outputClosed,
  }
}

/** SIGQUIT comes from Ctrl-\, SIGUSR2 from process supervisors, SIGPWR from a power failure, SIGBREAK from Windows. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGUSR2', 'SIGPWR', 'SIGBREAK'] as const
/** npm forwards Ctrl-C to a child that already got it from the terminal, so repeats within this window count as one signal. */
const DUPLICATE_SIGNAL_WINDOW_MS = 500

/** Disables the immediate exit on a second signal. The listener is called for each signal that is ignored. */
type RequireGracefulStop = (onIgnored: (signal: string) => void) => void

interface SignalSource {
  readonly listen: (signal: string, listener: () => void) => void
  readonly exitNow: () => void
  readonly nowMs: () => number
  /** Whether the process is attached to a terminal, i.e. not running under nohup. */
  readonly hasTerminal: boolean
}

/**
 * Aborts the controller on the first termination signal, so that a routine signal never kills a node between two writes. A second signal
 * exits immediately, unless that is disabled.
 */
export function listenForSignals(controller: AbortController, source: SignalSource): RequireGracefulStop {
  const { listen, exitNow, nowMs, hasTerminal } = source
  let first = { signal: '', atMs: 0 }
  let onIgnored: ((signal: string) => void) | null = null
  const stop = (signal: string): void => {
    if (!controller.signal.aborted) {
      first = { signal, atMs: nowMs() }
      controller.abort()
    } else if (onIgnored !== null) onIgnored(signal)
    else if (signal !== first.signal || nowMs() - first.atMs > DUPLICATE_SIGNAL_WINDOW_MS) exitNow()
  }
  for (const signal of STOP_SIGNALS) listen(signal, () => stop(signal))
  listen('SIGHUP', () => {
    // Node resets nohup's SIG_IGN at startup, so detect nohup by the missing terminal. A closing terminal sends SIGHUP twice
    // (shell and kernel), so it never counts as a second signal.
    if (hasTerminal && !controller.signal.aborted) stop('SIGHUP')
    else onIgnored?.('SIGHUP')
  })
  return (listener) => {
    onIgnored = listener
  }
}

function processSignalSource(): SignalSource {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd))
  process.on('exit', () => closeDeadTerminals(terminals))
  return {
    listen: (signal, listener) => void process.on(signal, listener),
    exitNow: () => process.exit(EXIT.interrupted),
    nowMs: () => performance.now(),
    // nohup redirects all three streams on Linux, but leaves stdin on the terminal on BSD and macOS.
    hasTerminal: terminals.some((fd) => fd > 0 || process.platform === 'linux'),
  }
}

/** At exit, Node aborts when it restores a terminal that is gone (ResetStdio in node.cc), but skips closed descriptors. */
function closeDeadTerminals(terminals: readonly number[]): void {
  for (const fd of terminals) if (!isatty(fd)) closeSync(fd)
}
