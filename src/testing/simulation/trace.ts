import type { Digest } from '../../platform/node/node-crypto.ts'

/** An intermediate digest is kept every this many lines, to locate where two runs diverge (SIM-4). */
const LINES_PER_DIGEST = 1_000
const LINES_SHOWN = 200

export interface TraceOptions {
  readonly digest: Digest
  readonly nowMs: () => number
  readonly onLine?: ((line: string) => void) | undefined
}

/**
 * The trace of a run: every message, file operation, log line, fault and client operation. Two runs of one seed must have the
 * same digest (SIM-3).
 */
export class Trace {
  readonly #options: TraceOptions
  readonly #recent: string[] = []
  readonly #intermediateDigests: string[] = []
  /** Lines not hashed yet. Hashing one long string is faster than many short ones. */
  #unhashed = ''
  #lines = 0

  constructor(options: TraceOptions) {
    this.#options = options
  }

  get lines(): number {
    return this.#lines
  }

  /** The running digest after every 1,000 trace lines. */
  get prefixes(): readonly string[] {
    return this.#intermediateDigests
  }

  get recent(): readonly string[] {
    const start = this.#lines % LINES_SHOWN
    if (this.#lines <= LINES_SHOWN) return this.#recent
    return [...this.#recent.slice(start), ...this.#recent.slice(0, start)]
  }

  /** @returns the line with its timestamp */
  add(text: string): string {
    const line = `${this.#options.nowMs().toFixed(3)} ${text}`
    this.#recent[this.#lines % LINES_SHOWN] = line
    this.#unhashed += `${line}\n`
    this.#lines++
    if (this.#lines % LINES_PER_DIGEST === 0) this.#intermediateDigests.push(this.digest())
    this.#options.onLine?.(line)
    return line
  }

  digest(): string {
    this.#options.digest.update(this.#unhashed)
    this.#unhashed = ''
    return this.#options.digest.current()
  }
}
