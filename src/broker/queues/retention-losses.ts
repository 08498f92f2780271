// Remembers for a while which queues have lost records to retention. The loss leaves no trace in their state.
import type { Clock } from '../../base/clock.ts'
import { operand, shellQuote } from '../../base/display.ts'
import type { NodeFinding } from '../../model/problems.ts'

/** Outlasts the delay of the alert rule, and several retention checks. */
const REMEMBERED_MS = 15 * 60_000
const LOSSES_MAX = 1_000

export function losingQueueFinding(groupId: string, topic: string): NodeFinding {
  return {
    code: 'queue-losing-records',
    message: `Records of topic ${topic} were deleted before queue ${JSON.stringify(groupId)} had finished them`,
    advice:
      'Set retention.wait.for.queues=true on the topic, so that retention keeps unfinished jobs. Produce the lost jobs again. If the queue no longer needs the topic, delete its progress there.',
    command: `topic describe ${operand(shellQuote(topic))}`,
    groups: [groupId],
    topics: [topic],
    subject: { queue: groupId },
  }
}

export class RetentionLosses {
  readonly #clock: Clock
  /** The oldest first. */
  readonly #losses = new Map<string, { readonly finding: NodeFinding; readonly atMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  record(groupId: string, topic: string): void {
    const key = `${topic}/${groupId}`
    this.#losses.delete(key)
    this.#losses.set(key, { finding: losingQueueFinding(groupId, topic), atMs: this.#clock.monotonicMs() })
    if (this.#losses.size > LOSSES_MAX) this.#losses.delete(this.#losses.keys().next().value!)
  }

  *problems(): Iterable<NodeFinding> {
    const sinceMs = this.#clock.monotonicMs() - REMEMBERED_MS
    for (const { finding, atMs } of this.#losses.values()) if (atMs > sinceMs) yield finding
  }
}
