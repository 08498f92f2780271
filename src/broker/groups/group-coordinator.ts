// The group coordinator (docs/adr/0031-groups-live-in-a-compacted-topic.md). For each partition of the offsets topic that this broker
// leads, it has a shard with that partition's groups in memory, and routes requests to it. It is protocol-neutral: groups-feature.ts and
// kafka/groups translate requests.
//
// A share group is a queue. A marker is the batch that commits or aborts a transaction in one partition. Offsets that are committed in a
// transaction are *pending*, or unstable, until its marker.
//
// `#shards.forKey` returns a group's shard, and throws unless this broker coordinates the group and has loaded it. A shard's `apply` runs
// an operation at once, on an empty group if the name is unknown, and resolves when the group's state is replicated. `applyIfWritable`
// first throws if the log cannot commit records now. `group.share` is null unless the group is a queue, and `requireExists` throws for a
// queue too.

import { NEVER, type PeriodicTask, type TaskRun } from '../../base/async/task-scope.ts'
import { changedKeys } from '../../base/layered-map.ts'
import type {
  JoinRequest,
  MemberGeneration,
  MemberIdentity,
  RemovalResults,
  SyncRequest,
} from '../../core/groups/classic-group.ts'
import type {
  JoinResult,
  PartitionSet,
  SyncResult,
  TopicCatalog,
  TopicInfo,
} from '../../core/groups/context.ts'
import type {
  CommitResults,
  Group,
  LogEndsByPartition,
  OffsetCommitRequest,
} from '../../core/groups/group.ts'
import type { NamedPartition } from '../../core/groups/group-records.ts'
import type { GroupView, OffsetView, ShareGroupView } from '../../core/groups/group-views.ts'
import type { Heartbeat, HeartbeatResult, LeaveRequest, MemberState } from '../../core/groups/membership.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { queueDeadLettersRefusal } from '../../core/metadata/settings/topic-rules.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type PartitionIndex,
  partitionKey,
  type TopicId,
  type TopicName,
  type TopicPartition,
} from '../../model/ids.ts'
import { budgetBytes } from '../../model/memory-budgets.ts'
import { type CoordinatorPosition, generationOf } from '../../model/recovery.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type {
  TransactionalProducerIdentity,
  TransactionMarker,
  TransactionVersion,
} from '../../model/transactions.ts'
import { type FoundCoordinator, GROUP_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { GroupSettings } from '../common/broker-environment.ts'
import { CoordinatorFinder, CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { recoveredEndOffset } from '../partition/leader-role.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { LagMeter } from '../requests/lag-meter.ts'
import { type GroupCounts, type GroupsContext, groupSettingsOf, heartbeatDelayMs } from './group-context.ts'
import { GroupHistories } from './group-histories.ts'
import { GroupMemory } from './group-memory.ts'
import { GroupShard, type ListedGroup, type TransactionalCommit } from './group-shard.ts'
import { CommitEpochs, LogEndLookup } from './log-end-lookup.ts'
import { type MemberConnection, memberKey } from './member-connection-tracker.ts'
import { OffsetValidator } from './offset-validator.ts'
import { AWAITED_OFFSETS_MAX, type OffsetWait, type WaitingConnection } from './offset-waiters.ts'
import { ShareGroupCoordinator } from './share-group-coordinator.ts'

/**
 * How long a fetch of offsets waits for an open transaction. A healthy transaction ends milliseconds after it commits offsets, and a longer
 * wait would delay a Kafka connection's heartbeats.
 */
const STABLE_OFFSETS_WAIT_MS = 500

interface OffsetsRead {
  /** null for all partitions. */
  readonly requested: PartitionSet | null
  readonly requireStable: boolean
  /**
   * Whether the response has no field for leader epochs, so that the consumer cannot notice by itself that its offset's record was lost.
   */
  readonly ignoresEpochs: boolean
}

/** Request methods can throw VltavaError synchronously or reject with it. */
export class GroupCoordinator {
  readonly context: GroupsContext
  readonly counts: GroupCounts = { commits: 0, rebalances: 0 }
  readonly memory: GroupMemory
  /** The recent lag of each group, for the console's charts. */
  readonly histories: GroupHistories
  readonly shareGroups: ShareGroupCoordinator
  readonly #finder: CoordinatorFinder
  readonly #shards: CoordinatorShards<GroupShard>
  readonly #logEndLookup: LogEndLookup
  /** Rewinds committed offsets that point past records which an unclean election has lost. */
  readonly #offsetValidator: OffsetValidator
  /** Each member's last commit that is waiting for a log end lookup. Later commits queue behind it. */
  readonly #lastWaitingCommitByMember = new Map<string, Promise<unknown>>()
  readonly #offsetExpiry: PeriodicTask
  #catalog: ImageCatalog

  constructor(feature: FeatureContext, verifier: TransactionVerification, lagMeter: LagMeter) {
    const { environment, registry, settings, tasks } = feature
    this.memory = new GroupMemory(environment)
    this.histories = new GroupHistories(
      environment.clock,
      budgetBytes('group_history', environment.process.memoryMaxBytes),
    )
    const context: GroupsContext = {
      ...feature,
      verifier,
      lagMeter,
      counts: this.counts,
      memory: this.memory,
      histories: this.histories,
      waitBudget: { freeOffsets: AWAITED_OFFSETS_MAX },
      catalog: () => this.#catalog,
    }
    this.context = context
    this.#finder = new CoordinatorFinder(context, GROUP_COORDINATOR_TOPIC)
    this.#shards = new CoordinatorShards(
      context,
      GROUP_COORDINATOR_TOPIC,
      (loader) => new GroupShard(context, loader),
    )
    this.#logEndLookup = new LogEndLookup(context)
    const epochs = new CommitEpochs(context, this.#logEndLookup)
    this.#offsetValidator = new OffsetValidator(context, this.#shards, this.#logEndLookup, epochs)
    this.shareGroups = new ShareGroupCoordinator(context, this.#shards, epochs)
    this.#catalog = new ImageCatalog(registry.appliedImage)
    this.#offsetExpiry = tasks.every(
      { name: 'offset-expiry', onError: 'fatal', isCleanup: true },
      () => (this.#shards.size > 0 ? settings.groups.retentionCheckIntervalMs : NEVER),
      (run) => this.#expireOffsets(run),
    )
  }

  /** Call after the local partitions have taken their roles from a new metadata image. */
  onMetadataImageApplied(): void {
    const before = this.#catalog
    this.#catalog = new ImageCatalog(this.context.registry.appliedImage)
    this.#shards.onMetadataImageApplied()
    if (this.#shards.size > 0 && this.#catalog.differsFrom(before))
      for (const shard of this.#shards.active()) shard.forEachGroup((group, ctx) => group.topicsChanged(ctx))
    this.#offsetExpiry.reschedule()
    this.#offsetValidator.onMetadataImageApplied()
  }

  find(groupId: string, options: { readonly create: boolean }): Promise<FoundCoordinator> {
    return this.#finder.find(groupId, options)
  }

  /** The partition of `__consumer_offsets` that stores the group. Creates the topic if needed. */
  offsetsPartitionOf(groupId: string): Promise<TopicPartition> {
    return this.#finder.partitionOf(groupId)
  }

  /** The loaded consumer groups, for metrics, including changes that are not replicated yet. */
  *groupViews({ withMembersOnly = false } = {}): Iterable<GroupView> {
    for (const { groups } of this.#shards.active())
      for (const group of groups)
        if (group.share === null && (!withMembersOnly || group.activeMembership.size > 0))
          yield group.view(this.#catalog)
  }

  /** The loaded groups of all kinds. A view is built only on demand, because most may not be needed. */
  *allGroups(): Iterable<{ groupId: string; hasMembers: boolean; view: () => GroupView | ShareGroupView }> {
    for (const { groups } of this.#shards.active())
      for (const group of groups) {
        const { size } = group.share?.members ?? group.activeMembership
        yield { groupId: group.groupId, hasMembers: size > 0, view: () => this.#viewOf(group) }
      }
  }

  /** Describes a group of any kind. */
  viewOf(groupId: string): Promise<GroupView | ShareGroupView> {
    return this.readGroup(groupId, (group) =>
      this.#viewOf(group.share === null ? group.requireExists() : group),
    )
  }

  get hasUnavailableGroups(): boolean {
    return this.#shards.hasUnavailablePartition
  }

  /** This broker's settings, overridden by the configs of the group. */
  settingsFor(groupId: string): GroupSettings {
    return groupSettingsOf(this.context, groupId)
  }

  /** The delay until the next heartbeat, for a heartbeat response that is sent now. */
  nextHeartbeatDelayMs(groupId: string): number {
    const { heartbeatIntervalMs, sessionTimeoutMs } = this.settingsFor(groupId)
    return heartbeatDelayMs(
      heartbeatIntervalMs,
      sessionTimeoutMs,
      this.context.environment.clock.monotonicMs(),
    )
  }

  heartbeat(groupId: string, request: Heartbeat, connection: MemberConnection): Promise<HeartbeatResult> {
    return this.#shards.forKey(groupId).heartbeat(groupId, request, connection)
  }

  leave(groupId: string, request: LeaveRequest): Promise<void> {
    return this.#shards.forKey(groupId).leave(groupId, request)
  }

  findMember(groupId: string, memberId: string): MemberState | undefined {
    return this.#shards.forKey(groupId).find(groupId)?.members.find(memberId)
  }

  /**
   * Whether an earlier group of this name left progress in a retry topic, through which replayed dead letters reach a group. The result is
   * false until the group exists again, because `find` does not see deleted groups.
   */
  hasRetryProgress(groupId: string): boolean {
    return this.#shards.forKey(groupId).find(groupId)?.retryProgress.isEmpty === false
  }

  /** How far the group's log reaches, now and at the last forced recovery. It shows whether a recovery has undone an earlier change. */
  positionOf(groupId: string): CoordinatorPosition {
    const { role } = this.#shards.forKey(groupId)
    const { recovery } = this.context.registry.appliedImage
    return {
      recoveryCount: generationOf(recovery?.recoveryId ?? null),
      endOffset: role.log.logEndOffset,
      endOffsetAtRecovery: recovery === undefined ? 0 : recoveredEndOffset(role, recovery.leaderEpoch),
    }
  }

  isMemberReconciled(groupId: string, memberId: string): boolean {
    return this.#shards.find(groupId)?.find(groupId)?.members.isReconciled(memberId) ?? false
  }

  join(groupId: string, request: JoinRequest, connection: MemberConnection): Promise<JoinResult> {
    return this.#shards.forKey(groupId).join(groupId, request, connection)
  }

  sync(groupId: string, request: SyncRequest): Promise<SyncResult> {
    return this.#shards.forKey(groupId).sync(groupId, request)
  }

  /** Resolves to whether the member must rejoin. */
  classicHeartbeat(
    groupId: string,
    request: MemberGeneration,
    connection: MemberConnection,
  ): Promise<boolean> {
    return this.#shards.forKey(groupId).classicHeartbeat(groupId, request, connection)
  }

  removeMembers(groupId: string, members: readonly MemberIdentity[]): Promise<RemovalResults> {
    return this.#shards.forKey(groupId).removeMembers(groupId, members)
  }

  /** Like `commit`, but accepts offsets beyond the log end. */
  commitWithoutLogEndCheck(groupId: string, request: OffsetCommitRequest): Promise<CommitResults> {
    return this.#commit(groupId, request, new Map(), null)
  }

  /**
   * Commits offsets after checking them against the ends of their logs. With a producer, the commit is part of that producer's transaction,
   * which has version 2 (KIP-890).
   */
  commit(
    groupId: string,
    request: OffsetCommitRequest,
    producer: TransactionalProducerIdentity | null,
  ): Promise<CommitResults> {
    const ends = this.#logEndLookup.find(request.positions)
    return this.#commit(groupId, request, ends, producer && { producer, version: 2 })
  }

  /** Like `commitWithoutLogEndCheck`, but the offsets are pending until the producer's marker. */
  commitInTransaction(
    groupId: string,
    request: OffsetCommitRequest,
    producer: TransactionalProducerIdentity,
    version: TransactionVersion,
  ): Promise<CommitResults> {
    return this.#commit(groupId, request, new Map(), { producer, version })
  }

  /**
   * Ends a transaction in a partition of `__consumer_offsets`. Resolves once the marker is committed and applied to the groups.
   * @throws VltavaError INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED, or a retriable error of coordinators
   */
  async writeMarker(
    partition: PartitionIndex,
    marker: TransactionMarker,
    version: TransactionVersion,
  ): Promise<void> {
    await this.#shards.forPartition(partition).transactions.writeMarker(marker, version)
  }

  /** With `requireStable`, fails with UNSTABLE_OFFSET_COMMIT if an open transaction may still change one of the offsets. */
  fetchOffsets(
    groupId: string,
    requested: PartitionSet | null,
    requireStable: boolean,
  ): Promise<readonly OffsetView[]> {
    return this.readOffsets(
      groupId,
      { requested, requireStable, ignoresEpochs: false },
      ({ offsets }, catalog) => {
        const unstable = requireStable ? offsets.findUnstable(requested, catalog) : undefined
        if (unstable === undefined)
          return requested === null ? offsets.all() : offsets.select(requested, catalog)
        throw new VltavaError(
          'UNSTABLE_OFFSET_COMMIT',
          `An open transaction has a pending offset of group ${groupId} for partition ${unstable.partition} of ${unstable.topic}. Try again, or find it with: vltava transaction list`,
        )
      },
    )
  }

  /** Waits until the group commits one of the offsets, at most for `maxWaitMs`. Resolves to its replicated committed offsets. */
  async awaitOffsets(request: OffsetWait, connection: WaitingConnection): Promise<readonly OffsetView[]> {
    const { groupId, topicId, offsets } = request
    await this.#shards.forKey(groupId).offsetWaiters.wait(request, connection)
    this.refuseShareGroup(groupId)
    if (this.#catalog.byId(topicId) === null)
      throw new VltavaError('UNKNOWN_TOPIC_ID', `No topic has the id ${topicId}; it may have been deleted.`)
    const partitions = offsets.map(({ partition }) => partition)
    return await this.fetchOffsets(groupId, [{ topicId, partitions }], false)
  }

  /** Like `readGroup`, but first validates the offsets, and with `requireStable` waits briefly while one of them is pending. */
  async readOffsets<T>(
    groupId: string,
    { requested, requireStable, ignoresEpochs }: OffsetsRead,
    read: (group: Group, catalog: TopicCatalog) => T,
  ): Promise<T> {
    const { clock } = this.context.environment
    // The partitions that must be stable: null stands for all, and an empty list for none.
    const mustBeStable = requireStable ? requested : []
    // With `requireStable`, first confirm that this broker is still the coordinator. A deposed one would miss the offsets that transactions
    // have committed at its successor, and the consumer would process their input again.
    if (mustBeStable?.length !== 0 && this.context.registry.appliedImage.topicIds.has(TRANSACTIONS_TOPIC))
      await this.#shards.forKey(groupId).confirmLeadership()
    const deadlineMs = clock.monotonicMs() + STABLE_OFFSETS_WAIT_MS
    while (clock.monotonicMs() < deadlineMs) {
      const shard = this.#shards.forKey(groupId)
      if (shard.find(groupId)?.offsets.findUnstable(mustBeStable, this.#catalog) === undefined) break
      await shard.whenAnyOffsetStabilizes(Math.ceil(deadlineMs - clock.monotonicMs()))
    }
    await this.#offsetValidator.beforeFetch(groupId, requested, ignoresEpochs)
    return this.readGroup(groupId, read)
  }

  /** Deletes committed offsets, except those of topics that the group subscribes to. Resolves to the subscribed topics. */
  deleteOffsets(groupId: string, partitions: readonly NamedPartition[]): Promise<ReadonlySet<TopicName>> {
    return this.#shards
      .forKey(groupId)
      .applyIfWritable(groupId, (group, ctx) => group.requireExists().deleteOffsets(partitions, ctx))
  }

  /** Calls `read` now, even if the group does not exist; resolves once the group's state is replicated. */
  readGroup<T>(groupId: string, read: (group: Group, catalog: TopicCatalog) => T): Promise<T> {
    return this.#shards.forKey(groupId).apply(groupId, (group, { catalog }) => read(group, catalog))
  }

  async readAllGroups<T>(read: (group: Group) => T): Promise<T[]> {
    const shards = this.loadedPartitions().map((partition) => this.#shards.forPartition(partition))
    return (await Promise.all(shards.map((shard) => shard.list(read)))).flat()
  }

  describe(groupId: string): Promise<GroupView & { readonly nowMs: number }> {
    return this.#shards.forKey(groupId).apply(groupId, (group, { catalog, wallMs }) => ({
      ...group.requireExists().view(catalog),
      nowMs: wallMs,
    }))
  }

  /** Deletes a group of any kind. */
  delete(groupId: string): Promise<void> {
    return this.#shards
      .forKey(groupId)
      .applyIfWritable(groupId, (group, ctx) =>
        (group.share === null ? group.requireExists() : group).delete(ctx),
      )
  }

  /** Leaves out share groups, which `list-queues` lists instead. */
  async list(partition: PartitionIndex): Promise<readonly ListedGroup[]> {
    const listed = await this.#shards
      .forPartition(partition)
      .list(({ groupId, kind, activeMembership: { state, size }, share }) =>
        share === null ? [{ groupId, kind, state, members: size }] : [],
      )
    return listed.flat()
  }

  async listShareGroups(
    partition: PartitionIndex,
  ): Promise<readonly { readonly groupId: string; readonly members: number }[]> {
    const listed = await this.#shards
      .forPartition(partition)
      .list(({ groupId, share }) => (share === null ? [] : [{ groupId, members: share.members.size }]))
    return listed.flat()
  }

  /**
   * Throws if the group is a share group. That gives a native request a clearer error than Kafka's GROUP_ID_NOT_FOUND, which clients take
   * for a name that is free.
   */
  refuseShareGroup(groupId: string): void {
    this.#shards.forKey(groupId).find(groupId)?.requireNotShare('INCONSISTENT_GROUP_PROTOCOL')
  }

  /** Throws if the group is a consumer group. */
  refuseConsumerGroup(groupId: string): void {
    this.#shards.forKey(groupId).find(groupId)?.requireNotConsumer('INCONSISTENT_GROUP_PROTOCOL')
  }

  /** Whether the group's `__consumer_offsets` partition is loading or about to load, or that topic is not in the metadata yet. */
  isLoading(groupId: string): boolean {
    return this.#shards.isLoading(groupId)
  }

  /** Resolves once the group's shard is no longer loading, or after the timeout. */
  waitWhileLoading(groupId: string, timeoutMs: number): Promise<void> {
    return this.#shards.waitWhileLoading(groupId, timeoutMs)
  }

  /** The `__consumer_offsets` partitions that this broker leads. Throws unless all are loaded and may serve requests. */
  loadedPartitions(): readonly PartitionIndex[] {
    return this.#shards.loadedPartitions()
  }

  /** Throws unless this broker leads the `__consumer_offsets` partition and has loaded it. */
  requireShard(partition: PartitionIndex): GroupShard {
    return this.#shards.forPartition(partition)
  }

  /** Throws unless this broker coordinates the group and has loaded it. */
  requireCoordinator(groupId: string): void {
    this.#shards.forKey(groupId)
  }

  #viewOf(group: Group): GroupView | ShareGroupView {
    return group.share === null ? group.view(this.#catalog) : this.shareGroups.viewOf(group.share)
  }

  /**
   * Stores the offsets after it has waited for three things: the lookup of the log ends, any preparation by the offset validator, and the
   * member's previous commit if that is still waiting. With nothing to wait for, it stores them at once.
   */
  #commit(
    groupId: string,
    request: OffsetCommitRequest,
    ends: LogEndsByPartition | Promise<LogEndsByPartition>,
    transaction: Pick<TransactionalCommit, 'producer' | 'version'> | null,
  ): Promise<CommitResults> {
    // Leadership and membership are checked here, after all waiting (JEP-25).
    const store = (prepared: OffsetCommitRequest, found: LogEndsByPartition): Promise<CommitResults> => {
      const shard = this.#shards.forKey(groupId)
      return transaction === null
        ? shard.commit(groupId, prepared, found)
        : shard.transactions.commit(groupId, { request: prepared, ends: found, ...transaction })
    }
    this.requireCoordinator(groupId)
    const validator = this.#offsetValidator
    const key = memberKey(groupId, request.member?.memberId ?? '')
    const earlier = this.#lastWaitingCommitByMember.get(key)
    const prepared = validator.isNeededFor(groupId, request)
      ? validator.prepareCommit(groupId, request, transaction !== null)
      : request
    if (earlier === undefined && prepared === request && !(ends instanceof Promise))
      return store(request, ends)
    const waiting = Promise.allSettled([prepared, ends, earlier])
    this.#lastWaitingCommitByMember.set(key, waiting)
    return waiting.then(([outcome, found]) => {
      if (this.#lastWaitingCommitByMember.get(key) === waiting) this.#lastWaitingCommitByMember.delete(key)
      if (outcome.status === 'rejected') throw outcome.reason
      if (found.status === 'rejected') throw found.reason
      return store(outcome.value, found.value)
    })
  }

  /** Deletes expired committed offsets, unless the wall clock is untrusted and may have jumped forward. */
  async #expireOffsets(run: TaskRun): Promise<void> {
    const { clockCheck, settings } = this.context
    const { wallMs, isTrusted } = await clockCheck.now()
    if (!isTrusted) return run.skip()
    for (const shard of this.#shards.active())
      shard.forEachGroup((group, ctx) => group.expireOffsets(wallMs - settings.groups.retentionMs, ctx))
  }
}

/** Looks up topics in one metadata image for the group coordinator, and caches the results. */
class ImageCatalog implements TopicCatalog {
  /**
   * The topics that a restore of a single topic from a backup is about to create. A group gets its offsets in such a topic before the topic
   * exists, and must not take them for offsets in a deleted topic.
   */
  readonly restoring = new Map<TopicId, TopicName>()
  /** The number of forced recoveries in the history of the cluster. */
  readonly recoveryCount: number
  readonly #image: ClusterImage
  readonly #cache = new Map<TopicId, TopicInfo>()

  constructor(image: ClusterImage) {
    this.#image = image
    this.recoveryCount = generationOf(image.recovery?.recoveryId ?? null)
    // `topic` is null in the restore of a whole cluster. `stepCount` is the number of the restore's metadata batches that are committed.
    for (const { topic, status, stepCount } of image.restores.values())
      if (topic !== null && status === 'creating' && stepCount === 0)
        this.restoring.set(topic.topicId, topic.name)
  }

  byName(name: TopicName): TopicInfo | null {
    return this.byId(this.#image.topicIds.get(name) ?? '')
  }

  byId(topicId: TopicId): TopicInfo | null {
    const cached = this.#cache.get(topicId)
    if (cached !== undefined) return cached
    const { topics, brokers } = this.#image
    const topic = topics.get(topicId)
    if (topic === undefined) return null
    const partitions = topic.partitions.map(({ partition, replicas }) => ({
      key: partitionKey(topicId, partition),
      racks: replicas.flatMap((brokerId) => brokers.get(brokerId)?.rack ?? []),
    }))
    // `deadLettersRefusal` is why a queue may not write its dead letters to this topic; null if it may.
    const info = { topicId, name: topic.name, deadLettersRefusal: queueDeadLettersRefusal(topic), partitions }
    this.#cache.set(topicId, info)
    return info
  }

  /**
   * Whether a topic was created, deleted or given more partitions since `other`, or a topic is no longer among those that are `restoring`.
   */
  differsFrom(other: ImageCatalog): boolean {
    if ([...other.restoring.keys()].some((topicId) => !this.restoring.has(topicId))) return true
    const { topics } = other.#image
    return changedKeys(topics, this.#image.topics).some(
      (topicId) =>
        topics.get(topicId)?.partitions.length !== this.#image.topics.get(topicId)?.partitions.length,
    )
  }
}
