import type { Log, LogFields } from '../../base/log.ts'

interface LoggedEvent {
  readonly level: 'debug' | 'info' | 'warn' | 'error'
  readonly event: string
  /** The event's fields merged with those of its logger. The event's own values win. */
  readonly fields: LogFields
}

/**
 * A logger for tests that collects all events in `events`, including those of child loggers.
 * @example
 * ```ts
 * import { RecordingLog, startCluster } from 'vltava/testing'
 *
 * const log = new RecordingLog()
 * await using cluster = await startCluster({ brokers: 1, log })
 * console.log(log.events.filter(({ level }) => level === 'warn'))
 * ```
 */
export class RecordingLog implements Log {
  /** Oldest first. */
  readonly events: LoggedEvent[]
  readonly #fields: LogFields

  /** Call it without arguments; `child` uses them to share the event list. */
  constructor(events: LoggedEvent[] = [], fields: LogFields = {}) {
    this.events = events
    this.#fields = fields
  }

  debug(event: string, fields?: LogFields): void {
    this.#record('debug', event, fields)
  }

  info(event: string, fields?: LogFields): void {
    this.#record('info', event, fields)
  }

  warn(event: string, fields?: LogFields): void {
    this.#record('warn', event, fields)
  }

  error(event: string, fields?: LogFields): void {
    this.#record('error', event, fields)
  }

  child(fields: LogFields): RecordingLog {
    return new RecordingLog(this.events, { ...this.#fields, ...fields })
  }

  /** The events with this name, oldest first. */
  named(event: string): readonly LoggedEvent[] {
    return this.events.filter((logged) => logged.event === event)
  }

  #record(level: LoggedEvent['level'], event: string, fields: LogFields = {}): void {
    this.events.push({ level, event, fields: { ...this.#fields, ...fields } })
  }
}
