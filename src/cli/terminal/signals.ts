// Turns termination signals into a graceful shutdown, so that a routine signal never kills a node between two writes.
import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'

/** SIGQUIT comes from Ctrl-\, SIGUSR2 from process supervisors, SIGPWR from a power failure, SIGBREAK from Windows. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGUSR2', 'SIGPWR', 'SIGBREAK'] as const
/** npm forwards Ctrl-C to a child that already got it from the terminal, so repeats within this window count as one signal. */
const DUPLICATE_SIGNAL_WINDOW_MS = 500

/** Disables the immediate exit on a second signal. The listener is called for each signal that is ignored. */
export type RequireGracefulStop = (onIgnored: (signal: string) => void) => void

export interface SignalSource {
  readonly listen: (signal: string, listener: () => void) => void
  readonly exitNow: () => void
  readonly nowMs: () => number
  /** Whether the process is attached to a terminal, i.e. not running under nohup. */
  readonly hasTerminal: boolean
}

/** Aborts the controller on the first termination signal. A second signal exits immediately, unless that is disabled. */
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

export function createProcessSignalSource(exitCode: number): SignalSource {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd))
  process.on('exit', () => closeDeadTerminals(terminals))
  return {
    listen: (signal, listener) => void process.on(signal, listener),
    exitNow: () => process.exit(exitCode),
    nowMs: () => performance.now(),
    // nohup redirects all three streams on Linux, but leaves stdin on the terminal on BSD and macOS.
    hasTerminal: terminals.some((fd) => fd > 0 || process.platform === 'linux'),
  }
}

/** At exit, Node aborts when it restores a terminal that is gone (ResetStdio in node.cc), but skips closed descriptors. */
function closeDeadTerminals(terminals: readonly number[]): void {
  for (const fd of terminals) if (!isatty(fd)) closeSync(fd)
}
