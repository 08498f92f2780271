// Warns of topics whose configs would surprise the application, such as state that expires.
import type { Log } from '../../base/log.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import type { TopicView } from './cluster-view.ts'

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

export const STATE_CAN_EXPIRE = 'state-can-expire'

/**
 * Warns an application that reads a topic as state (by key, or as a table) if the topic's retention deletes records. A key that has not
 * been written for a while then reads as absent, and no response can show that it once existed.
 * @param isTable a table reads state even from a topic without a key index
 */
export function warnIfStateExpires(
  warnings: TopicWarnings,
  { name, configs, expiresRecords }: TopicView,
  isTable = false,
): void {
  if (!expiresRecords || !(isTable || hasKeyIndex(configs))) return
  const detail = `Retention deletes old records of topic ${name}, so a quiet key becomes absent. To keep them, run: vltava config alter --topic ${name} --set retention.ms=-1 --set retention.bytes=-1`
  warnings.warn(STATE_CAN_EXPIRE, name, detail)
}
