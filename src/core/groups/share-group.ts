// A share group (KIP-932), or queue, as its coordinator keeps it: its members, its topics, and the stored states of its share partitions.
// It never expires, because a group that began anew would repeat or skip jobs. Operations add the records to store to their context, `ctx`.
//
// The coordinator delivers no jobs. The leader of each partition does, and stores its state here (ADR 60): it calls `load` first, which
// begins a state epoch and so fences all earlier writers, and then `write` as the state changes.
//
// A topic's *policy* is the settings in effect for it, from the workers' options and the group's configs. A *retry topic* is the topic
// through which replayed dead letters reach only this group.
//
// A topic's *start rule* is set by its first subscription, and says where partitions without a state begin. In a *forced recovery*, an
// operator restarts a cluster that has lost its quorum from one node. `recoveryCount` counts those; a start rule has the count of its time.
import { operand } from '../../base/display.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey, type TopicId, type TopicName, type TopicPartition } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { isRetryTopicOf, retryTopicName } from '../../model/queues/dead-letter-format.ts'
import {
  type QueueConfig,
  type QueueOptions,
  type QueuePolicy,
  type QueuePolicyConflict,
  type QueueStart,
  type ResettableOption,
  resolveQueuePolicy,
} from '../../model/queues/queue-policy.ts'
import { type ShareState, shareStateEpoch } from '../../model/queues/share-state.ts'
import { checkTopicName, topicNameValidationError } from '../../model/topic-name.ts'
import type { CoordinatorContext, TopicCatalog, TopicInfo } from './context.ts'
import { checkSubscription } from './group-limits.ts'
import type { ShareMemberMetadata, ShareTopic } from './group-records.ts'
import type { ShareGroupView, SharePartitionView, ShareTopicView } from './group-views.ts'
import { type ShareHeartbeatResult, ShareMembership } from './share-membership.ts'
import {
  fencedStateError,
  type GrantedPermits,
  type RetryProgress,
  type ShareReset,
  type ShareStateLoad,
  ShareStates,
  type ShareStateWrite,
} from './share-states.ts'
import {
  findPolicyConflicts,
  type ShareCaller,
  ShareTopics,
  startOf,
  type TopicSubscription,
  withLimits,
} from './share-topics.ts'
import type { StoredShareGroup } from './stored-group.ts'
import { isSameTopicList } from './subscriptions.ts'

interface MemberRequest {
  readonly memberId: string
  readonly clientId: string
  readonly host: string
}

/** Kafka's ShareGroupHeartbeat. Epoch 0 joins, and a null field is unchanged. */
export interface ShareHeartbeat extends MemberRequest {
  readonly memberEpoch: number
  readonly topics: readonly TopicName[] | null
  readonly rack: string | null
}

/** The heartbeat of a native worker. */
export interface QueueHeartbeat extends MemberRequest {
  readonly topics: readonly {
    readonly topic: TopicName
    readonly from: QueueStart | null
    readonly deadLetterTopic?: TopicName | undefined
  }[]
  /** null leaves the group's policy as it is. */
  readonly options: QueueOptions | null
  /** The options whose stored values stay. */
  readonly leftOut?: readonly ResettableOption[] | undefined
  /**
   * Whether the member had joined before the last forced recovery, which may have lost its subscription. If the subscription must be stored
   * again, it counts as made before that recovery, so that `startsByRecovery` applies to it.
   */
  readonly isUndone?: boolean | undefined
}

export interface LoadedShareState {
  readonly stateEpoch: number
  readonly state: ShareState | null
  readonly start: QueueStart
  /**
   * Whether the group subscribed to the topic before the last forced recovery, which may have lost the partition's state. Without a state,
   * the leader applies `start` again, and "the end" would now skip the jobs that were sent since. So with this flag, the leader starts no
   * later than where the log ended right after that recovery.
   */
  readonly startsByRecovery?: boolean | undefined
  readonly policy: QueuePolicy
}

export interface ShareWriteResult extends GrantedPermits {
  /** The current policy of the partition's topic. */
  readonly policy: QueuePolicy
}

export type ReadShareState = Omit<LoadedShareState, 'stateEpoch'> &
  Pick<SharePartitionView, 'stateEpoch' | 'leaderEpoch'>

export class ShareGroup {
  readonly groupId: string
  readonly members: ShareMembership
  readonly states: ShareStates
  readonly #topics: ShareTopics
  /** How far an earlier group of this name had come in its retry topics. */
  readonly #retryProgress: RetryProgress

  /** The group takes ownership of `stored`, and mutates it. */
  constructor(
    groupId: string,
    stored: StoredShareGroup,
    retryProgress: RetryProgress,
    ctx: CoordinatorContext,
  ) {
    this.groupId = groupId
    this.#retryProgress = retryProgress
    this.members = new ShareMembership(groupId, stored, ctx)
    this.#topics = new ShareTopics(groupId, stored.topics)
    this.states = new ShareStates(groupId, stored, ctx)
    this.#dropStatesOfDeletedTopics(ctx)
  }

  /** Excludes the members. */
  get memoryBytes(): number {
    return this.#topics.memoryBytes + this.states.memoryBytes
  }

  /** Includes the topics that do not exist. */
  get topicNames(): readonly TopicName[] {
    return [...this.#topics.all.keys()]
  }

  storedState({ topicId, partition }: TopicPartition): ShareState | null {
    return this.states.get(partitionKey(topicId, partition))?.state ?? null
  }

  /** Handles the heartbeat of a Kafka member. Unlike a native worker, it brings no options, and gets an assignment. */
  heartbeat(request: ShareHeartbeat, caller: ShareCaller, ctx: CoordinatorContext): ShareHeartbeatResult {
    const { memberId, memberEpoch, clientId, host } = request
    const known = memberEpoch === 0 ? undefined : this.members.validateMember(memberId, memberEpoch)
    // As in Kafka, a name that no topic can have is just a topic that does not exist. One that is too long cannot be stored.
    const names = request.topics?.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS)
    const topics = names === undefined ? known?.topics : sortedDistinct(names)
    if (topics === undefined)
      throw new VltavaError('INVALID_REQUEST', 'A member that joins must send its topics.')
    const rack = request.rack ?? known?.rack ?? null
    const metadata = { protocol: 'kafka', clientId, host, rack, topics } as const
    if (known === undefined || !isSameTopicList(known.topics, topics)) {
      const subscriptions = addedTopics(known, topics)
        .filter((topic) => topicNameValidationError(topic) === null)
        .map((topic) => ({ topic, from: null, options: null }))
      this.#subscribe(memberId, topics, subscriptions, caller, ctx)
    }
    this.members.put(memberId, metadata, ctx)
    return this.members.reconcile(request, request.topics !== null, ctx)
  }

  /**
   * Handles a native worker's heartbeat. Returns the conflicts: the options that the worker asks for and the queue does not use. A worker
   * that joins or changes its topics also gets the conflicts of the other workers, because its own options may just have replaced theirs.
   */
  queueHeartbeat(
    request: QueueHeartbeat,
    caller: ShareCaller,
    ctx: CoordinatorContext,
  ): QueuePolicyConflict[] {
    const { memberId, clientId, host, options, leftOut = [] } = request
    const found = this.members.find(memberId)
    const known = found?.protocol === 'native' ? found : undefined
    const startByTopic = new Map(request.topics.map(({ topic, from }) => [topic, from]))
    const optionsByTopic = topicOptionsOf(request)
    const topics = sortedDistinct(startByTopic.keys())
    const subscribes = known === undefined || !isSameTopicList(known.topics, topics)
    if (subscribes) {
      for (const { deadLetterTopic } of optionsByTopic.values())
        if (deadLetterTopic) requireDeadLetterTopic(deadLetterTopic, ctx.catalog)
      const sources = new Map(topics.map((topic) => [retryTopicName(topic, this.groupId), topic]))
      const subscriptions = addedTopics(known, topics).map((topic) => ({
        topic: checkTopicName(topic),
        from: startByTopic.get(topic) ?? null,
        options: optionsByTopic.get(topic) ?? null,
        leftOut,
        source: sources.get(topic),
        isUndone: request.isUndone,
      }))
      this.#subscribe(memberId, topics, subscriptions, caller, ctx)
    }
    this.members.put(memberId, { protocol: 'native', clientId, host, rack: null, topics }, ctx)
    const ownTopics = topics.filter((topic) => !isRetryTopicOf(topic, this.groupId, topics))
    const requested =
      options === null
        ? []
        : ownTopics.map((topic) => ({ clientId, topic, options: optionsByTopic.get(topic)!, leftOut }))
    this.members.setRequestedOptions(memberId, requested)
    const compared =
      subscribes && options !== null
        ? this.members.requestedOptions().filter(({ topic }) => startByTopic.has(topic))
        : requested
    return findPolicyConflicts(compared, this.#topics.all, caller.config)
  }

  load(
    request: ShareStateLoad,
    { config, newStateEpoch }: { readonly config: QueueConfig; readonly newStateEpoch: () => number },
    ctx: CoordinatorContext,
  ): LoadedShareState {
    const { state: initialState, start, startsByRecovery, policy } = this.read(request, config, ctx)
    const { stateEpoch, state } = this.states.load({ ...request, initialState }, newStateEpoch, ctx)
    // The state is stored now, so delete the progress that an earlier group of this name had left for the partition.
    this.#retryProgress.put(request, null, ctx)
    return { stateEpoch, state, start, startsByRecovery, policy }
  }

  /** What a load would return, without a new state epoch. */
  read(request: TopicPartition, config: QueueConfig, ctx: CoordinatorContext): ReadShareState {
    const { name } = requireTopic(request.topicId, ctx.catalog)
    const topic = this.#topics.all.get(name)
    if (topic === undefined)
      throw new VltavaError(
        'GROUP_ID_NOT_FOUND',
        `Group ${this.groupId} has not subscribed to ${name}. A member must join the group with that topic before it fetches.`,
      )
    const start = startOf(topic, request)
    // A deleted group leaves its progress in its retry topics behind. A native queue of the same name that would start at the beginning
    // continues from there instead, so that it does not repeat the replayed jobs that are finished.
    const resumes = topic.protocol === 'native' && start.type === 'beginning'
    const initialState = resumes ? this.#retryProgress.get(request) : null
    const {
      stateEpoch = null,
      leaderEpoch = -1,
      state,
    } = this.states.get(partitionKey(request.topicId, request.partition)) ?? {}
    const policy = resolveQueuePolicy(name, topic, config)
    return {
      stateEpoch,
      leaderEpoch,
      state: state ?? initialState,
      start,
      startsByRecovery: (topic.startRule?.recoveryCount ?? 0) < (ctx.catalog.recoveryCount ?? 0) || undefined,
      policy,
    }
  }

  /**
   * Stores a partition's state. If the queue has a concurrency or rate limit, the result also grants *permits*, each to deliver one job.
   */
  write(request: ShareStateWrite, config: QueueConfig, ctx: CoordinatorContext): ShareWriteResult {
    const name = ctx.catalog.byId(request.topicId)?.name ?? ''
    const topic = this.#topics.all.get(name)
    if (topic === undefined) throw fencedStateError(this.groupId, request)
    const policy = resolveQueuePolicy(name, topic, config)
    const { grant, offered } = this.states.write(request, policy, ctx)
    return { policy, grant, offered }
  }

  /** Resets all of the partitions or none. */
  reset(
    resets: readonly ShareReset[],
    caller: ShareCaller & { readonly newStateEpoch: () => number },
    ctx: CoordinatorContext,
  ): void {
    this.requireEmpty('reset it')
    this.#addTopics(resets, caller, ctx)
    if (resets.length > 0) this.states.reset(resets, caller.newStateEpoch(), ctx)
  }

  #addTopics(partitions: readonly TopicPartition[], caller: ShareCaller, ctx: CoordinatorContext): void {
    const names = new Set(partitions.map((one) => requirePartition(one, ctx.catalog).name))
    for (const name of names) checkTopicName(name)
    this.states.requireSpaceFor(partitions, ctx)
    const changes = this.#topics.additionChanges(names, caller.protocol)
    this.#topics.validateAndApply(changes, caller, () => this.members.subscribedTopics(() => true), ctx)
  }

  /** Stores the progress in a topic that a restore is about to create. The options of the group's current workers stay. */
  restore(
    name: TopicName,
    topic: ShareTopic,
    states: readonly ShareReset[],
    caller: ShareCaller & { readonly newStateEpoch: () => number },
    ctx: CoordinatorContext,
  ): void {
    this.states.requireSpaceFor(states, ctx)
    const kept = this.#topics.all.get(name) ?? withLimits(topic, this.#topics.limits)
    const changes = new Map([[name, { ...kept, startRule: topic.startRule }]])
    this.#topics.validateAndApply(changes, caller, () => this.members.subscribedTopics(() => true), ctx)
    if (states.length > 0) this.states.reset(states, caller.newStateEpoch(), ctx)
  }

  /** Deletes the group's state and options for these topics. Returns the names of those that the group had. */
  deleteTopics(names: readonly TopicName[], ctx: CoordinatorContext): ReadonlySet<TopicName> {
    this.requireEmpty('delete its state')
    const deleted = new Set(names.filter((name) => this.#topics.all.has(name)))
    this.keepRetryProgress([...deleted], ctx)
    this.states.dropTopics((topicId) => deleted.has(ctx.catalog.byId(topicId)?.name ?? ''), ctx)
    this.#topics.apply(new Map(Array.from(deleted, (name) => [name, null])), ctx)
    return deleted
  }

  /**
   * Saves the progress in those of the topics that are retry topics, for the next group of this name. Call it before their state is
   * deleted.
   */
  keepRetryProgress(names: readonly TopicName[], ctx: CoordinatorContext): void {
    for (const name of names) {
      const info = ctx.catalog.byName(name)
      if (info === null || !isRetryTopicOf(name, this.groupId, this.topicNames)) continue
      for (const [partition, { key }] of info.partitions.entries()) {
        const state = this.states.get(key)?.state
        if (state) this.#retryProgress.put({ topicId: info.topicId, partition }, state, ctx)
      }
    }
  }

  /** Writes the tombstones of all records. The group must not be used afterwards. */
  delete(ctx: CoordinatorContext): void {
    this.states.dropTopics(() => true, ctx)
    this.#topics.apply(new Map(this.topicNames.map((name) => [name, null])), ctx)
    this.members.delete(ctx)
  }

  topicsChanged(ctx: CoordinatorContext): void {
    this.#dropStatesOfDeletedTopics(ctx)
    this.members.topicsChanged(ctx)
  }

  requireEmpty(purpose: string): void {
    const count = this.members.size
    if (count === 0) return
    throw new VltavaError(
      'NON_EMPTY_GROUP',
      `Group ${this.groupId} has ${count} ${count === 1 ? 'member' : 'members'}. Stop all members before you ${purpose}.`,
    )
  }

  view(config: QueueConfig, catalog: TopicCatalog): ShareGroupView {
    const { groupId, members } = this
    const { state, epoch: groupEpoch, assignmentEpoch } = members
    const topics = this.topicNames.toSorted().flatMap((name) => {
      const info = catalog.byName(name)
      return info === null ? [] : [this.#topicView(info, this.#topics.all.get(name)!, config)]
    })
    const conflicts = findPolicyConflicts(members.requestedOptions(), this.#topics.all, config)
    return {
      groupId,
      state,
      groupEpoch,
      assignmentEpoch,
      members: members.memberViews(catalog),
      topics,
      conflicts,
    }
  }

  #topicView(
    { name, topicId, partitions }: TopicInfo,
    topic: ShareTopic,
    config: QueueConfig,
  ): ShareTopicView {
    return {
      topic: name,
      topicId,
      policy: resolveQueuePolicy(name, topic, config),
      discardsFailedJobs:
        (config.pinned?.deadLetterTopic ?? topic.options.deadLetterTopic) === '' || undefined,
      partitions: partitions.map(({ key }, partition) => {
        const { stateEpoch = null, leaderEpoch = -1, state = null } = this.states.get(key) ?? {}
        const start = startOf(topic, { topicId, partition })
        if (state === null) return { partition, stateEpoch, leaderEpoch, summary: null, start }
        const { snapshot: _snapshot, ...summary } = state
        return { partition, stateEpoch, leaderEpoch, summary, start, storedInEpoch: shareStateEpoch(state) }
      }),
    }
  }

  #subscribe(
    memberId: string,
    topics: readonly TopicName[],
    subscriptions: readonly TopicSubscription[],
    caller: ShareCaller,
    ctx: CoordinatorContext,
  ): void {
    this.members.requireSpaceFor(memberId, ctx)
    checkSubscription(this.groupId, new Set(topics), ctx.catalog)
    const changes = this.#topics.subscriptionChanges(subscriptions, caller, ctx)
    const subscribed = (): ReadonlySet<TopicName> =>
      new Set([...this.members.subscribedTopics((id) => id !== memberId), ...topics])
    this.#topics.validateAndApply(changes, caller, subscribed, ctx)
  }

  #dropStatesOfDeletedTopics(ctx: CoordinatorContext): void {
    this.states.dropTopics(
      (topicId) => ctx.catalog.byId(topicId) === null && !ctx.catalog.restoring.has(topicId),
      ctx,
    )
  }
}

function sortedDistinct(topics: Iterable<TopicName>): readonly TopicName[] {
  return [...new Set(topics)].toSorted()
}

function addedTopics(known: ShareMemberMetadata | undefined, topics: readonly TopicName[]): TopicName[] {
  const before = new Set(known?.topics)
  return topics.filter((topic) => !before.has(topic))
}

function topicOptionsOf({ topics, options }: QueueHeartbeat): ReadonlyMap<TopicName, QueueOptions> {
  if (options === null) return new Map()
  return new Map(
    topics.map(({ topic, deadLetterTopic }) => [
      topic,
      deadLetterTopic === undefined ? options : { ...options, deadLetterTopic },
    ]),
  )
}

/** The error is retriable, because a topic that the worker has just created may not be in this broker's metadata yet. */
function requireDeadLetterTopic(name: TopicName, catalog: TopicCatalog): void {
  const topic = catalog.byName(checkTopicName(name))
  if (topic?.deadLettersRefusal) throw new VltavaError('INVALID_CONFIG', topic.deadLettersRefusal)
  if (topic !== null) return
  const detail = `The dead-letter topic ${name} does not exist. Create it: vltava topic create ${operand(name)}`
  throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
}

function requireTopic(topicId: TopicId, catalog: TopicCatalog): TopicInfo {
  const topic = catalog.byId(topicId)
  if (topic !== null) return topic
  throw new VltavaError('UNKNOWN_TOPIC_ID', `No topic has the id ${topicId}; it may have been deleted.`)
}

function requirePartition({ topicId, partition }: TopicPartition, catalog: TopicCatalog): TopicInfo {
  const topic = requireTopic(topicId, catalog)
  if (topic.partitions[partition] !== undefined) return topic
  const detail = `Topic ${topic.name} has ${topic.partitions.length} partitions, none with index ${partition}.`
  throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
}
