import type { Log, LogFields } from '../../base/log.ts'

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
