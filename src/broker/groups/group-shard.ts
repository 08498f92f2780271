// A shard of the group coordinator: the groups of one partition of the offsets topic, in memory for one leader epoch. It passes each event
// to the pure `Group`, and applies the effects: it writes records, completes waiting requests and notifies members.
//
// A group changes in memory first, and the response waits until the records of that change are replicated. An offset is *unstable* while an
// open transaction has committed it. A group's *retry topic* is the topic through which its replayed dead letters reach it.

import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type {
  JoinRequest,
  MemberGeneration,
  MemberIdentity,
  RemovalResults,
  SyncRequest,
} from '../../core/groups/classic-group.ts'
import {
  type CoordinatorContext,
  type JoinResult,
  newCoordinatorContext,
  type RequestId,
  type SyncResult,
  type TopicCatalog,
} from '../../core/groups/context.ts'
import {
  type CommitResults,
  Group,
  type LogEndsByPartition,
  type OffsetCommitRequest,
} from '../../core/groups/group.ts'
import type { GroupRecord } from '../../core/groups/group-records.ts'
import type { GroupView } from '../../core/groups/group-views.ts'
import type { Heartbeat, HeartbeatResult, LeaveRequest } from '../../core/groups/membership.ts'
import { encodeRecord } from '../../core/groups/record-format.ts'
import { evictMembers } from '../../core/groups/restored-progress.ts'
import { StoredGroup } from '../../core/groups/stored-group.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { GROUPS_PER_PARTITION_MAX } from '../../model/limits.ts'
import { GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { BrokerEnvironment, GroupSettings } from '../common/broker-environment.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import { ShardWriter } from '../coordinator-runtime/shard-writer.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { GroupHistories } from './group-histories.ts'
import type { GroupMemory } from './group-memory.ts'
import { GroupReplay } from './group-replay.ts'
import { type MemberConnection, MemberConnectionTracker } from './member-connection-tracker.ts'
import { OffsetTransactions, type OffsetTransactionsOptions } from './offset-transactions.ts'
import { OffsetWaiters, type OffsetWaitersOptions } from './offset-waiters.ts'
import { ShareGroupShard } from './share-group-shard.ts'
import { WaitingRequests } from './waiting-requests.ts'

/** Session deadlines are rounded up to a multiple of this, so that members that fail together cause one rebalance. */
const SESSION_EXPIRY_GRANULARITY_MS = 25
/**
 * A record without effect, which `confirmLeadership` writes if no other record is waiting: a tombstone for an id that no group can have.
 */
const NO_OP_RECORD: GroupRecord = { type: 'epoch', groupId: '', value: null }

export interface GroupCounts {
  /** The number of committed offsets, not of commit requests. */
  commits: number
  rebalances: number
}

export interface ListedGroup extends Pick<GroupView, 'groupId' | 'kind' | 'state'> {
  readonly members: number
}

export interface GroupShardOptions extends Pick<OffsetTransactionsOptions, 'verifier'> {
  readonly environment: BrokerEnvironment
  readonly settings: GroupSettings
  readonly loader: ShardLoader
  readonly catalog: () => TopicCatalog
  readonly settingsFor: (groupId: string) => GroupSettings
  readonly counts: GroupCounts
  readonly memory: GroupMemory
  readonly histories: Pick<GroupHistories, 'forget'>
  readonly waitBudget: OffsetWaitersOptions['budget']
  /**
   * The first leader epoch after a restore from a backup, or after a forced recovery from a standby's point; 0 without either. Members that
   * were stored in earlier epochs belong to the original cluster, so `load` removes them.
   */
  readonly restoredEpoch: LeaderEpoch
}

type Operation<T> = (group: Group, ctx: CoordinatorContext) => T

export class GroupShard {
  readonly role: LeaderRole
  readonly transactions: OffsetTransactions
  readonly shareGroups: ShareGroupShard
  readonly offsetWaiters: OffsetWaiters
  readonly #options: GroupShardOptions
  readonly #groups = new Map<string, Group>()
  /** Deleted groups that still have progress in their retry topics. Clients do not see them. */
  readonly #deletedGroups = new Map<string, Group>()
  readonly #writer: ShardWriter<GroupRecord>
  readonly #memberConnections = new MemberConnectionTracker((groupId, memberId) =>
    this.#onMemberDisconnected(groupId, memberId),
  )
  readonly #waitingRequests = new WaitingRequests()
  readonly #stabilityWaiters: InterruptibleSleep
  readonly #expiryTimer: WakeTimer

  constructor(options: GroupShardOptions) {
    const { environment, loader, settings, verifier, counts } = options
    const { clock } = environment
    this.role = loader.role
    this.#options = options
    this.#writer = new ShardWriter({
      environment,
      topic: GROUP_COORDINATOR_TOPIC,
      tasks: loader.tasks,
      role: loader.role,
      commitTimeoutMs: settings.commitTimeoutMs,
      encode: encodeRecord,
    })
    this.transactions = new OffsetTransactions({
      cpu: environment.cpu,
      role: loader.role,
      writer: this.#writer,
      verifier,
      counts,
      admitGroup: (groupId) => this.#admitGroup(groupId),
      applyNow: (groupId, operation) => this.#applyNow(groupId, operation),
    })
    this.shareGroups = new ShareGroupShard({
      role: loader.role,
      memberConnections: this.#memberConnections,
      find: (groupId) => this.find(groupId),
      admitGroup: (groupId) => this.#admitGroup(groupId),
      admitMember: (groupId, memberId) => this.#admitMember(groupId, { memberId, instanceId: null }),
      scheduleMemberExpiry: (dueMs) => this.#scheduleMemberExpiry(dueMs),
      apply: (groupId, operation) => this.apply(groupId, operation),
      applyAndConfirm: (groupId, operation) => this.#applyAndConfirm(groupId, operation),
    })
    this.offsetWaiters = new OffsetWaiters({
      clock,
      budget: options.waitBudget,
      catalog: options.catalog,
      find: (groupId) => this.find(groupId),
      notify: (groupId, memberId, offsets) =>
        this.#memberConnections.notifyAwaited(groupId, memberId, offsets),
    })
    this.#stabilityWaiters = new InterruptibleSleep(clock)
    // Process pending I/O first: after an event loop stall, heartbeats are still unread.
    this.#expiryTimer = new WakeTimer(clock, () => clock.afterPendingIo(() => this.#expireMembers()))
  }

  /** The groups of this shard, including changes that are not replicated yet. */
  get groups(): Iterable<Group> {
    return this.#groups.values()
  }

  get deletedGroups(): Iterable<Group> {
    return this.#deletedGroups.values()
  }

  find(groupId: string): Group | undefined {
    return this.#groups.get(groupId)
  }

  /** Rebuilds the groups by replaying the partition. Members that come from a backup or from a standby's point are removed. */
  load(): Promise<void> {
    const { environment, loader } = this.#options
    const { partition, leaderEpoch } = this.role
    const startMs = environment.clock.monotonicMs()
    const install = (replay: GroupReplay): void => {
      const { groups, openTransactions } = replay
      this.transactions.restore(openTransactions)
      for (const [groupId, stored] of groups) {
        const ctx = this.#newContext(groupId)
        const restoredMembers = replay.restoredMembersOf(groupId)
        const group = new Group(groupId, stored, ctx)
        evictMembers(group, restoredMembers, ctx)
        this.#applyEffects(group, ctx)
        this.#scheduleMemberExpiry(group.anyMembership.nextExpiryMs())
      }
      const tookMs = Math.round(environment.clock.monotonicMs() - startMs)
      if (groups.size > 0)
        environment.log.info('groups-loaded', { partition, leaderEpoch, groups: groups.size, tookMs })
    }
    return loader.load(() => new GroupReplay(this.#options.restoredEpoch), install)
  }

  /** A heartbeat of the KIP-848 protocol, where member epoch 0 is a join. While the log is unwritable, only joins are rejected. */
  heartbeat(groupId: string, request: Heartbeat, connection: MemberConnection): Promise<HeartbeatResult> {
    const { memberId, memberEpoch, metadata } = request
    if (memberEpoch === 0) this.#admitMember(groupId, { memberId, instanceId: metadata.instanceId })
    else this.#writer.requireCapacity()
    return this.apply(groupId, (group, ctx) => {
      const result = group.heartbeat(request, ctx)
      this.#groups.set(groupId, group)
      this.#memberConnections.attach(groupId, memberId, connection)
      this.#scheduleMemberExpiry(group.members.nextExpiryMs(memberId))
      this.offsetWaiters.onHeartbeat(groupId, memberId)
      return result
    })
  }

  leave(groupId: string, request: LeaveRequest): Promise<void> {
    this.#memberConnections.detach(groupId, request.memberId)
    return this.apply(groupId, (group, ctx) => group.members.leave(request, ctx))
  }

  join(groupId: string, request: JoinRequest, connection: MemberConnection): Promise<JoinResult> {
    this.#admitMember(groupId, request.info)
    const joined = this.#applyAndAwaitReply<JoinResult>(groupId, (group, requestId, ctx) =>
      group.join(request, requestId, ctx),
    )
    this.#trackClassicConnection(groupId, request.info, connection)
    return joined
  }

  sync(groupId: string, request: SyncRequest): Promise<SyncResult> {
    this.#writer.requireCapacity()
    return this.#applyAndAwaitReply(groupId, (group, requestId, ctx) =>
      group.requireClassic().sync(request, requestId, ctx),
    )
  }

  classicHeartbeat(
    groupId: string,
    request: MemberGeneration,
    connection: MemberConnection,
  ): Promise<boolean> {
    const mustJoin = this.apply(groupId, (group, ctx) => group.requireClassic().heartbeat(request, ctx))
    this.#trackClassicConnection(groupId, request, connection)
    return mustJoin
  }

  removeMembers(groupId: string, members: readonly MemberIdentity[]): Promise<RemovalResults> {
    return this.apply(groupId, (group, ctx) => {
      const outcomes = group.removeMembers(members, ctx)
      this.#scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
      return outcomes
    })
  }

  /** Like `applyIfWritable`, for an operation that may start a rebalance. */
  changeMembers(groupId: string, operation: Operation<void>): Promise<void> {
    return this.applyIfWritable(groupId, (group, ctx) => {
      operation(group, ctx)
      this.#scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
    })
  }

  commit(groupId: string, request: OffsetCommitRequest, ends: LogEndsByPartition): Promise<CommitResults> {
    this.#admitGroup(groupId)
    return this.apply(groupId, (group, ctx) => group.commit(request, ends, ctx))
  }

  applyIfWritable<T>(groupId: string, operation: Operation<T>): Promise<T> {
    this.#writer.requireWritable()
    return this.apply(groupId, operation)
  }

  async list<T>(summarize: (group: Group) => T): Promise<readonly T[]> {
    const listed = Array.from(this.groups, summarize)
    await this.#writer.whenStored(null)
    return listed
  }

  /** Applies the operation to the group now; resolves or rejects once the group's state is replicated. */
  async apply<T>(groupId: string, operation: Operation<T>): Promise<T> {
    try {
      return this.#applyNow(groupId, operation)
    } finally {
      await this.#writer.whenStored(groupId)
    }
  }

  /** Resolves once a new append is committed, which proves that no other broker had taken over the partition before the call. */
  confirmLeadership(): Promise<void> {
    return this.#writer.confirmLeadership(NO_OP_RECORD)
  }

  /** Resolves when a partition of some group has become stable, when the shard stops, or after the timeout. */
  whenAnyOffsetStabilizes(timeoutMs: number): Promise<void> {
    return this.#stabilityWaiters.sleep(timeoutMs)
  }

  forEachGroup(operation: Operation<void>): void {
    if (this.#options.loader.hasEnded) return
    for (const groups of [this.#deletedGroups, this.#groups])
      for (const groupId of groups.keys()) this.#applyNow(groupId, operation)
  }

  /** Called when the leader's lease has expired. Ends the requests that wait for other members or for offsets. */
  stepAside(): void {
    this.offsetWaiters.stop()
    this.#waitingRequests.rejectAll()
  }

  stop(): void {
    this.#expiryTimer.cancel()
    this.#stabilityWaiters.stop()
    this.offsetWaiters.stop()
    this.#memberConnections.detachAll()
    this.#waitingRequests.rejectAll()
    for (const group of [...this.groups, ...this.#deletedGroups.values()]) this.#options.memory.release(group)
    for (const { groupId } of this.groups) this.#options.histories.forget(groupId)
  }

  #admitMember(groupId: string, member: MemberIdentity): void {
    this.#admitGroup(groupId)
    this.#options.memory.admitMember(
      groupId,
      () => this.find(groupId)?.anyMembership.includes(member) ?? false,
    )
  }

  /** Throws if the log is unwritable, or if the group is new and exceeds the memory budget or the limit of groups. */
  #admitGroup(groupId: string): void {
    this.#writer.requireWritable()
    if (this.#groups.has(groupId)) return
    this.#options.memory.admitGroup(groupId)
    if (this.#groups.size < GROUPS_PER_PARTITION_MAX) return
    throw new VltavaError(
      'GROUP_MAX_SIZE_REACHED',
      `Partition ${this.role.partition} of ${OFFSETS_TOPIC} has ${GROUPS_PER_PARTITION_MAX} groups, the most allowed. Delete unused groups, or lower offsets.retention.minutes.`,
    )
  }

  #newContext(groupId: string): CoordinatorContext {
    const { environment, catalog, settingsFor, memory } = this.#options
    const nowMs = environment.clock.monotonicMs()
    const wallMs = Math.max(0, Math.floor(environment.clock.wallMs()))
    return newCoordinatorContext({
      nowMs,
      wallMs,
      catalog: catalog(),
      settings: settingsFor(groupId),
      freeOffsetBytes: memory.freeBytesForOffsets,
    })
  }

  /** Like `apply`, but it responds only after `confirmLeadership`, even if the operation has written no record. */
  async #applyAndConfirm<T>(groupId: string, operation: Operation<T>): Promise<T> {
    this.#writer.requireWritable()
    try {
      return this.#applyNow(groupId, operation)
    } finally {
      await this.confirmLeadership()
    }
  }

  /** Like `apply`, for a JoinGroup or SyncGroup, whose response may wait for the other members. */
  async #applyAndAwaitReply<T extends JoinResult | SyncResult>(
    groupId: string,
    operation: (group: Group, requestId: RequestId, ctx: CoordinatorContext) => void,
  ): Promise<T> {
    try {
      return await this.#waitingRequests.wait<T>((requestId) =>
        this.#applyNow(groupId, (group, ctx) => {
          operation(group, requestId, ctx)
          this.#scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
        }),
      )
    } finally {
      await this.#writer.whenStored(groupId)
    }
  }

  /**
   * Watches the connection of a classic member, to notice when it closes. Do not call this method inside `#applyNow`: attaching an already
   * closed connection would re-enter `#applyNow`.
   */
  #trackClassicConnection(groupId: string, { memberId }: MemberIdentity, connection: MemberConnection): void {
    if (this.find(groupId)?.classic?.has(memberId))
      this.#memberConnections.attach(groupId, memberId, connection)
  }

  #applyNow<T>(groupId: string, operation: Operation<T>): T {
    const ctx = this.#newContext(groupId)
    const group =
      this.#groups.get(groupId) ??
      this.#deletedGroups.get(groupId) ??
      new Group(groupId, new StoredGroup(), ctx)
    const generation = group.classic?.epoch ?? 0
    const { unstableCount } = group.offsets
    const outcome = operation(group, ctx)
    if (group.offsets.unstableCount < unstableCount) this.#stabilityWaiters.wake()
    if ((group.classic?.epoch ?? 0) > generation) this.#options.counts.rebalances++
    this.#applyEffects(group, ctx)
    return outcome
  }

  #applyEffects(group: Group, { records, notified, removed, replies }: CoordinatorContext): void {
    const { groupId } = group
    const { counts, environment, loader, memory } = this.#options
    if (group.exists) this.#groups.set(groupId, group)
    else if (this.#groups.delete(groupId)) {
      this.transactions.onGroupDeleted(groupId)
      this.#options.histories.forget(groupId)
      environment.log.info('group-deleted', { groupId })
    }
    const isRemembered = !group.exists && !group.retryProgress.isEmpty
    if (isRemembered) this.#deletedGroups.set(groupId, group)
    else this.#deletedGroups.delete(groupId)
    const haveMembersChanged = records.some(
      ({ type }) => type !== 'offset' && type !== 'share-partition' && type !== 'share-patch',
    )
    // `stop` has already released the memory of a stopped shard.
    if ((group.exists || isRemembered) && !loader.tasks.isStopped) memory.update(group, haveMembersChanged)
    else memory.release(group)
    this.#writer.write(groupId, records)
    this.#scheduleMemberExpiry(group.members.assignorRunDueMs)
    for (const { type, value } of records) {
      if (type === 'offset' && value !== null) counts.commits++
      else if (type === 'epoch' && value !== null) counts.rebalances++
    }
    this.#waitingRequests.complete(replies)
    this.offsetWaiters.onGroupChanged(groupId)
    for (const memberId of notified) this.#memberConnections.notify(groupId, memberId)
    for (const { memberId, reason } of removed) {
      environment.log.info('group-member-removed', { groupId, memberId, reason })
      this.#memberConnections.notify(groupId, memberId)
      this.#memberConnections.detach(groupId, memberId)
    }
  }

  #onMemberDisconnected(groupId: string, memberId: string): void {
    this.#applyNow(groupId, ({ anyMembership: members }, ctx) => {
      members.onDisconnect(memberId, ctx)
      this.#scheduleMemberExpiry(members.nextExpiryMs(memberId))
    })
  }

  #scheduleMemberExpiry(dueMs: number): void {
    this.#expiryTimer.arm(Math.ceil(dueMs / SESSION_EXPIRY_GRANULARITY_MS) * SESSION_EXPIRY_GRANULARITY_MS)
  }

  #expireMembers(): void {
    this.forEachGroup(({ anyMembership: members }, ctx) => {
      members.expire(ctx)
      this.#scheduleMemberExpiry(members.nextExpiryMs())
    })
  }
}
