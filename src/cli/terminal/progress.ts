// What a long command shows on stderr while it runs: a progress line, and the reason why its producer is stalled.

import { plural } from '../../base/display.ts'
import type { ProducerHealth } from '../../client/producer/producer.ts'
import { printToStderr, type Terminal } from './terminal.ts'

const REDRAW_INTERVAL_MS = 500
const BAR_WIDTH = 20

/** A fraction from 0 to 1 as a bar with a percentage: `[#####---------------]  25%`. */
export function progressBar(fraction: number): string {
  const done = Math.min(1, Math.max(0, fraction))
  const bar = '#'.repeat(Math.floor(done * BAR_WIDTH)).padEnd(BAR_WIDTH, '-')
  return `[${bar}] ${String(Math.floor(done * 100)).padStart(3)}%`
}

/** A status line on stderr, redrawn in place. Disabled if stderr is not a TTY, or the user is typing the command's input. */
export class ProgressLine {
  readonly #terminal: Terminal
  readonly #redrawTimer: NodeJS.Timeout | null = null
  #shownTextLength = 0

  constructor(terminal: Terminal, text: () => string, { readsInput = false } = {}) {
    this.#terminal = terminal
    if (!terminal.isErrorTty || (readsInput && terminal.isInputTty)) return
    this.#redrawTimer = setInterval(() => this.#show(text()), REDRAW_INTERVAL_MS)
    this.#redrawTimer.unref()
  }

  /** Prints a permanent line above the progress line. */
  printLine(line: string): void {
    this.clear()
    printToStderr(this.#terminal, line)
  }

  end(): void {
    if (this.#redrawTimer === null) return
    clearInterval(this.#redrawTimer)
    this.clear()
  }

  /** Erases the line until the next redraw, to make way for other output. */
  clear(): void {
    if (this.#redrawTimer === null) return
    this.#show('')
    this.#terminal.stderr.write('\r')
  }

  #show(text: string): void {
    this.#terminal.stderr.write(`\r${text.padEnd(this.#shownTextLength)}`)
    this.#shownTextLength = text.length
  }
}

const CHECK_INTERVAL_MS = 1_000
/** How long a producer may be stalled before the CLI says why. Consumers report an unreadable partition after the same delay. */
const REPORT_AFTER_BLOCKED_MS = 10_000

/** While a producer is stalled, prints the reason every REPORT_AFTER_BLOCKED_MS. */
export class BlockedProducerReporter {
  readonly #timer: NodeJS.Timeout
  #nextReportAfterMs = REPORT_AFTER_BLOCKED_MS

  constructor(producer: { health(): ProducerHealth }, printLine: (line: string) => void) {
    this.#timer = setInterval(() => this.#check(producer.health(), printLine), CHECK_INTERVAL_MS)
    this.#timer.unref()
  }

  end(): void {
    clearInterval(this.#timer)
  }

  #check(
    { waitingForMs, bufferedRecords, lastError }: ProducerHealth,
    printLine: (line: string) => void,
  ): void {
    if (waitingForMs < REPORT_AFTER_BLOCKED_MS) this.#nextReportAfterMs = REPORT_AFTER_BLOCKED_MS
    if (waitingForMs < this.#nextReportAfterMs) return
    this.#nextReportAfterMs += REPORT_AFTER_BLOCKED_MS
    const why = lastError === null ? 'no broker has answered yet' : `${lastError.code}: ${lastError.message}`
    const waiting = `${plural(bufferedRecords, 'record')} ${bufferedRecords === 1 ? 'waits' : 'wait'}`
    printLine(`${waiting}, the first for ${Math.round(waitingForMs / 1_000)} s: ${why}`)
  }
}
