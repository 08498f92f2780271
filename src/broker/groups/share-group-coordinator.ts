// The group coordinator's requests for share groups, which are the queues. It is protocol-neutral: native-queues.ts and kafka/share
// translate them.
//
// The coordinator has the members and options of each queue, and stores the states that the leaders of its partitions load and write. Each
// queue lives in a *shard*, the memory of one partition of the offsets topic.

import type { TopicCatalog } from '../../core/groups/context.ts'
import type { GroupRecord } from '../../core/groups/group-records.ts'
import type { ShareGroupView } from '../../core/groups/group-views.ts'
import type {
  LoadedShareState,
  QueueHeartbeat,
  ReadShareState,
  ShareGroup,
  ShareHeartbeat,
  ShareWriteResult,
} from '../../core/groups/share-group.ts'
import type { ShareHeartbeatResult } from '../../core/groups/share-membership.ts'
import type { ShareReset, ShareStateLoad, ShareStateWrite } from '../../core/groups/share-states.ts'
import type { ShareCaller } from '../../core/groups/share-topics.ts'
import { queueConfigOf } from '../../core/metadata/settings/group-configs.ts'
import { offerPermits } from '../../formats/protocol/queues/share-peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionOfKey, type TopicId, type TopicName, type TopicPartition } from '../../model/ids.ts'
import type { QueueConfig, QueueProtocol } from '../../model/queues/queue-config.ts'
import type { QueuePolicyConflict } from '../../model/queues/queue-policy.ts'
import { shareStateAt } from '../../model/queues/share-state.ts'
import type { Authorizer } from '../../security/acl/authorizer.ts'
import { configExposesTopic } from '../../security/acl/dead-letter-trust.ts'
import { throwIfDenied } from '../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { GroupSettings } from '../common/broker-environment.ts'
import type { CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { CommitEpochs } from './commit-epochs.ts'
import { DEAD_LETTER_REMINDER_INTERVAL_MS, remindOfDeadLetters } from './dead-letter-reminder.ts'
import type { GroupHistories } from './group-histories.ts'
import type { CountedWrite } from './group-series.ts'
import type { GroupShard } from './group-shard.ts'
import { heartbeatDelayMs } from './heartbeat-delay.ts'
import type { MemberConnection } from './member-connection-tracker.ts'
import {
  measureShareGroups,
  type SharePartitionProgress,
  type ShareProgressOptions,
} from './share-progress.ts'

/** The broker cannot push an assignment to a Kafka client, so it heartbeats at this interval while one is due. */
const PENDING_ASSIGNMENT_HEARTBEAT_MS = 250
/** How long a request waits for a loading coordinator. Admin clients would not retry a config change that failed because of it. */
const LOAD_WAIT_MS = 3_000

export interface ShareGroupCoordinatorOptions extends Omit<FeatureContext, 'settings'> {
  readonly lagMeter: ShareProgressOptions['lagMeter']
  readonly authorizer: Authorizer
  readonly epochs: CommitEpochs
  readonly histories: Pick<GroupHistories, 'onWrite' | 'onReset'>
  readonly shards: CoordinatorShards<GroupShard>
  readonly catalog: () => TopicCatalog
  readonly settingsFor: (groupId: string) => GroupSettings
}

interface Caller {
  readonly protocol: QueueProtocol
  readonly permissions: Permissions
}

export class ShareGroupCoordinator {
  readonly #options: ShareGroupCoordinatorOptions
  readonly #shards: CoordinatorShards<GroupShard>

  constructor(options: ShareGroupCoordinatorOptions) {
    this.#options = options
    this.#shards = options.shards
    // A test cluster can skip time, and the rate limits must count that time too.
    options.tasks.listenToSkips({
      onSkip: (skippedMs) => {
        for (const { groups } of this.#shards.active())
          for (const { share } of groups) share?.states.permitPool.skipTime(skippedMs)
      },
    })
    options.tasks.every(
      { name: 'dead-letter-reminder', onError: 'fatal' },
      () => DEAD_LETTER_REMINDER_INTERVAL_MS,
      () => remindOfDeadLetters(options.peers, this.views()),
    )
  }

  /** The loaded share groups, for metrics, including changes that are not replicated yet. */
  *views(): Iterable<ShareGroupView> {
    for (const { groups } of this.#shards.active())
      for (const { share } of groups) if (share !== null) yield this.viewOf(share)
  }

  viewOf(share: ShareGroup): ShareGroupView {
    return share.view(this.#configOf(share.groupId), this.#options.catalog())
  }

  /** Returns the views with each partition's progress, as far as the leaders report it within a few seconds. Never rejects. */
  measure(views: Iterable<ShareGroupView>): Promise<ShareGroupView<SharePartitionProgress>[]> {
    return measureShareGroups([...views], this.#options)
  }

  /** Kafka's ShareGroupHeartbeat. */
  async heartbeat(
    groupId: string,
    request: ShareHeartbeat,
    permissions: Permissions,
  ): Promise<Omit<ShareHeartbeatResult, 'isAssignmentPending'> & { readonly heartbeatIntervalMs: number }> {
    const caller = this.#callerOf(groupId, { protocol: 'kafka', permissions })
    const { shareGroups } = this.#shards.forKey(groupId)
    const { isAssignmentPending, ...result } = await shareGroups.heartbeat(groupId, request, caller)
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
    const { shareGroups } = this.#shards.forKey(groupId)
    const conflicts = await shareGroups.queueHeartbeat(groupId, request, caller, connection)
    return { heartbeatIntervalMs: this.#nextHeartbeatDelayMs(groupId), conflicts }
  }

  async leave(groupId: string, memberId: string): Promise<void> {
    await this.#shards.forKey(groupId).shareGroups.leave(groupId, memberId)
  }

  async loadState(groupId: string, request: ShareStateLoad): Promise<LoadedShareState> {
    return await this.#shards.forKey(groupId).shareGroups.load(groupId, request, this.#configOf(groupId))
  }

  /**
   * Stores a leader's state of a share partition. Under a concurrency or rate limit, each delivery needs a *permit* from this coordinator.
   * So the write can also notify the leaders of other partitions that permits are available for them.
   */
  async writeState(groupId: string, request: ShareStateWrite & CountedWrite): Promise<ShareWriteResult> {
    const { shareGroups } = this.#shards.forKey(groupId)
    const result = await shareGroups.write(groupId, request, this.#configOf(groupId), (key) => {
      const target = partitionOfKey(key)
      this.#options.peers.notifyLeader(target, offerPermits, { groupId, ...target })
    })
    const topic = this.#options.registry.appliedImage.topics.get(request.topicId)
    if (topic !== undefined) this.#options.histories.onWrite(groupId, request, topic.name)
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
    const found = await this.#options.epochs.find(resets.map((one) => ({ ...one, offset: one.startOffset })))
    const stamped = resets.map((one, i) => ({
      ...one,
      state: shareStateAt(one.startOffset, found[i]!.leaderEpoch),
    }))
    this.#options.histories.onReset(groupId)
    await this.#shards.forKey(groupId).shareGroups.reset(groupId, stamped, this.#callerOf(groupId, caller))
  }

  /** Stores a group's or a queue's progress in a topic that a restore is about to create. The restore has checked the ACLs. */
  async restoreProgress(groupId: string, topicId: TopicId, records: readonly GroupRecord[]): Promise<void> {
    await this.#shards.waitWhileLoading(groupId, LOAD_WAIT_MS)
    const caller = this.#callerOf(groupId, { protocol: 'native', permissions: UNRESTRICTED })
    this.#options.histories.onReset(groupId)
    await this.#shards.forKey(groupId).shareGroups.restoreProgress(groupId, { topicId, records }, caller)
  }

  /** Forgets the state and the options of the topics. Resolves to those that the group had. */
  async deleteTopics(groupId: string, topics: readonly TopicName[]): Promise<ReadonlySet<TopicName>> {
    this.#options.histories.onReset(groupId)
    return await this.#shards
      .forKey(groupId)
      .applyIfWritable(groupId, (group, ctx) => group.requireShare().deleteTopics(topics, ctx))
  }

  #configOf(groupId: string): QueueConfig {
    const { registry, settingsFor } = this.#options
    return queueConfigOf(settingsFor(groupId), registry.appliedImage.groupConfigs.get(groupId))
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
          configExposesTopic(this.#options.authorizer, { groupId, topic, deadLetterTopic })
        )
          throw new VltavaError(
            'INVALID_CONFIG',
            `Group ${groupId} cannot read ${topic}: its config sends dead letters to ${deadLetterTopic}, and a principal that may set this config may read that topic, but not ${topic}. Delete errors.deadletterqueue.topic.name of the group. If it is right, set it again after the group has subscribed.`,
          )
      },
    }
  }

  #nextHeartbeatDelayMs(groupId: string): number {
    const { environment, settingsFor } = this.#options
    const { shareHeartbeatIntervalMs, shareSessionTimeoutMs } = settingsFor(groupId)
    return heartbeatDelayMs(shareHeartbeatIntervalMs, shareSessionTimeoutMs, environment.clock.monotonicMs())
  }
}
