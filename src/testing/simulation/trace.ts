// The trace of a simulation, and the logger through which a simulated node writes into it.

import type { Log, LogFields } from '../../base/log.ts'
import type { Digest } from '../../io/platform/node/node-crypto.ts'

/** An intermediate digest is kept every this many lines, to locate where two runs diverge (SIM-4). */
const LINES_PER_DIGEST = 1_000
const RECENT_LINES_KEPT = 200

/**
 * The trace of a simulation has a line for each message, file operation, log line, fault and client operation. Only the last lines are
 * kept, but all are hashed. Two runs of one seed must give the same digest, which shows that the run is deterministic (SIM-3).
 */
export class Trace {
  readonly #digest: Digest
  readonly #nowMs: () => number
  readonly #onLine: ((line: string) => void) | undefined
  readonly #recentLines: string[] = []
  readonly #intermediateDigests: string[] = []
  /** Lines not hashed yet. Hashing one long string is faster than many short ones. */
  #unhashedText = ''
  #lineCount = 0

  constructor(digest: Digest, nowMs: () => number, onLine?: (line: string) => void) {
    this.#digest = digest
    this.#nowMs = nowMs
    this.#onLine = onLine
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
    const line = `${this.#nowMs().toFixed(3)} ${text}`
    this.#recentLines[this.#lineCount % RECENT_LINES_KEPT] = line
    this.#unhashedText += `${line}\n`
    this.#lineCount++
    if (this.#lineCount % LINES_PER_DIGEST === 0) this.#intermediateDigests.push(this.digest())
    this.#onLine?.(line)
    return line
  }

  digest(): string {
    this.#digest.update(this.#unhashedText)
    this.#unhashedText = ''
    return this.#digest.current()
  }
}

export interface TraceLogOptions {
  readonly name: string
  readonly onLine: (line: string) => void
  readonly onEvent: (event: string) => void
  readonly onError: (text: string) => void
}

/** Writes each log event to the simulation trace, in a deterministic format. */
export class TraceLog implements Log {
  readonly #options: TraceLogOptions
  readonly #fields: LogFields

  constructor(options: TraceLogOptions, fields: LogFields = {}) {
    this.#options = options
    this.#fields = fields
  }

  /** Debug events are dropped because of their volume. */
  debug(): void {}

  info(event: string, fields: LogFields = {}): void {
    this.#write('info', event, fields)
  }

  warn(event: string, fields: LogFields = {}): void {
    this.#write('warn', event, fields)
  }

  error(event: string, fields: LogFields = {}): void {
    this.#options.onError(this.#write('error', event, fields))
  }

  child(fields: LogFields): Log {
    return new TraceLog(this.#options, { ...this.#fields, ...fields })
  }

  #write(level: string, event: string, fields: LogFields): string {
    const text = `${event} ${showFields({ ...this.#fields, ...fields })}`
    this.#options.onEvent(event)
    this.#options.onLine(`${this.#options.name} ${level} ${text}`)
    return text
  }
}

/** Formats log fields without stack traces, whose line numbers would make the trace depend on the source layout. */
export function showFields(fields: LogFields): string {
  return Object.entries(fields)
    .map(
      ([name, value]) =>
        `${name}=${value instanceof Error ? String(value) : (JSON.stringify(value) ?? 'undefined')}`,
    )
    .join(' ')
}
