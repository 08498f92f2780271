// The topics of a share group: their options, where they begin, and which dead-letter topics they may have. A group must not read its own
// dead-letter topic, because failed records would circle forever.
//
// A share group is also called a *queue*. Its *options* are what Vltava's own (native) workers state, and are stored with each topic. Its
// *config* is set on the group, and fills in the options that are null. The *limits* are the two options for concurrency and rate.
//
// A refused change has no effect, because the `TopicChanges` are first computed, and `validateAndApply` checks all before it applies any.
//
// `findPolicyConflicts`, at the end, finds the workers that have asked for other options than those in effect.
import { VltavaError } from '../../model/errors.ts'
import type { TopicName, TopicPartition } from '../../model/ids.ts'
import { SHARE_POLICY_CONFLICTS_MAX, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import {
  burstSuffix,
  configuredQueueStart,
  deadLetterTopicOf,
  NO_QUEUE_OPTIONS,
  overrideLimits,
  type QueueConfig,
  type QueueLimits,
  type QueueOptions,
  type QueuePolicy,
  type QueuePolicyConflict,
  type QueueProtocol,
  type QueueStart,
  type ResettableOption,
  resolveQueuePolicy,
} from '../../model/queues/queue-policy.ts'
import type { CoordinatorContext } from './context.ts'
import { checkSubscription, HEAP_BYTES_PER_SHARE_TOPIC, requireMemory } from './group-limits.ts'
import type { ShareTopic } from './group-records.ts'
import { setOrDelete } from './stored-group.ts'

/** Who subscribes or resets. */
export interface ShareCaller {
  readonly protocol: QueueProtocol
  readonly config: QueueConfig
  /**
   * Throws unless the caller may read the topic and write to the dead-letter topic. `chosenBy` says whether a worker's option named the
   * dead-letter topic, or a config of the group, which someone else may have set.
   */
  readonly authorizeDeadLetters: (
    topic: TopicName,
    deadLetterTopic: TopicName,
    chosenBy: 'option' | 'config',
  ) => void
}

export interface TopicSubscription {
  readonly topic: TopicName
  readonly from: QueueStart | null
  /** Whether the member had subscribed before the cluster's last forced recovery, which may have lost that subscription. */
  readonly isUndone?: boolean | undefined
  /** null keeps the options that the group has for the topic. */
  readonly options: QueueOptions | null
  /** The options whose stored values stay. */
  readonly leftOut?: readonly ResettableOption[] | undefined
  /** For a *retry topic*, which brings replayed dead letters: the topic that they came from. The options that are left out follow it. */
  readonly source?: TopicName | undefined
}

/** A null value forgets the topic. */
type TopicChanges = Map<TopicName, ShareTopic | null>

const BEGINNING: QueueStart = { type: 'beginning' }
const OPTION_NAMES = [
  ...Object.keys(NO_QUEUE_OPTIONS),
  'backoffJitterPercent',
  'ordersByKey',
] as readonly (keyof QueueOptions)[]

export class ShareTopics {
  readonly #groupId: string
  readonly #topics: Map<TopicName, ShareTopic>

  constructor(groupId: string, stored: Map<TopicName, ShareTopic>) {
    this.#groupId = groupId
    this.#topics = stored
  }

  get all(): ReadonlyMap<TopicName, ShareTopic> {
    return this.#topics
  }

  get memoryBytes(): number {
    return this.#topics.size * HEAP_BYTES_PER_SHARE_TOPIC
  }

  /** The queue's concurrency and rate limits as workers have set them, of which every topic has a copy; null without topics. */
  get limits(): QueueLimits | null {
    const [first] = this.#topics.values()
    // `overrideLimits` returns only the limits, each from its second argument or else its first. A limit of 0 removes it.
    return first === undefined ? null : overrideLimits(first.options, {})
  }

  /**
   * The changes for a member's new subscriptions. The options that it states replace those of the subscribed topics, and its limits those
   * of all topics. If an operator has *pinned* the queue's options, existing ones stay. The first subscription of a topic sets its *start
   * rule*, which says where it begins.
   */
  subscriptionChanges(
    subscriptions: readonly TopicSubscription[],
    caller: ShareCaller,
    { catalog, wallMs }: CoordinatorContext,
  ): TopicChanges {
    const changes: TopicChanges = new Map()
    const isPinned = caller.config.pinned !== undefined
    const requested = isPinned && this.limits !== null ? null : subscriptions[0]?.options
    const limits = overrideLimits(this.limits ?? {}, requested ?? {})
    for (const [name, topic] of this.#topics)
      if (!isSameLimits(topic.options, limits)) changes.set(name, withLimits(topic, limits))
    for (const { topic, from, options, leftOut = [], source = topic, isUndone } of subscriptions) {
      const before = this.#topics.get(topic)
      const info = catalog.byName(topic)
      if (isPinned && before?.startRule) continue
      // A retry topic inherits the stored options of its source topic.
      const stored = (this.#topics.get(source) ?? before)?.options
      const merged = options === null ? stored : mergeOptions(stored, options, leftOut, caller.config)
      const ordersByKey = (options?.ordersByKey ?? stored?.ordersByKey) || undefined
      const after: ShareTopic = {
        // Kafka's defaults deliver aborted records and have no backoff. They give way to a native worker's, and never come back.
        protocol: options !== null || !before?.startRule ? caller.protocol : before.protocol,
        options: { ...(merged ?? NO_QUEUE_OPTIONS), ordersByKey, ...limits },
        startRule: before?.startRule ?? {
          topicId: info?.topicId ?? null,
          partitionCount: info?.partitions.length ?? 0,
          start: from ?? configuredQueueStart(caller.protocol, caller.config, wallMs),
          // The number of forced recoveries before this subscription. If the cluster's count is higher when a partition first starts, a
          // start such as "the end" means the end at the recovery, so that the jobs sent since are not skipped. A subscription that the
          // last recovery has lost (`isUndone`) needs that too, so it counts as made before that recovery.
          recoveryCount: (catalog.recoveryCount ?? 0) - Number(isUndone === true) || undefined,
        },
      }
      if (before === undefined || !isSameTopic(before, after)) changes.set(topic, after)
    }
    return changes
  }

  /** Adds topics that no member has subscribed to. */
  additionChanges(names: Iterable<TopicName>, protocol: QueueProtocol): TopicChanges {
    const topic = withLimits({ protocol, options: NO_QUEUE_OPTIONS, startRule: null }, this.limits)
    const changes: TopicChanges = new Map()
    for (const name of names) if (!this.#topics.has(name)) changes.set(name, topic)
    return changes
  }

  /**
   * Throws if the changes are not allowed. A group with too many topics first forgets those that neither exist nor have a
   * subscriber, which adds to the changes.
   */
  validateAndApply(
    changes: TopicChanges,
    caller: ShareCaller,
    subscribed: () => ReadonlySet<TopicName>,
    ctx: CoordinatorContext,
  ): void {
    if (changes.size === 0) return
    const after = new Map(this.#topics)
    for (const [name, value] of changes) setOrDelete(after, name, value)
    if (after.size > TOPICS_PER_GROUP_MAX) {
      const kept = subscribed()
      for (const name of this.#topics.keys())
        if (!kept.has(name) && ctx.catalog.byName(name) === null && after.delete(name))
          changes.set(name, null)
    }
    const addedCount = [...changes.keys()].filter((name) => !this.#topics.has(name)).length
    // These throw if the group would have too many topics or partitions, or if the coordinator lacks the memory for the new topics.
    if (addedCount > 0) checkSubscription(this.#groupId, new Set(after.keys()), ctx.catalog)
    requireMemory(this.#groupId, addedCount * HEAP_BYTES_PER_SHARE_TOPIC, ctx)
    for (const [name, value] of changes) if (value !== null) this.#validateDeadLetters(name, after, caller)
    this.apply(changes, ctx)
  }

  /** Applies the changes unchecked, and adds them to the `records` that the coordinator will write. */
  apply(changes: TopicChanges, { records }: CoordinatorContext): void {
    for (const [topic, value] of changes) {
      setOrDelete(this.#topics, topic, value)
      records.push({ type: 'share-topic', groupId: this.#groupId, topic, value })
    }
  }

  /**
   * Refuses a new topic that is one of the group's dead-letter topics, and a new dead-letter topic that the group reads.
   *
   * The brokers write dead letters with their own permissions. So whoever connects a topic to a dead-letter topic must also be allowed to
   * copy the records there.
   */
  #validateDeadLetters(
    topic: TopicName,
    after: ReadonlyMap<TopicName, ShareTopic>,
    { config, authorizeDeadLetters }: ShareCaller,
  ): void {
    const before = this.#topics.get(topic)
    const { options } = after.get(topic)!
    const target = deadLetterTopicOf(options, config)
    if (
      before === undefined &&
      (topic === config.deadLetterTopic ||
        [...after.values()].some((other) => other.options.deadLetterTopic === topic))
    )
      throw deadLetterCycleError(this.#groupId, topic)
    if (target === null || (before !== undefined && deadLetterTopicOf(before.options, config) === target))
      return
    authorizeDeadLetters(topic, target, options.deadLetterTopic === null ? 'config' : 'option')
    if (after.has(target)) throw deadLetterCycleError(this.#groupId, target)
  }
}

/**
 * The requested options, with the stored values for those that the worker has left out.
 * @param stored undefined for a topic that is new to the queue
 */
function mergeOptions(
  stored: QueueOptions | undefined,
  requested: QueueOptions,
  leftOut: readonly ResettableOption[],
  config: QueueConfig,
): QueueOptions {
  // A null `deadLetterTopic` means that nobody has decided what becomes of failed jobs, and '' that they are discarded. In the first case,
  // the worker's default applies, which keeps them.
  const isDecided = stored !== undefined && (stored.deadLetterTopic ?? config.deadLetterTopic) !== null
  const kept = leftOut.filter((name) => name !== 'deadLetterTopic' || isDecided)
  const merged = {
    ...requested,
    ...Object.fromEntries(kept.map((name) => [name, (stored ?? NO_QUEUE_OPTIONS)[name]])),
  }
  // The maximum of an earlier worker must not shorten the backoff that this one states.
  const isShortened =
    kept.includes('backoffMaxMs') && (requested.backoffMs ?? 0) > (merged.backoffMaxMs ?? Infinity)
  return isShortened && !kept.includes('backoffMs')
    ? { ...merged, backoffMaxMs: requested.backoffMs }
    : merged
}

/**
 * Where a partition without a stored state begins. The topic's start rule covers the partitions that existed at the first subscription. Any
 * other partition, and one of a topic that has no rule yet, starts at the beginning, which skips nothing.
 */
export function startOf({ startRule }: ShareTopic, { topicId, partition }: TopicPartition): QueueStart {
  return startRule?.topicId === topicId && partition < startRule.partitionCount ? startRule.start : BEGINNING
}

export function deadLetterCycleError(groupId: string, topic: TopicName): VltavaError {
  return new VltavaError(
    'INVALID_CONFIG',
    `Group ${groupId} cannot both read ${topic} and use it as a dead-letter topic: failed records would circle forever. Choose another dead-letter topic, or read ${topic} with another group.`,
  )
}

export function withLimits(topic: ShareTopic, limits: QueueLimits | null): ShareTopic {
  return { ...topic, options: { ...topic.options, ...limits } }
}

function isSameLimits(a: QueueLimits, b: QueueLimits): boolean {
  return (
    a.concurrencyLimit === b.concurrencyLimit &&
    a.rateLimit?.max === b.rateLimit?.max &&
    a.rateLimit?.perMs === b.rateLimit?.perMs &&
    a.rateLimit?.burst === b.rateLimit?.burst
  )
}

function isSameTopic(a: ShareTopic, b: ShareTopic): boolean {
  if (a.protocol !== b.protocol || a.startRule !== b.startRule) return false
  return (
    isSameLimits(a.options, b.options) && OPTION_NAMES.every((name) => a.options[name] === b.options[name])
  )
}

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
 * Finds the workers whose options are not the ones that their queue uses. Each worker requests options when it joins, such as its retries,
 * but a queue has one *policy* for each topic: the options that are in effect. An operator can *pin* the policy, so that the queue's
 * configs override its workers. A *conflict* is one option for which some workers have requested another value than the policy has.
 *
 * This compares the current policy with the one that each worker's options would give without a pin. A worker that leaves out an option
 * agrees with its current value. Workers with the same topic, option and value count as one conflict.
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
