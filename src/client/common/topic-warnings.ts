import type { Log } from '../../base/log.ts'

/** Beyond this, the client forgets which topics it has warned of. */
const WARNINGS_MAX = 10_000

/** Warns once for each topic of a client, which may define the same topic for every request. */
export class TopicWarnings {
  readonly #log: Log
  readonly #logged = new Set<string>()

  constructor(log: Log) {
    this.#log = log
  }

  has(event: string, topic: string): boolean {
    return this.#logged.has(`${event}/${topic}`)
  }

  warn(event: string, topic: string, detail: string): void {
    if (this.has(event, topic)) return
    if (this.#logged.size >= WARNINGS_MAX) this.#logged.clear()
    this.#logged.add(`${event}/${topic}`)
    this.#log.warn(event, { topic, detail })
  }
}
