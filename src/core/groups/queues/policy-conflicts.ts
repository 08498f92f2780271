// Finds the workers whose options are not the ones that their queue uses. Each worker requests options when it joins, such as its retries,
// but a queue has one *policy* for each topic: the options that are in effect. An operator can *pin* the policy, so that the queue's
// configs override its workers. A *conflict* is one option for which some workers have requested another value than the policy has.
import type { TopicName } from '../../../model/ids.ts'
import { SHARE_POLICY_CONFLICTS_MAX } from '../../../model/limits.ts'
import {
  NO_QUEUE_OPTIONS,
  overrideLimits,
  type QueueConfig,
  resolveQueuePolicy,
} from '../../../model/queues/queue-config.ts'
import type {
  QueueOptions,
  QueuePolicy,
  QueuePolicyConflict,
  ResettableOption,
} from '../../../model/queues/queue-policy.ts'
import { burstSuffix } from '../../../model/queues/rate-limit.ts'
import type { ShareTopic } from './share-records.ts'

export interface RequestedOptions {
  readonly clientId: string
  readonly topic: TopicName
  readonly options: QueueOptions
  readonly leftOut: readonly ResettableOption[]
}

/** Formats each option of a policy as text, for the comparison and for the report. The keys are the names of the options in `work()`. */
const OPTION_TEXTS: Readonly<Record<string, (policy: QueuePolicy) => string>> = {
  'retry.attempts': ({ deliveryCountLimit }) => `${deliveryCountLimit}`,
  'retry.backoff': ({ backoffMs }) => `${backoffMs}ms`,
  'retry.maxBackoff': ({ backoffMaxMs }) => `${backoffMaxMs}ms`,
  'retry.jitter': ({ backoffJitterPercent = 0 }) => `${backoffJitterPercent / 100}`,
  deadLetter: ({ deadLetterTopic }) => deadLetterTopic ?? 'false',
  lockDuration: ({ lockDurationMs }) => `${lockDurationMs}ms`,
  isolation: ({ isolation }) => isolation,
  orderByKey: ({ ordersByKey = false }) => `${ordersByKey}`,
  globalConcurrency: ({ concurrencyLimit }) => `${concurrencyLimit ?? false}`,
  rateLimit: ({ rateLimit }) =>
    rateLimit === undefined ? 'false' : `${rateLimit.max}/${rateLimit.perMs}ms${burstSuffix(rateLimit)}`,
}

/**
 * Compares the current policy with the one that each worker's options would give without a pin. A worker that leaves out an option agrees
 * with its current value. Workers with the same topic, option and value count as one conflict.
 */
export function findPolicyConflicts(
  requests: Iterable<RequestedOptions>,
  topics: ReadonlyMap<TopicName, ShareTopic>,
  config: QueueConfig,
): QueuePolicyConflict[] {
  const conflicts = new Map<string, QueuePolicyConflict>()
  const unpinned = { ...config, pinned: undefined }
  for (const { clientId, topic, options, leftOut } of requests) {
    const stored = topics.get(topic)
    if (stored === undefined) continue
    const current = resolveQueuePolicy(topic, stored, config)
    const leftOutOf = (values: QueueOptions | QueuePolicy) =>
      Object.fromEntries(leftOut.map((name) => [name, values[name]]))
    const stated = { ...options, ...leftOutOf(NO_QUEUE_OPTIONS) }
    const wanted = {
      ...resolveQueuePolicy(topic, { options: stated, protocol: 'native' }, unpinned),
      ...leftOutOf(current),
      ordersByKey: options.ordersByKey ?? current.ordersByKey,
      ...overrideLimits(current, options),
    }
    for (const [option, toText] of Object.entries(OPTION_TEXTS)) {
      const [requested, effective] = [toText(wanted), toText(current)]
      if (requested === effective) continue
      const key = `${topic} ${option} ${requested}`
      const workerCount = (conflicts.get(key)?.workerCount ?? 0) + 1
      if (workerCount > 1 || conflicts.size < SHARE_POLICY_CONFLICTS_MAX)
        conflicts.set(key, { topic, option, requested, effective, workerCount, clientId })
    }
  }
  return [...conflicts.values()]
}
