// A worker requests settings for its queue, such as a rate limit, but all workers of a queue share one policy. This file warns if a
// heartbeat response shows that the queue uses another value than a worker requested.
import { SHARE_POLICY_CONFLICTS_MAX } from '../../model/limits.ts'
import type { QueuePolicyConflict } from '../../model/queues/queue-policy.ts'
import type { QueueContext } from './queue-context.ts'

/** Beyond this many conflicts the oldest is forgotten, and may be logged again. */
const REMEMBERED_MAX = 10 * SHARE_POLICY_CONFLICTS_MAX

export class PolicyConflicts {
  readonly #context: QueueContext
  readonly #logged = new Set<string>()

  constructor(context: QueueContext) {
    this.#context = context
  }

  warnOnce({ topic, option, requested, effective, clientId }: QueuePolicyConflict): void {
    const { log, options } = this.#context
    // Without the topic, because a worker requests the same for all of its topics and their retry topics.
    const key = JSON.stringify([option, requested, effective])
    if (this.#logged.has(key)) return
    this.#logged.add(key)
    for (const oldest of this.#logged) if (this.#logged.size > REMEMBERED_MAX) this.#logged.delete(oldest)
    const detail =
      `A worker of client "${clientId}" has requested ${requested} for ${option}, but the queue uses ${effective}. Give all workers the ` +
      'same options, or keep workers from changing the policy with "vltava queue pin".'
    log.warn('queue-options-conflict', { group: options.group, topic, option, requested, effective, detail })
  }
}
