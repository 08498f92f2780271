import type { Digest } from '../../io/platform/node/node-crypto.ts'

/** An intermediate digest is kept every this many lines, to locate where two runs diverge (SIM-4). */
const LINES_PER_DIGEST = 1_000
const RECENT_LINES_KEPT = 200

export interface TraceOptions {
  readonly digest: Digest
  readonly nowMs: () => number
  readonly onLine?: ((line: string) => void) | undefined
}

/**
 * The trace of a simulation has a line for each message, file operation, log line, fault and client operation. Only the last lines are
 * kept, but all are hashed. Two runs of one seed must give the same digest, which shows that the run is deterministic (SIM-3).
 */
export class Trace {
  readonly #options: TraceOptions
  readonly #recentLines: string[] = []
  readonly #intermediateDigests: string[] = []
  /** Lines not hashed yet. Hashing one long string is faster than many short ones. */
  #unhashedText = ''
  #lineCount = 0

  constructor(options: TraceOptions) {
    this.#options = options
  }

  get lineCount(): number {
    return this.#lineCount
  }

  get intermediateDigests(): readonly string[] {
    return this.#intermediateDigests
  }

  get recentLines(): readonly string[] {
    const start = this.#lineCount % RECENT_LINES_KEPT
    if (this.#lineCount <= RECENT_LINES_KEPT) return this.#recentLines
    return [...this.#recentLines.slice(start), ...this.#recentLines.slice(0, start)]
  }

  /** @returns the line with its timestamp */
  add(text: string): string {
    const line = `${this.#options.nowMs().toFixed(3)} ${text}`
    this.#recentLines[this.#lineCount % RECENT_LINES_KEPT] = line
    this.#unhashedText += `${line}\n`
    this.#lineCount++
    if (this.#lineCount % LINES_PER_DIGEST === 0) this.#intermediateDigests.push(this.digest())
    this.#options.onLine?.(line)
    return line
  }

  digest(): string {
    this.#options.digest.update(this.#unhashedText)
    this.#unhashedText = ''
    return this.#options.digest.current()
  }
}
