// The group coordinator's requests for share groups, which are the queues. native-queues.ts and kafka/share translate them, and
// only the heartbeat has a method for each protocol. Each queue lives in a *shard*, the memory of one partition of the offsets topic.
//
// The coordinator has the members and options of each queue, and stores the state of each share partition, which says which of its records
// are finished. The leader of the partition loads that state, and writes its changes. Each load or reset gives it a new *state epoch*, and
// the coordinator refuses writes with an older one.
//
// A shard's `apply` runs an operation at once, and resolves when the group's state is replicated. `applyIfWritable` first throws if the log
// cannot commit records now. `applyAndConfirm` does that too, and also proves that this broker is still the coordinator.

import type { CoordinatorContext } from '../../core/groups/context.ts'
import type { Group } from '../../core/groups/group.ts'
import type { GroupRecord } from '../../core/groups/group-records.ts'
import type { ShareGroupView } from '../../core/groups/group-views.ts'
import { restoreProgress } from '../../core/groups/restored-progress.ts'
import type {
  LoadedShareState,
  QueueHeartbeat,
  ReadShareState,
  ShareGroup,
  ShareHeartbeat,
  ShareWriteResult,
} from '../../core/groups/share-group.ts'
import type { ShareHeartbeatResult } from '../../core/groups/share-membership.ts'
import {
  fencedStateError,
  type ShareReset,
  type ShareStateLoad,
  type ShareStateWrite,
} from '../../core/groups/share-states.ts'
import type { ShareCaller } from '../../core/groups/share-topics.ts'
import { queueConfigOf } from '../../core/metadata/settings/group-configs.ts'
import { offerPermits, resumeDeadLetters } from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionOfKey, type TopicId, type TopicName, type TopicPartition } from '../../model/ids.ts'
import type { QueueConfig, QueuePolicyConflict, QueueProtocol } from '../../model/queues/queue-policy.ts'
import { shareStateAt } from '../../model/queues/share-state.ts'
import { configExposesTopic } from '../../security/acl/dead-letter-trust.ts'
import { throwIfDenied } from '../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { Peers } from '../cluster/peers.ts'
import type { CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import { type GroupsContext, groupSettingsOf, heartbeatDelayMs } from './group-context.ts'
import type { CountedWrite } from './group-histories.ts'
import type { GroupShard } from './group-shard.ts'
import type { CommitEpochs } from './log-end-lookup.ts'
import type { MemberConnection } from './member-connection-tracker.ts'
import { measureShareGroups, type SharePartitionProgress } from './share-progress.ts'

/** The broker cannot push an assignment to a Kafka client, so it heartbeats at this interval while one is due. */
const PENDING_ASSIGNMENT_HEARTBEAT_MS = 250
/** How long a request waits for a loading coordinator. Admin clients would not retry a config change that failed because of it. */
const LOAD_WAIT_MS = 3_000

const DEAD_LETTER_REMINDER_INTERVAL_MS = 10_000

interface Caller {
  readonly protocol: QueueProtocol
  readonly permissions: Permissions
}

export class ShareGroupCoordinator {
  readonly #context: GroupsContext
  readonly #epochs: CommitEpochs
  readonly #shards: CoordinatorShards<GroupShard>

  constructor(context: GroupsContext, shards: CoordinatorShards<GroupShard>, epochs: CommitEpochs) {
    this.#context = context
    this.#shards = shards
    this.#epochs = epochs
    // A test cluster can skip time, and the rate limits must count that time too.
    context.tasks.listenToSkips({
      onSkip: (skippedMs) => {
        for (const { groups } of this.#shards.active())
          for (const { share } of groups) share?.states.permitPool.skipTime(skippedMs)
      },
    })
    context.tasks.every(
      { name: 'dead-letter-reminder', onError: 'fatal' },
      () => DEAD_LETTER_REMINDER_INTERVAL_MS,
      () => remindOfDeadLetters(context.peers, this.views()),
    )
  }

  /** The loaded share groups, for metrics, including changes that are not replicated yet. */
  *views(): Iterable<ShareGroupView> {
    for (const { groups } of this.#shards.active())
      for (const { share } of groups) if (share !== null) yield this.viewOf(share)
  }

  viewOf(share: ShareGroup): ShareGroupView {
    return share.view(this.#configOf(share.groupId), this.#context.catalog())
  }

  /** Returns the views with each partition's progress, as far as the leaders report it within a few seconds. Never rejects. */
  measure(views: Iterable<ShareGroupView>): Promise<ShareGroupView<SharePartitionProgress>[]> {
    return measureShareGroups([...views], this.#context)
  }

  /** Kafka's ShareGroupHeartbeat. Epoch 0 joins the group, and `topics` is null while the subscription is unchanged. */
  async heartbeat(
    groupId: string,
    request: ShareHeartbeat,
    permissions: Permissions,
  ): Promise<Omit<ShareHeartbeatResult, 'isAssignmentPending'> & { readonly heartbeatIntervalMs: number }> {
    const caller = this.#callerOf(groupId, { protocol: 'kafka', permissions })
    const mayWrite = request.memberEpoch === 0 || request.topics !== null
    const { isAssignmentPending, ...result } = await applyToMember(
      this.#shards.forKey(groupId),
      groupId,
      request.memberId,
      mayWrite,
      (share, ctx) => share.heartbeat(request, caller, ctx),
    )
    const delayMs = this.#nextHeartbeatDelayMs(groupId)
    return {
      ...result,
      heartbeatIntervalMs: isAssignmentPending ? Math.min(delayMs, PENDING_ASSIGNMENT_HEARTBEAT_MS) : delayMs,
    }
  }

  /** A native member's heartbeat. */
  async queueHeartbeat(
    groupId: string,
    request: QueueHeartbeat,
    permissions: Permissions,
    connection: MemberConnection,
  ): Promise<{ readonly heartbeatIntervalMs: number; readonly conflicts: readonly QueuePolicyConflict[] }> {
    const caller = this.#callerOf(groupId, { protocol: 'native', permissions })
    const shard = this.#shards.forKey(groupId)
    const { memberId, topics } = request
    const known = shard.find(groupId)?.share?.members.find(memberId)
    const subscribed = new Set(known?.topics)
    const mayWrite = known === undefined || topics.some(({ topic }) => !subscribed.has(topic))
    const applied = applyToMember(shard, groupId, memberId, mayWrite, (share, ctx) =>
      share.queueHeartbeat(request, caller, ctx),
    )
    // Attach the connection outside the operation, because a connection that is already closed calls back at once.
    if (shard.find(groupId)?.share?.members.includes({ memberId }))
      shard.memberConnections.attach(groupId, memberId, connection)
    const conflicts = await applied
    return { heartbeatIntervalMs: this.#nextHeartbeatDelayMs(groupId), conflicts }
  }

  async leave(groupId: string, memberId: string): Promise<void> {
    await this.#shards.forKey(groupId).apply(groupId, ({ share }, ctx) => share?.members.leave(memberId, ctx))
  }

  async loadState(groupId: string, request: ShareStateLoad): Promise<LoadedShareState> {
    const shard = this.#shards.forKey(groupId)
    const config = this.#configOf(groupId)
    return await shard.applyAndConfirm(groupId, (group, ctx) =>
      group.requireShare().load(request, { config, newStateEpoch: shard.newStateEpoch }, ctx),
    )
  }

  /**
   * Stores a leader's state of a share partition. Under a concurrency or rate limit, each delivery needs a *permit* from this coordinator.
   * So the write can also notify the leaders of other partitions that permits are available for them. With `isCheck`, the leader sends no
   * state, and only asks for the policy and whether its state epoch is current.
   */
  async writeState(
    groupId: string,
    request: ShareStateWrite & CountedWrite & { readonly isCheck?: boolean | undefined },
  ): Promise<ShareWriteResult> {
    const shard = this.#shards.forKey(groupId)
    const config = this.#configOf(groupId)
    const write = ({ share }: Group, ctx: CoordinatorContext): ShareWriteResult => {
      if (share === null) throw fencedStateError(groupId, request)
      const written = share.write(request, config, ctx)
      // An offer grants nothing, so it is safe before the commit.
      if (written.offered)
        for (const key of written.offered) {
          const target = partitionOfKey(key)
          this.#context.peers.notifyLeader(target, offerPermits, { groupId, ...target })
        }
      return written
    }
    const result = await (request.isCheck
      ? shard.apply(groupId, write)
      : shard.applyAndConfirm(groupId, write))
    const topic = this.#context.registry.appliedImage.topics.get(request.topicId)
    if (topic !== undefined) this.#context.histories.onWrite(groupId, request, topic.name)
    return result
  }

  async readState(groupId: string, partition: TopicPartition): Promise<ReadShareState> {
    return await this.#shards
      .forKey(groupId)
      .apply(groupId, (group, ctx) => group.requireShare().read(partition, this.#configOf(groupId), ctx))
  }

  /**
   * Whether the queue is paused, and whether it is pinned, which means that its configs override the options of its workers. Leaders learn
   * of a change from the response to their next state write.
   */
  switchesOf(groupId: string): { readonly isPaused: boolean; readonly isPinned: boolean } {
    const { isPaused, pinned } = this.#configOf(groupId)
    return { isPaused: isPaused === true, isPinned: pinned !== undefined }
  }

  /** The group as it is stored. */
  async describe(groupId: string): Promise<ShareGroupView> {
    return await this.#shards
      .forKey(groupId)
      .apply(groupId, (group, { catalog }) => group.requireShare().view(this.#configOf(groupId), catalog))
  }

  async describeProgress(groupId: string): Promise<ShareGroupView<SharePartitionProgress>> {
    return (await this.measure([await this.describe(groupId)]))[0]!
  }

  /** The topics of a share group, including those that do not exist; none if the name is free or of another kind. */
  async topicsOf(groupId: string): Promise<readonly TopicName[]> {
    await this.#shards.waitWhileLoading(groupId, LOAD_WAIT_MS)
    return await this.#shards.forKey(groupId).apply(groupId, ({ share }) => share?.topicNames ?? [])
  }

  /** Resets all of the partitions or none. Creates the group if needed. */
  async reset(groupId: string, resets: readonly ShareReset[], caller: Caller): Promise<void> {
    const found = await this.#epochs.find(resets.map((one) => ({ ...one, offset: one.startOffset })))
    const stamped = resets.map((one, i) => ({
      ...one,
      state: shareStateAt(one.startOffset, found[i]!.leaderEpoch),
    }))
    this.#context.histories.onReset(groupId)
    const shard = this.#shards.forKey(groupId)
    const resetter = { ...this.#callerOf(groupId, caller), newStateEpoch: shard.newStateEpoch }
    shard.admitGroup(groupId)
    await shard.apply(groupId, (group, ctx) =>
      // The error code is thrown if the name belongs to a consumer group.
      group.applyToShareGroup('GROUP_ID_NOT_FOUND', ctx, (share) => share.reset(stamped, resetter, ctx)),
    )
  }

  /**
   * Stores a queue's progress in a topic that a restore is about to create. It also takes the offsets of a consumer group, since only the
   * records tell which kind of group it is. The restore has checked the ACLs.
   */
  async restoreProgress(groupId: string, topicId: TopicId, records: readonly GroupRecord[]): Promise<void> {
    await this.#shards.waitWhileLoading(groupId, LOAD_WAIT_MS)
    const caller = this.#callerOf(groupId, { protocol: 'native', permissions: UNRESTRICTED })
    this.#context.histories.onReset(groupId)
    const shard = this.#shards.forKey(groupId)
    shard.admitGroup(groupId)
    await shard.apply(groupId, (group, ctx) => {
      restoreProgress(group, { topicId, records }, { ...caller, newStateEpoch: shard.newStateEpoch }, ctx)
      shard.scheduleMemberExpiry(group.anyMembership.nextExpiryMs())
    })
  }

  /** Forgets the state and the options of the topics. Resolves to those that the group had. */
  async deleteTopics(groupId: string, topics: readonly TopicName[]): Promise<ReadonlySet<TopicName>> {
    this.#context.histories.onReset(groupId)
    return await this.#shards
      .forKey(groupId)
      .applyIfWritable(groupId, (group, ctx) => group.requireShare().deleteTopics(topics, ctx))
  }

  #configOf(groupId: string): QueueConfig {
    const { registry } = this.#context
    return queueConfigOf(
      groupSettingsOf(this.#context, groupId),
      registry.appliedImage.groupConfigs.get(groupId),
    )
  }

  /** Gives the group what it needs to know of a request's sender, including the ACL check for the queue's dead-letter topic. */
  #callerOf(groupId: string, { protocol, permissions }: Caller): ShareCaller {
    return {
      protocol,
      config: this.#configOf(groupId),
      authorizeDeadLetters: (topic, deadLetterTopic, chosenBy) => {
        const denial =
          permissions.check('read', 'topic', topic) ?? permissions.check('write', 'topic', deadLetterTopic)
        throwIfDenied(denial)
        if (
          // The topic comes from the group's config, not from a worker's options. Someone could have set that config before the group
          // subscribed, to get copies of records that they may not read.
          chosenBy === 'config' &&
          configExposesTopic(this.#context.guard.authorizer, { groupId, topic, deadLetterTopic })
        )
          throw new VltavaError(
            'INVALID_CONFIG',
            `Group ${groupId} cannot read ${topic}: its config sends dead letters to ${deadLetterTopic}, and a principal that may set this config may read that topic, but not ${topic}. Delete errors.deadletterqueue.topic.name of the group. If it is right, set it again after the group has subscribed.`,
          )
      },
    }
  }

  #nextHeartbeatDelayMs(groupId: string): number {
    const { clock } = this.#context.environment
    const { shareHeartbeatIntervalMs, shareSessionTimeoutMs } = groupSettingsOf(this.#context, groupId)
    return heartbeatDelayMs(shareHeartbeatIntervalMs, shareSessionTimeoutMs, clock.monotonicMs())
  }
}

/**
 * Runs a member's heartbeat. Only one that `mayWrite` must pass `admitMember`, so existing members can still heartbeat while the log is
 * unwritable.
 */
function applyToMember<T>(
  shard: GroupShard,
  groupId: string,
  memberId: string,
  mayWrite: boolean,
  operation: (share: ShareGroup, ctx: CoordinatorContext) => T,
): Promise<T> {
  if (mayWrite) shard.admitMember(groupId, { memberId, instanceId: null })
  return shard.apply(groupId, (group, ctx) =>
    // A free name becomes a share group. The error code is thrown if the name belongs to a consumer group.
    group.applyToShareGroup('INCONSISTENT_GROUP_PROTOCOL', ctx, (share) => {
      const outcome = operation(share, ctx)
      shard.scheduleMemberExpiry(share.members.nextExpiryMs(memberId))
      return outcome
    }),
  )
}

/**
 * A new leader loads a share partition at its first fetch. In a queue without workers, pending dead letters would then wait until retention
 * has deleted their records. Only the coordinator knows of them, so it asks the leaders to load those partitions.
 */
function remindOfDeadLetters(peers: Peers, groups: Iterable<ShareGroupView>): void {
  for (const { groupId, topics } of groups)
    for (const { topicId, partitions } of topics)
      for (const { partition, summary } of partitions) {
        if (summary === null || summary.archivingCount === 0) continue
        // A reminder that is lost is repeated with the next ones.
        peers.notifyLeader({ topicId, partition }, resumeDeadLetters, { groupId, topicId, partition })
      }
}
