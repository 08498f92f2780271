import { printToStderr, type Terminal } from './terminal.ts'

const INTERVAL_MS = 500

/** A status line on stderr, redrawn in place. Disabled if stderr is not a TTY, or the user is typing the command's input. */
export class ProgressLine {
  readonly #terminal: Terminal
  readonly #timer: NodeJS.Timeout | null = null
  #width = 0

  constructor(terminal: Terminal, text: () => string, { readsInput = false } = {}) {
    this.#terminal = terminal
    if (!terminal.isErrorTty || (readsInput && terminal.isInputTty)) return
    this.#timer = setInterval(() => this.#show(text()), INTERVAL_MS)
    this.#timer.unref()
  }

  /** Prints a permanent line above the progress line. */
  printLine(line: string): void {
    if (this.#timer !== null) this.#clear()
    printToStderr(this.#terminal, line)
  }

  end(): void {
    if (this.#timer === null) return
    clearInterval(this.#timer)
    this.#clear()
  }

  #clear(): void {
    this.#show('')
    this.#terminal.stderr.write('\r')
  }

  #show(text: string): void {
    this.#terminal.stderr.write(`\r${text.padEnd(this.#width)}`)
    this.#width = text.length
  }
}
