// A tool whose request to create a topic is refused often writes to the topic anyway, as MirrorMaker does. Auto-creation would
// then give it the default configs, and retention would delete the records of what was meant to be a compacted topic.
import type { Clock } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'
import { REFUSED_TOPIC_MEMORY_MS, REFUSED_TOPICS_MAX } from '../model/limits.ts'

const REASON_MAX_CHARACTERS = 200

/** The topics that must not be auto-created, because a request to create them with configs failed. */
export class RefusedTopics {
  readonly #clock: Clock
  /** By topic name, with the refusal that was least recently added or renewed first. */
  readonly #refusals = new Map<string, { readonly reason: string; readonly untilMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(topic: string, reason: string): void {
    this.#refusals.delete(topic)
    this.#refusals.set(topic, {
      reason: reason.slice(0, REASON_MAX_CHARACTERS),
      untilMs: this.#clock.monotonicMs() + REFUSED_TOPIC_MEMORY_MS,
    })
    if (this.#refusals.size > REFUSED_TOPICS_MAX) this.#refusals.delete(this.#refusals.keys().next().value!)
  }

  delete(topic: string): void {
    this.#refusals.delete(topic)
  }

  /**
   * Each attempt renews the refusal, so that a producer that retries for ever does not outlast it.
   * @throws VltavaError INVALID_CONFIG if the topic must not be auto-created
   */
  checkAutoCreation(topic: string): void {
    const refusal = this.#refusals.get(topic)
    if (refusal === undefined || refusal.untilMs <= this.#clock.monotonicMs()) return
    this.add(topic, refusal.reason)
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${topic} is not auto-created, because it would lack the configs of a request that failed. Create it explicitly. ` +
        `That request failed with: ${refusal.reason}`,
    )
  }
}
