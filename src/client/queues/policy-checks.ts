// A worker requests settings for its queue, such as a rate limit, but all workers of a queue share one policy. This file checks each
// heartbeat response. It warns if the queue uses another value than a worker requested, and fails if the coordinator is too old for an
// option.
import { VltavaError } from '../../model/errors.ts'
import { SHARE_POLICY_CONFLICTS_MAX } from '../../model/limits.ts'
import type { QueuePolicyConflict } from '../../model/queues/queue-policy.ts'
import type { QueueConsumerOptions, QueueContext } from './queue-context.ts'

/** Beyond this many conflicts the oldest is forgotten, and may be logged again. */
const REMEMBERED_MAX = 10 * SHARE_POLICY_CONFLICTS_MAX

export class PolicyChecks {
  readonly #context: QueueContext
  readonly #logged = new Set<string>()

  constructor(context: QueueContext) {
    this.#context = context
  }

  /**
   * Checks two fields of a heartbeat response, whose absence reveals an older coordinator. `conflicts` is undefined if the coordinator
   * predates the options in `ignoredByOlderNodes`. `supportsBurst` is absent if it ignores the `burst` of a rate limit.
   * @throws VltavaError UNSUPPORTED_VERSION if the coordinator ignores an option of the worker
   */
  check(conflicts: readonly QueuePolicyConflict[] | undefined, supportsBurst = false): void {
    const { options } = this.#context
    for (const conflict of conflicts ?? []) this.#warnOnce(conflict)
    const ignoredBurst =
      options.groupOptions?.rateLimit?.burst && !supportsBurst ? 'the option rateLimit.burst' : null
    const ignored = conflicts === undefined ? ignoredByOlderNodes(options) : ignoredBurst
    if (ignored === null) return
    const detail = `work: the coordinator of queue ${options.group} runs a release without ${ignored}. Upgrade all nodes first.`
    throw new VltavaError('UNSUPPORTED_VERSION', detail)
  }

  #warnOnce({ topic, option, requested, effective, clientId }: QueuePolicyConflict): void {
    const { log, options } = this.#context
    // Without the topic, because a worker requests the same for all of its topics and their retry topics.
    const key = JSON.stringify([option, requested, effective])
    if (this.#logged.has(key)) return
    this.#logged.add(key)
    for (const oldest of this.#logged) if (this.#logged.size > REMEMBERED_MAX) this.#logged.delete(oldest)
    const detail =
      `A worker of client "${clientId}" has requested ${requested} for ${option}, but the queue uses ${effective}. Give all workers the ` +
      'same options, start scripts with keepOptions, or keep workers from changing the policy with "vltava queue pin".'
    log.warn('queue-options-conflict', { group: options.group, topic, option, requested, effective, detail })
  }
}

/** An option that is turned off needs no support. */
function ignoredByOlderNodes({ groupOptions, topics }: QueueConsumerOptions): string | null {
  if (groupOptions?.ordersByKey) return 'the option orderByKey'
  if (groupOptions?.concurrencyLimit) return 'the option globalConcurrency'
  if (groupOptions?.rateLimit?.max) return 'the option rateLimit'
  if (groupOptions?.backoffJitterPercent) return 'the option retry.jitter'
  return topics.some(({ deadLetterTopic }) => deadLetterTopic !== undefined)
    ? 'a dead-letter topic for each topic of a worker'
    : null
}
