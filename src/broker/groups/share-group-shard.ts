// The operations on the share groups (queues) in one partition of the offsets topic: those of members and operators, and those with which a
// partition's leader loads and stores the state of a share partition.
//
// The state of a share partition says which of its records are finished. The coordinator stores it, and the leader of the partition works
// on it. Each load or reset gives it a new *state epoch*, and the coordinator refuses writes with an older one.

import type { CoordinatorContext } from '../../core/groups/context.ts'
import type { Group } from '../../core/groups/group.ts'
import type { GroupRecord } from '../../core/groups/group-records.ts'
import { restoreProgress } from '../../core/groups/restored-progress.ts'
import type {
  LoadedShareState,
  QueueHeartbeat,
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
import type { PartitionKey, TopicId } from '../../model/ids.ts'
import type { QueueConfig } from '../../model/queues/queue-config.ts'
import type { QueuePolicyConflict } from '../../model/queues/queue-policy.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { MemberConnection, MemberConnectionTracker } from './member-connection-tracker.ts'

type Operation<T> = (group: Group, ctx: CoordinatorContext) => T

export interface ShareGroupShardOptions {
  readonly role: LeaderRole
  readonly memberConnections: MemberConnectionTracker
  readonly find: (groupId: string) => Group | undefined
  readonly admitGroup: (groupId: string) => void
  readonly admitMember: (groupId: string, memberId: string) => void
  readonly scheduleMemberExpiry: (dueMs: number) => void
  /** Settles once the group's state is replicated. */
  readonly apply: <T>(groupId: string, operation: Operation<T>) => Promise<T>
  /** Settles once an append that began after the call is committed, so never with the stale view of a deposed coordinator. */
  readonly applyAndConfirm: <T>(groupId: string, operation: Operation<T>) => Promise<T>
}

export class ShareGroupShard {
  readonly #options: ShareGroupShardOptions
  #lastStateEpoch = -1

  constructor(options: ShareGroupShardOptions) {
    this.#options = options
  }

  /** The heartbeat of Kafka's share consumers. Epoch 0 joins the group, and `topics` is null while the subscription is unchanged. */
  heartbeat(groupId: string, request: ShareHeartbeat, caller: ShareCaller): Promise<ShareHeartbeatResult> {
    const { memberId, memberEpoch, topics } = request
    const mayWrite = memberEpoch === 0 || topics !== null
    return this.#applyToMember(groupId, memberId, mayWrite, (share, ctx) =>
      share.heartbeat(request, caller, ctx),
    )
  }

  /** The heartbeat of a native worker. */
  queueHeartbeat(
    groupId: string,
    request: QueueHeartbeat,
    caller: ShareCaller,
    connection: MemberConnection,
  ): Promise<QueuePolicyConflict[]> {
    const { find, memberConnections } = this.#options
    const { memberId, topics } = request
    const known = find(groupId)?.share?.members.find(memberId)
    const subscribed = new Set(known?.topics)
    const mayWrite = known === undefined || topics.some(({ topic }) => !subscribed.has(topic))
    const applied = this.#applyToMember(groupId, memberId, mayWrite, (share, ctx) =>
      share.queueHeartbeat(request, caller, ctx),
    )
    // Attach the connection outside the operation, because a connection that is already closed calls back at once.
    if (find(groupId)?.share?.members.includes({ memberId }))
      memberConnections.attach(groupId, memberId, connection)
    return applied
  }

  leave(groupId: string, memberId: string): Promise<void> {
    return this.#options.apply(groupId, ({ share }, ctx) => share?.members.leave(memberId, ctx))
  }

  load(groupId: string, request: ShareStateLoad, config: QueueConfig): Promise<LoadedShareState> {
    return this.#options.applyAndConfirm(groupId, (group, ctx) =>
      group.requireShare().load(request, { config, newStateEpoch: () => this.#newStateEpoch() }, ctx),
    )
  }

  /**
   * Stores the state of a share partition. In a queue with a rate or concurrency limit, the same write requests permits, of which a leader
   * needs one for each delivery.
   * @param onOffer called for each partition that may now request permits. That is safe before the commit, since an offer grants nothing.
   */
  write(
    groupId: string,
    request: ShareStateWrite & { readonly isCheck?: boolean | undefined },
    config: QueueConfig,
    onOffer: (key: PartitionKey) => void,
  ): Promise<ShareWriteResult> {
    const { apply, applyAndConfirm } = this.#options
    return (request.isCheck ? apply : applyAndConfirm)(groupId, ({ share }, ctx) => {
      if (share === null) throw fencedStateError(groupId, request)
      const result = share.write(request, config, ctx)
      result.offered?.forEach(onOffer)
      return result
    })
  }

  reset(groupId: string, resets: readonly ShareReset[], caller: ShareCaller): Promise<void> {
    const { admitGroup, apply } = this.#options
    admitGroup(groupId)
    return apply(groupId, (group, ctx) =>
      group.applyToShareGroup('GROUP_ID_NOT_FOUND', ctx, (share) =>
        share.reset(resets, { ...caller, newStateEpoch: () => this.#newStateEpoch() }, ctx),
      ),
    )
  }

  /**
   * Stores a queue's progress, from a backup, in a topic that is being restored. It also takes the offsets of a consumer group, since only
   * the records tell which kind of group it is.
   */
  restoreProgress(
    groupId: string,
    progress: { readonly topicId: TopicId; readonly records: readonly GroupRecord[] },
    caller: ShareCaller,
  ): Promise<void> {
    const { admitGroup, apply, scheduleMemberExpiry } = this.#options
    admitGroup(groupId)
    return apply(groupId, (group, ctx) => {
      restoreProgress(group, progress, { ...caller, newStateEpoch: () => this.#newStateEpoch() }, ctx)
      scheduleMemberExpiry(group.anyMembership.nextExpiryMs())
    })
  }

  /**
   * Runs a member's heartbeat. Only one that `mayWrite` must pass `admitMember`, so existing members can still heartbeat while the log is
   * unwritable.
   */
  #applyToMember<T>(
    groupId: string,
    memberId: string,
    mayWrite: boolean,
    operation: (share: ShareGroup, ctx: CoordinatorContext) => T,
  ): Promise<T> {
    const { admitMember, apply, scheduleMemberExpiry } = this.#options
    if (mayWrite) admitMember(groupId, memberId)
    return apply(groupId, (group, ctx) =>
      group.applyToShareGroup('INCONSISTENT_GROUP_PROTOCOL', ctx, (share) => {
        const outcome = operation(share, ctx)
        scheduleMemberExpiry(share.members.nextExpiryMs(memberId))
        return outcome
      }),
    )
  }

  /**
   * A state epoch fences the earlier writers of a share partition, so none may ever be used again. Each epoch is stored in a record whose
   * offset is at least that number, and is revealed only once the record is committed. So the log of any successor ends beyond it, even if
   * the group has been deleted and compacted away.
   */
  #newStateEpoch(): number {
    this.#lastStateEpoch = Math.max(this.#lastStateEpoch + 1, this.#options.role.log.logEndOffset)
    return this.#lastStateEpoch
  }
}
