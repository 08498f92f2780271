// A shard of the group coordinator: the groups of one partition of the offsets topic, in memory for one leader epoch. It passes each event
// to the pure `Group`, and applies the effects: it writes records, completes waiting requests and notifies members.
//
// A group changes in memory first, and the response waits until the records of that change are replicated. An offset is *unstable* while an
// open transaction has committed it. A group's *retry topic* is the topic through which its replayed dead letters reach it.
//
// These methods all run an operation on a group at once, and differ in what they check before it and wait for after it:
// - `applyNow` neither checks nor waits.
// - `apply` waits until the group's records are replicated.
// - `applyIfWritable` is like `apply`, but first throws if the log cannot commit records now.
// - `applyAndConfirm` throws likewise, and waits for a new append, which also proves that this broker is still the coordinator.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type {
  JoinRequest,
  MemberGeneration,
  MemberIdentity,
  RemovalResults,
  SyncRequest,
} from '../../core/groups/classic-group.ts'
import {
  type CoordinatorContext,
  type JoinOrSyncReply,
  type JoinResult,
  newCoordinatorContext,
  type RequestId,
  type SyncResult,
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
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { BatchBuilder } from '../../formats/record/batch-builder.ts'
import { buildMarker } from '../../formats/record/special-batches.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { GROUPS_PER_PARTITION_MAX, OPEN_TRANSACTIONS_PER_PARTITION_MAX } from '../../model/limits.ts'
import { restoredEpochOf } from '../../model/object-storage/remote-log.ts'
import type {
  TransactionalProducerIdentity,
  TransactionMarker,
  TransactionVersion,
} from '../../model/transactions.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import { ShardWriter } from '../coordinator-runtime/shard-writer.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { VerificationGuards } from '../partition/verification-guards.ts'
import { type GroupsContext, groupSettingsOf } from './group-context.ts'
import { GroupReplay } from './group-replay.ts'
import { type MemberConnection, MemberConnectionTracker } from './member-connection-tracker.ts'
import { OffsetWaiters } from './offset-waiters.ts'

/** Session deadlines are rounded up to a multiple of this, so that members that fail together cause one rebalance. */
const SESSION_EXPIRY_GRANULARITY_MS = 25
/**
 * A record without effect, which `confirmLeadership` writes if no other record is waiting: a tombstone for an id that no group can have.
 */
const NO_OP_RECORD: GroupRecord = { type: 'epoch', groupId: '', value: null }

export interface ListedGroup extends Pick<GroupView, 'groupId' | 'kind' | 'state'> {
  readonly members: number
}

type Operation<T> = (group: Group, ctx: CoordinatorContext) => T

export class GroupShard {
  readonly role: LeaderRole
  readonly transactions: OffsetTransactions
  readonly offsetWaiters: OffsetWaiters
  readonly #context: GroupsContext
  readonly #loader: ShardLoader
  /**
   * The first leader epoch after a restore from a backup, or after a recovery on a standby node. It is 0 without either.
   * Members that were stored in earlier epochs belong to the original cluster, so `load` removes them.
   */
  readonly #restoredEpoch: LeaderEpoch
  readonly #groups = new Map<string, Group>()
  /** Deleted groups that still have progress in their retry topics. Clients do not see them. */
  readonly #deletedGroups = new Map<string, Group>()
  readonly #writer: ShardWriter<GroupRecord>
  readonly memberConnections = new MemberConnectionTracker((groupId, memberId) =>
    this.#onMemberDisconnected(groupId, memberId),
  )
  readonly #waitingRequests = new WaitingRequests()
  readonly #stabilityWaiters: InterruptibleSleep
  readonly #expiryTimer: WakeTimer
  #lastStateEpoch = -1

  constructor(context: GroupsContext, loader: ShardLoader) {
    const { environment, settings, registry } = context
    const { clock } = environment
    this.role = loader.role
    this.#context = context
    this.#loader = loader
    this.#restoredEpoch = Math.max(
      registry.appliedImage.recovery?.pointEpoch ?? 0,
      restoredEpochOf(partitionOf(registry.appliedImage, loader.role)?.remoteLog) ?? 0,
    )
    this.#writer = new ShardWriter(loader, settings.groups.commitTimeoutMs, encodeRecord)
    this.transactions = new OffsetTransactions(context, this, this.#writer)
    this.offsetWaiters = new OffsetWaiters(context, this.#groups, this.memberConnections)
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

  /** Rebuilds the groups by replaying the partition. Members from before `#restoredEpoch` are removed. */
  load(): Promise<void> {
    const { environment } = this.#context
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
        this.scheduleMemberExpiry(group.anyMembership.nextExpiryMs())
      }
      const tookMs = Math.round(environment.clock.monotonicMs() - startMs)
      if (groups.size > 0)
        environment.log.info('groups-loaded', { partition, leaderEpoch, groups: groups.size, tookMs })
    }
    return this.#loader.load(() => new GroupReplay(this.#restoredEpoch), install)
  }

  /** A heartbeat of the KIP-848 protocol, where member epoch 0 is a join. A join needs a writable log, and any other only buffer space. */
  heartbeat(groupId: string, request: Heartbeat, connection: MemberConnection): Promise<HeartbeatResult> {
    const { memberId, memberEpoch, metadata } = request
    if (memberEpoch === 0) this.admitMember(groupId, { memberId, instanceId: metadata.instanceId })
    else this.#writer.requireCapacity()
    return this.apply(groupId, (group, ctx) => {
      const result = group.heartbeat(request, ctx)
      this.#groups.set(groupId, group)
      this.memberConnections.attach(groupId, memberId, connection)
      this.scheduleMemberExpiry(group.members.nextExpiryMs(memberId))
      this.offsetWaiters.onHeartbeat(groupId, memberId)
      return result
    })
  }

  leave(groupId: string, request: LeaveRequest): Promise<void> {
    this.memberConnections.detach(groupId, request.memberId)
    return this.apply(groupId, (group, ctx) => group.members.leave(request, ctx))
  }

  join(groupId: string, request: JoinRequest, connection: MemberConnection): Promise<JoinResult> {
    this.admitMember(groupId, request.info)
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
      this.scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
      return outcomes
    })
  }

  /** Like `applyIfWritable`, for an operation that may start a rebalance. */
  changeMembers(groupId: string, operation: Operation<void>): Promise<void> {
    return this.applyIfWritable(groupId, (group, ctx) => {
      operation(group, ctx)
      this.scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
    })
  }

  commit(groupId: string, request: OffsetCommitRequest, ends: LogEndsByPartition): Promise<CommitResults> {
    this.admitGroup(groupId)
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

  /** Even an error of the operation waits for the replication. */
  async apply<T>(groupId: string, operation: Operation<T>): Promise<T> {
    try {
      return this.applyNow(groupId, operation)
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

  /**
   * A state epoch fences the earlier writers of a share partition, so none may ever be used again. Each epoch is stored in a record whose
   * offset is at least that number, and is revealed only once the record is committed. So the log of any successor ends beyond it, even if
   * the group has been deleted and compacted away.
   */
  readonly newStateEpoch = (): number => {
    this.#lastStateEpoch = Math.max(this.#lastStateEpoch + 1, this.role.log.logEndOffset)
    return this.#lastStateEpoch
  }

  forEachGroup(operation: Operation<void>): void {
    if (this.#loader.hasEnded) return
    for (const groups of [this.#deletedGroups, this.#groups])
      for (const groupId of groups.keys()) this.applyNow(groupId, operation)
  }

  /** Called when this broker may have been replaced as the leader. Ends the requests that wait for other members or for offsets. */
  stepAside(): void {
    this.offsetWaiters.stop()
    this.#waitingRequests.rejectAll()
  }

  stop(): void {
    this.#expiryTimer.cancel()
    this.#stabilityWaiters.stop()
    this.offsetWaiters.stop()
    this.memberConnections.detachAll()
    this.#waitingRequests.rejectAll()
    for (const group of [...this.groups, ...this.#deletedGroups.values()]) this.#context.memory.release(group)
    for (const { groupId } of this.groups) this.#context.histories.forget(groupId)
  }

  admitMember(groupId: string, member: MemberIdentity): void {
    this.admitGroup(groupId)
    this.#context.memory.admitMember(
      groupId,
      () => this.find(groupId)?.anyMembership.includes(member) ?? false,
    )
  }

  /** Throws if the log is unwritable, or if the group is new and exceeds the memory budget or the limit of groups. */
  admitGroup(groupId: string): void {
    this.#writer.requireWritable()
    if (this.#groups.has(groupId)) return
    this.#context.memory.admitGroup(groupId)
    if (this.#groups.size < GROUPS_PER_PARTITION_MAX) return
    throw new VltavaError(
      'GROUP_MAX_SIZE_REACHED',
      `Partition ${this.role.partition} of ${OFFSETS_TOPIC} has ${GROUPS_PER_PARTITION_MAX} groups, the most allowed. Delete unused groups, or lower offsets.retention.minutes.`,
    )
  }

  #newContext(groupId: string): CoordinatorContext {
    const { environment, catalog, memory } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const wallMs = Math.max(0, Math.floor(environment.clock.wallMs()))
    return newCoordinatorContext({
      nowMs,
      wallMs,
      catalog: catalog(),
      settings: groupSettingsOf(this.#context, groupId),
      freeOffsetBytes: memory.freeBytesForOffsets,
    })
  }

  async applyAndConfirm<T>(groupId: string, operation: Operation<T>): Promise<T> {
    this.#writer.requireWritable()
    try {
      return this.applyNow(groupId, operation)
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
        this.applyNow(groupId, (group, ctx) => {
          operation(group, requestId, ctx)
          this.scheduleMemberExpiry(group.activeMembership.nextExpiryMs())
        }),
      )
    } finally {
      await this.#writer.whenStored(groupId)
    }
  }

  /**
   * Watches the connection of a classic member, to notice when it closes. Do not call this method inside `applyNow`: attaching an already
   * closed connection would re-enter `applyNow`.
   */
  #trackClassicConnection(groupId: string, { memberId }: MemberIdentity, connection: MemberConnection): void {
    if (this.find(groupId)?.classic?.has(memberId))
      this.memberConnections.attach(groupId, memberId, connection)
  }

  /** An unknown group starts out empty. The operation collects its effects in `ctx`, and `#applyEffects` carries them out. */
  applyNow<T>(groupId: string, operation: Operation<T>): T {
    const ctx = this.#newContext(groupId)
    const group =
      this.#groups.get(groupId) ??
      this.#deletedGroups.get(groupId) ??
      new Group(groupId, new StoredGroup(), ctx)
    const generation = group.classic?.epoch ?? 0
    const { unstableCount } = group.offsets
    const outcome = operation(group, ctx)
    if (group.offsets.unstableCount < unstableCount) this.#stabilityWaiters.wake()
    if ((group.classic?.epoch ?? 0) > generation) this.#context.counts.rebalances++
    this.#applyEffects(group, ctx)
    return outcome
  }

  #applyEffects(group: Group, { records, notified, removed, replies }: CoordinatorContext): void {
    const { groupId } = group
    const { counts, environment, memory } = this.#context
    if (group.exists) this.#groups.set(groupId, group)
    else if (this.#groups.delete(groupId)) {
      this.transactions.onGroupDeleted(groupId)
      this.#context.histories.forget(groupId)
      environment.log.info('group-deleted', { groupId })
    }
    const isRemembered = !group.exists && !group.retryProgress.isEmpty
    if (isRemembered) this.#deletedGroups.set(groupId, group)
    else this.#deletedGroups.delete(groupId)
    const haveMembersChanged = records.some(
      ({ type }) => type !== 'offset' && type !== 'share-partition' && type !== 'share-patch',
    )
    // `stop` has already released the memory of a stopped shard.
    if ((group.exists || isRemembered) && !this.#loader.tasks.isStopped)
      memory.update(group, haveMembersChanged)
    else memory.release(group)
    this.#writer.write(groupId, records)
    this.scheduleMemberExpiry(group.members.assignorRunDueMs)
    for (const { type, value } of records) {
      if (type === 'offset' && value !== null) counts.commits++
      else if (type === 'epoch' && value !== null) counts.rebalances++
    }
    this.#waitingRequests.complete(replies)
    this.offsetWaiters.onGroupChanged(groupId)
    for (const memberId of notified) this.memberConnections.notify(groupId, memberId)
    for (const { memberId, reason } of removed) {
      environment.log.info('group-member-removed', { groupId, memberId, reason })
      this.memberConnections.notify(groupId, memberId)
      this.memberConnections.detach(groupId, memberId)
    }
  }

  #onMemberDisconnected(groupId: string, memberId: string): void {
    this.applyNow(groupId, ({ anyMembership: members }, ctx) => {
      members.onDisconnect(memberId, ctx)
      this.scheduleMemberExpiry(members.nextExpiryMs(memberId))
    })
  }

  scheduleMemberExpiry(dueMs: number): void {
    this.#expiryTimer.arm(Math.ceil(dueMs / SESSION_EXPIRY_GRANULARITY_MS) * SESSION_EXPIRY_GRANULARITY_MS)
  }

  #expireMembers(): void {
    this.forEachGroup(({ anyMembership: members }, ctx) => {
      members.expire(ctx)
      this.scheduleMemberExpiry(members.nextExpiryMs())
    })
  }
}

/** Fits one empty record. The log's check of a producer reads only the batch header. */
const PROBE_BATCH_MAX_BYTES = 128

export interface TransactionalCommit {
  readonly request: OffsetCommitRequest
  readonly ends: LogEndsByPartition
  readonly producer: TransactionalProducerIdentity
  readonly version: TransactionVersion
}

/**
 * Handles the transactions that commit offsets to one partition of the offsets topic. The coordinator's memory runs ahead of its log and is
 * never rolled back, so whatever the log would refuse must be refused here first. For that, a producer has only one write in flight at a
 * time: the log's state of that producer is then current when it is checked, and stays so until the append.
 *
 * The `writer` buffers the coordinator's records, and appends them to the log. A marker is the control batch that ends a transaction.
 */
class OffsetTransactions {
  readonly #context: GroupsContext
  readonly #shard: GroupShard
  readonly #writer: ShardWriter<GroupRecord>
  /**
   * A guard is a transaction's permission to write here, which its marker ends. So no write can follow the marker. These guards are
   * separate from the leader role's, which see a marker only when it is appended, and not while it is buffered.
   */
  readonly #guards = new VerificationGuards()
  /** By producer id, the groups for which its open transaction wrote offsets. */
  #open = new Map<number, Set<string>>()

  constructor(context: GroupsContext, shard: GroupShard, writer: ShardWriter<GroupRecord>) {
    this.#context = context
    this.#shard = shard
    this.#writer = writer
  }

  restore(open: Map<number, Set<string>>): void {
    this.#open = open
  }

  onGroupDeleted(groupId: string): void {
    for (const groupIds of this.#open.values()) groupIds.delete(groupId)
  }

  /** Writes offsets as part of a transaction, once the transaction's coordinator has confirmed it. They stay pending until its marker. */
  async commit(groupId: string, commit: TransactionalCommit): Promise<CommitResults> {
    const { verifier } = this.#context
    const writer = this.#writer
    const { producer, version } = commit
    const { topicId, partition } = this.#shard.role
    const guard = this.#guards.acquire(producer, () =>
      verifier.verify(producer, { topicId, partition }, version),
    )
    await guard.verification
    while (writer.hasUncommitted(producer.producerId)) await writer.whenStored(producer.producerId)
    // No await from here to the write: a marker (TX-02) or a rebalance (KIP-447) must not come between.
    this.#shard.admitGroup(groupId)
    guard.requireValid()
    this.#admitProducer(producer)
    try {
      return this.#writePendingOffsets(groupId, commit)
    } finally {
      await writer.whenStored(groupId)
    }
  }

  /** Ends a transaction. Neither the state of its groups nor their memory budgets can refuse the marker (TX-24). */
  async writeMarker(marker: TransactionMarker, version: TransactionVersion): Promise<void> {
    const { environment, counts } = this.#context
    const writer = this.#writer
    const { producerId, commit } = marker
    while (writer.hasUncommitted(producerId)) await writer.whenStored(producerId)
    writer.requireWritable()
    this.#shard.role.log.producers.state.check(buildMarker(marker, 0, environment.cpu), false, version)
    this.#guards.onMarker(marker, version)
    const groupIds = this.#open.get(producerId) ?? []
    this.#open.delete(producerId)
    writer.writeMarker(groupIds, marker, version)
    for (const groupId of groupIds) {
      const committed = this.#shard.applyNow(groupId, ({ offsets }) =>
        offsets.endTransaction(producerId, commit),
      )
      counts.commits += committed
    }
    await writer.whenStored(producerId)
  }

  /** Throws if the log would refuse a transactional batch of this producer. It finds that out by checking an empty batch, the probe. */
  #admitProducer(producer: TransactionalProducerIdentity): void {
    const { cpu } = this.#context.environment
    const { role } = this.#shard
    const probe = new BatchBuilder({ cpu, maxBytes: PROBE_BATCH_MAX_BYTES })
    probe.tryAppend({ key: null, value: null, timestampMs: 0 })
    role.log.producers.state.check(probe.build({ ...producer, isTransactional: true }), false)
    // The log does not count the transactions that are still in the writer's buffer.
    if (this.#open.has(producer.producerId) || this.#open.size < OPEN_TRANSACTIONS_PER_PARTITION_MAX) return
    throw new VltavaError(
      'POLICY_VIOLATION',
      `Partition ${role.partition} of ${OFFSETS_TOPIC} has ${OPEN_TRANSACTIONS_PER_PARTITION_MAX} open transactions, the most allowed. Abort this one, and use fewer or shorter transactions.`,
    )
  }

  #writePendingOffsets(groupId: string, { request, ends, producer }: TransactionalCommit): CommitResults {
    const { producerId } = producer
    // Collected apart from the context's records, which the shard writes outside any transaction.
    const records: GroupRecord[] = []
    const results = this.#shard.applyNow(groupId, (group, ctx) =>
      group.commit({ ...request, producerId }, ends, { ...ctx, records }),
    )
    if (records.length > 0) {
      this.#writer.writeInTransaction(groupId, records, producer)
      this.#open.set(producerId, (this.#open.get(producerId) ?? new Set<string>()).add(groupId))
    }
    return results
  }
}

/** Pending JoinGroup and SyncGroup requests, at most one per member. */
class WaitingRequests {
  readonly #waiting = new Map<RequestId, Deferred<JoinResult | SyncResult>>()
  #nextRequestId = 0

  /** `submit` must pass the request to its group synchronously. */
  async wait<T extends JoinResult | SyncResult>(submit: (requestId: RequestId) => void): Promise<T> {
    const requestId = this.#nextRequestId++
    const outcome = deferred<JoinResult | SyncResult>()
    this.#waiting.set(requestId, outcome)
    try {
      submit(requestId)
      return (await outcome.promise) as T
    } finally {
      this.#waiting.delete(requestId)
    }
  }

  complete(replies: readonly JoinOrSyncReply[]): void {
    for (const { requestId, outcome } of replies) {
      if (outcome instanceof VltavaError) this.#waiting.get(requestId)?.reject(outcome)
      else this.#waiting.get(requestId)?.resolve(outcome)
    }
  }

  rejectAll(): void {
    for (const outcome of this.#waiting.values()) outcome.reject(new VltavaError('NOT_COORDINATOR'))
  }
}
