import type { Log } from '../../base/log.ts'

/** Bounds the memory and the log of a client that uses ever new topics. */
const WARNINGS_MAX = 10_000

/** Logs each kind of warning once per topic and client. An application may define the same typed topic anew for every request. */
export class TopicWarnings {
  readonly #log: Log
  readonly #suppressed = new Set<string>()

  constructor(log: Log) {
    this.#log = log
  }

  isDue(event: string, topic: string): boolean {
    return this.#suppressed.size < WARNINGS_MAX && !this.#suppressed.has(`${event}/${topic}`)
  }

  suppress(event: string, topic: string): void {
    if (this.isDue(event, topic)) this.#suppressed.add(`${event}/${topic}`)
  }

  warn(event: string, topic: string, detail: string): void {
    if (!this.isDue(event, topic)) return
    this.suppress(event, topic)
    this.#log.warn(event, { topic, detail })
  }
}
