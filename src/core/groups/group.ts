// A group's members and committed offsets, as its coordinator keeps them. All members use one protocol, classic or consumer. An empty group
// switches to the protocol of the next member that joins, and keeps its offsets. A name can belong to a share group (a queue) instead,
// until that is deleted.
//
// Operations do no I/O: they add the records to store to their context, `ctx`. A group's retry topic is the topic through which replayed
// dead letters reach only that group.
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { type GroupKind, isProgressGroup } from '../../model/group-names.ts'
import type { LeaderEpoch, Offset, PartitionKey, TopicName, TopicPartition } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX } from '../../model/limits.ts'
import { isRetryTopicOf } from '../../model/queues/dead-letter-format.ts'
import { shareStateAt, shareStateEpoch } from '../../model/queues/share-state.ts'
import {
  ClassicGroup,
  type JoinRequest,
  type MemberIdentity,
  type RemovalResults,
  unknownMemberError,
} from './classic-group.ts'
import { CommittedOffsets, epochOf } from './committed-offsets.ts'
import type { CoordinatorContext, RequestId, TopicCatalog, TopicInfo } from './context.ts'
import { committedOffsetBytes, HEAP_BYTES_PER_GROUP } from './group-limits.ts'
import { type CommittedOffset, isKafkaMember, type NamedPartition } from './group-records.ts'
import type { GroupView } from './group-views.ts'
import { type Heartbeat, type HeartbeatResult, Membership } from './membership.ts'
import { ShareGroup } from './share-group.ts'
import type { ShareMembership } from './share-membership.ts'
import { RetryProgress } from './share-states.ts'
import { StoredGroup, StoredShareGroup } from './stored-group.ts'

export interface OffsetToCommit extends TopicPartition, Omit<CommittedOffset, 'committedAtMs'> {
  /** Whether the commit may lower the offset. */
  readonly rewind: boolean
}

export interface OffsetCommitRequest {
  /** The committing member; null for an admin commit. In a classic group, `memberEpoch` is the generation id. */
  readonly member: {
    readonly memberId: string
    readonly memberEpoch: number
    readonly instanceId?: string | null
  } | null
  /** Whether this commit sets the group's starting offsets. If so, topics that already have committed offsets are skipped. */
  readonly initial: boolean
  readonly positions: readonly OffsetToCommit[]
  /** Set for a commit inside a transaction. The offsets are then pending until the marker that ends this producer's transaction. */
  readonly producerId?: number
}

/** A partition's log end, as its leader reported it after the commit arrived. */
export interface LogEnd {
  readonly logEndOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export type LogEndsByPartition = ReadonlyMap<PartitionKey, LogEnd>

interface CommitError {
  readonly code: ErrorName
  readonly detail: string
}

/**
 * An error or null for each offset of a commit. It is also null for a skipped one: a needless starting offset, or a lower one without
 * `rewind`.
 */
export type CommitResults = readonly (CommitError | null)[]

/** Kafka refuses a group of another kind with the first code, except in a join. The native protocol always uses the second. */
type WrongKindErrorName = 'GROUP_ID_NOT_FOUND' | 'INCONSISTENT_GROUP_PROTOCOL'

type MayCommitPredicate = (topic: TopicInfo, key: PartitionKey) => boolean

export class Group {
  readonly groupId: string
  readonly offsets: CommittedOffsets
  /**
   * How far a deleted or expired group of this name had come in its retry topics. It outlives the group, and does not count for `exists`.
   */
  readonly retryProgress: RetryProgress
  #consumerMembership: Membership
  #classicGroup: ClassicGroup | null
  #shareGroup: ShareGroup | null

  /** The group takes ownership of `stored`, the replayed state, and mutates it. */
  constructor(groupId: string, stored: StoredGroup, ctx: CoordinatorContext) {
    this.groupId = groupId
    this.retryProgress = new RetryProgress(groupId, stored.retryProgress)
    this.retryProgress.dropDeletedTopics(ctx)
    this.#consumerMembership = new Membership(groupId, stored, ctx)
    this.#classicGroup = stored.classicGeneration && new ClassicGroup(groupId, stored.classicGeneration, ctx)
    // The log can hold both classic and consumer-protocol records of a group, if a tombstone was compacted away before this
    // replica fetched it. The protocol with the later change wins.
    if (stored.classicGeneration !== null && stored.epochChangedAtMs > stored.classicGeneration.changedAtMs)
      this.#dropClassicGroup(ctx)
    else if (stored.classicGeneration !== null) this.#dropConsumerMembers(ctx)
    const isShareNewer = stored.isShareGroup
    this.offsets = new CommittedOffsets(groupId, stored.offsets, stored.pendingOffsets)
    this.offsets.markDeletedTopics(ctx)
    this.#shareGroup = stored.share && new ShareGroup(groupId, stored.share, this.retryProgress, ctx)
    // The log can also hold records of both a share group and a consumer group, if the name was deleted and used again.
    if (isShareNewer) this.#dropConsumerGroup(ctx)
    else this.#dropShareGroup(ctx)
  }

  get share(): ShareGroup | null {
    return this.#shareGroup
  }

  /** The members of whichever kind of group this is, including a share group. */
  get anyMembership(): Membership | ClassicGroup | ShareMembership {
    return this.#shareGroup?.members ?? this.activeMembership
  }

  /** The members that use the consumer protocol. It is empty in a group of another kind. */
  get members(): Membership {
    return this.#consumerMembership
  }

  get classic(): ClassicGroup | null {
    return this.#classicGroup
  }

  /** The members of the classic group, or else those of the consumer protocol. It never has those of a share group. */
  get activeMembership(): Membership | ClassicGroup {
    return this.#classicGroup ?? this.#consumerMembership
  }

  get kind(): GroupKind {
    return this.#classicGroup === null ? 'consumer' : 'classic'
  }

  get exists(): boolean {
    return (
      this.members.epoch > 0 ||
      this.offsets.size + this.offsets.unstableCount > 0 ||
      this.#classicGroup !== null ||
      this.#shareGroup !== null
    )
  }

  get memoryBytes(): number {
    return (
      HEAP_BYTES_PER_GROUP +
      this.offsets.memoryBytes +
      this.retryProgress.memoryBytes +
      (this.#shareGroup?.memoryBytes ?? 0)
    )
  }

  /** A heartbeat of the consumer protocol. */
  heartbeat(request: Heartbeat, ctx: CoordinatorContext): HeartbeatResult {
    this.requireNotShare('INCONSISTENT_GROUP_PROTOCOL')
    if (this.#classicGroup !== null && this.#classicGroup.size > 0)
      throw this.#protocolConflictError(`Kafka's classic protocol (type ${this.#classicGroup.protocolType})`)
    const result = this.#consumerMembership.heartbeat(request, ctx)
    this.#dropClassicGroup(ctx)
    return result
  }

  /** A JoinGroup of the classic protocol. */
  join(request: JoinRequest, requestId: RequestId, ctx: CoordinatorContext): void {
    this.requireNotShare('INCONSISTENT_GROUP_PROTOCOL')
    if (this.#consumerMembership.size > 0)
      throw this.#protocolConflictError("Vltava's protocol or group.protocol=consumer")
    const classicGroup = this.#classicGroup ?? new ClassicGroup(this.groupId, null, ctx)
    classicGroup.join(request, requestId, ctx)
    this.#classicGroup = classicGroup
    this.#dropConsumerMembers(ctx)
  }

  /** LeaveGroup. Kafka admin clients also use it to remove members of consumer-protocol groups. */
  removeMembers(names: readonly MemberIdentity[], ctx: CoordinatorContext): RemovalResults {
    if (this.#classicGroup !== null) return this.#classicGroup.leave(names, ctx)
    const members = this.#consumerMembership.memberViews(ctx.catalog)
    return names.map((name) => {
      const found = members.find(({ memberId, instanceId }) =>
        name.memberId === ''
          ? instanceId !== null && instanceId === name.instanceId
          : memberId === name.memberId,
      )
      if (found === undefined) return unknownMemberError(this.groupId)
      this.#consumerMembership.leave({ memberId: found.memberId, willReturn: false }, ctx)
      return null
    })
  }

  /** Throws unless this is a consumer or classic group. */
  requireExists(): this {
    this.requireNotShare('GROUP_ID_NOT_FOUND')
    if (this.exists) return this
    throw new VltavaError('GROUP_ID_NOT_FOUND', `There is no group ${JSON.stringify(this.groupId)}.`)
  }

  requireShare(): ShareGroup {
    this.requireNotConsumer('GROUP_ID_NOT_FOUND')
    if (this.#shareGroup !== null) return this.#shareGroup
    throw new VltavaError('GROUP_ID_NOT_FOUND', `There is no share group ${JSON.stringify(this.groupId)}.`)
  }

  requireNotShare(code: WrongKindErrorName): void {
    if (this.#shareGroup === null) return
    const detail = `Group ${this.groupId} is a share group (a queue), not a consumer group. Choose another group name, or manage it with: vltava queue`
    throw new VltavaError(code, detail)
  }

  requireNotConsumer(code: WrongKindErrorName): void {
    if (this.#shareGroup !== null || !this.exists) return
    const detail = `Group ${this.groupId} is a consumer group, not a share group (a queue). Choose another group name, or manage it with: vltava group`
    throw new VltavaError(code, detail)
  }

  /** Runs an operation on the share group. If the name is free, it becomes a share group, unless the operation throws. */
  applyToShareGroup<T>(
    code: WrongKindErrorName,
    ctx: CoordinatorContext,
    operation: (share: ShareGroup) => T,
  ): T {
    this.requireNotConsumer(code)
    const share =
      this.#shareGroup ?? new ShareGroup(this.groupId, new StoredShareGroup(), this.retryProgress, ctx)
    const outcome = operation(share)
    this.#shareGroup = share
    return outcome
  }

  /** Throws UNKNOWN_MEMBER_ID if the group is not classic; the client then rejoins and learns the real cause. */
  requireClassic(): ClassicGroup {
    if (this.#classicGroup === null) throw unknownMemberError(this.groupId)
    return this.#classicGroup
  }

  /**
   * Checks all offsets, and then stores those that passed. Throws if the sender may not commit at all. An offset must be valid, a new
   * partition must fit within PARTITIONS_PER_GROUP_MAX, and any growth within the memory budget, in that order. A partition is *unstable*
   * while an open transaction has a pending offset for it.
   */
  commit(request: OffsetCommitRequest, ends: LogEndsByPartition, ctx: CoordinatorContext): CommitResults {
    this.requireNotShare('GROUP_ID_NOT_FOUND')
    const mayCommit = this.#mayCommitPredicate(request, ctx)
    const { positions, initial, producerId } = request
    let partitionsLeft: number | undefined
    let freeBytes = ctx.freeOffsetBytes ?? Number.POSITIVE_INFINITY
    const checked = positions.map((entry) => {
      const info = ctx.catalog.byId(entry.topicId)
      const topic = info?.name ?? ''
      // A starting offset is skipped if the group has committed in the topic, or has a pending offset for the partition. Overriding a
      // pending one would process the transaction's input again.
      if (initial && (this.offsets.hasTopic(topic) || this.offsets.isUnstable(topic, entry.partition)))
        return null
      let error = validateOffset(entry, info, mayCommit, ends)
      if (error === null && !this.offsets.includes(topic, entry.partition)) {
        partitionsLeft ??= PARTITIONS_PER_GROUP_MAX - this.offsets.sizeWithPending()
        if (partitionsLeft-- <= 0) error = this.#tooManyOffsetsError()
      }
      const addedBytes =
        committedOffsetBytes(entry) - committedOffsetBytes(this.#replacedOffset(topic, entry, producerId))
      if (error === null && addedBytes > 0) {
        freeBytes -= addedBytes
        if (freeBytes < 0) error = this.#outOfMemoryError()
      }
      return { topic, entry, error }
    })
    // A commit of a topic's starting offsets succeeds for all its partitions or for none.
    const failed = new Map<string, CommitError>()
    if (initial) for (const each of checked) if (each?.error) failed.set(each.topic, each.error)
    return checked.map((each) => {
      if (each === null) return null
      const { topic, entry } = each
      const error = each.error ?? failed.get(topic) ?? null
      if (error !== null) return error
      if (initial && producerId === undefined) this.#putStartingOffset(topic, entry, ctx)
      else this.#putOffset(topic, entry, producerId, ctx)
      return null
    })
  }

  /** Skips the offsets of subscribed topics, and returns those topics. Throws NON_EMPTY_GROUP if subscriptions are unknown. */
  deleteOffsets(targets: readonly NamedPartition[], ctx: CoordinatorContext): ReadonlySet<TopicName> {
    const { topics } = this.activeMembership
    if (topics === null) this.#requireEmpty('delete positions')
    for (const target of targets)
      if (!topics?.has(target.topic) && this.offsets.includes(target.topic, target.partition))
        this.offsets.put(target, null, ctx)
    return new Set(topics)
  }

  topicsChanged(ctx: CoordinatorContext): void {
    this.offsets.markDeletedTopics(ctx)
    this.retryProgress.dropDeletedTopics(ctx)
    this.members.topicsChanged(ctx)
    this.#shareGroup?.topicsChanged(ctx)
  }

  /** Deletes the offsets of topics with no subscriber or commit since `beforeMs`, then the group if nothing is left. */
  expireOffsets(beforeMs: number, ctx: CoordinatorContext): void {
    const { activeMembership: members, offsets } = this
    const { topics } = members
    if (topics === null || this.#shareGroup !== null) return
    const unstableTopics = new Set(offsets.unstablePartitions().map(({ topic }) => topic))
    // A progress group stores which dead letters have been replayed. Its offsets last as long as their topic, or the letters would be
    // replayed again.
    const isInUse = (topic: TopicName): boolean =>
      topics.has(topic) ||
      unstableTopics.has(topic) ||
      (isProgressGroup(this.groupId) && ctx.catalog.byName(topic) !== null)
    // Keep offsets after a recent membership change, which may have removed a topic's last subscriber.
    if (members.changedAtMs <= beforeMs)
      this.#dropOffsets((topic, committedAtMs) => !isInUse(topic) && committedAtMs <= beforeMs, ctx)
    if (members.size === 0 && offsets.size + offsets.unstableCount === 0) this.delete(ctx)
  }

  delete(ctx: CoordinatorContext): void {
    this.#requireEmpty('delete it')
    this.#shareGroup?.requireEmpty('delete it')
    this.#shareGroup?.keepRetryProgress(this.#shareGroup.topicNames, ctx)
    this.#dropOffsets(() => true, ctx)
    this.#dropConsumerGroup(ctx)
    this.#dropShareGroup(ctx)
  }

  view(catalog: TopicCatalog): GroupView {
    const { groupId, kind, activeMembership: members, offsets } = this
    const { state, epoch: groupEpoch, assignor } = members
    return {
      groupId,
      kind,
      state,
      groupEpoch,
      assignor,
      members: members.memberViews(catalog),
      positions: offsets.all(),
    }
  }

  /**
   * Returns the stored offset that a commit replaces, so that only the difference in size counts against the memory budget. The first
   * pending offset of a partition counts as replacing the committed one, so that a full budget does not stop a running application.
   */
  #replacedOffset(
    topic: TopicName,
    { partition }: OffsetToCommit,
    producerId: number | undefined,
  ): CommittedOffset | undefined {
    if (producerId === undefined || !this.offsets.isUnstable(topic, partition))
      return this.offsets.get(topic, partition)
    return this.offsets.pendingOf(topic, partition).find((pending) => pending.producerId === producerId)
      ?.value
  }

  #putOffset(
    topic: TopicName,
    entry: OffsetToCommit,
    producerId: number | undefined,
    ctx: CoordinatorContext,
  ): void {
    const { topicId, partition, offset, leaderEpoch, storedInEpoch, rewind, metadata } = entry
    const previous = this.#replacedOffset(topic, entry, producerId) ?? this.offsets.get(topic, partition)
    if (!rewind && offset < (previous?.offset ?? 0)) return
    const value = { topicId, offset, leaderEpoch, storedInEpoch, metadata, committedAtMs: ctx.wallMs }
    if (producerId === undefined) this.offsets.put({ topic, partition }, value, ctx)
    else this.offsets.putPending({ topic, partition, producerId, value }, ctx)
  }

  /** Deletes the committed offsets of whole topics. Those of retry topics move to `retryProgress`, for the next group of this name. */
  #dropOffsets(
    isDropped: (topic: TopicName, committedAtMs: number) => boolean,
    ctx: CoordinatorContext,
  ): void {
    const { byTopic } = this.offsets
    const topics = [...byTopic.keys()]
    this.offsets.dropTopics((topic, committedAtMs) => {
      if (!isDropped(topic, committedAtMs)) return false
      if (isRetryTopicOf(topic, this.groupId, topics))
        for (const [partition, committed] of byTopic.get(topic) ?? []) {
          const { topicId, offset } = committed
          // The next group of this name may be a queue, so the offset is kept as a queue's state in which all earlier records are finished.
          const state = shareStateAt(Math.max(0, offset), epochOf(committed))
          if (ctx.catalog.byId(topicId) !== null) this.retryProgress.put({ topicId, partition }, state, ctx)
        }
      return true
    }, ctx)
  }

  /**
   * Stores a starting offset. For its retry topic, a worker sends the log start offset. If an earlier group of this name had come further
   * (`retryProgress`), that group's offset is stored instead.
   */
  #putStartingOffset(topic: TopicName, entry: OffsetToCommit, ctx: CoordinatorContext): void {
    const kept = this.retryProgress.get(entry)
    const start =
      kept === null || kept.startOffset <= entry.offset
        ? entry
        : { ...entry, offset: kept.startOffset, storedInEpoch: shareStateEpoch(kept) ?? entry.storedInEpoch }
    this.#putOffset(topic, start, undefined, ctx)
    this.retryProgress.put(entry, null, ctx)
  }

  #dropConsumerGroup(ctx: CoordinatorContext): void {
    this.offsets.dropTopics(() => true, ctx)
    for (const target of this.offsets.unstablePartitions()) this.offsets.put(target, null, ctx)
    this.#dropConsumerMembers(ctx)
    this.#dropClassicGroup(ctx)
  }

  #dropShareGroup(ctx: CoordinatorContext): void {
    this.#shareGroup?.delete(ctx)
    this.#shareGroup = null
  }

  #dropClassicGroup({ records }: CoordinatorContext): void {
    if (this.#classicGroup !== null) records.push({ type: 'classic', groupId: this.groupId, value: null })
    this.#classicGroup = null
  }

  #dropConsumerMembers(ctx: CoordinatorContext): void {
    if (this.#consumerMembership.epoch === 0) return
    for (const { memberId } of this.#consumerMembership.memberViews(ctx.catalog))
      this.#consumerMembership.leave({ memberId, willReturn: false }, ctx)
    ctx.records.push({ type: 'epoch', groupId: this.groupId, value: null })
    this.#consumerMembership = new Membership(this.groupId, new StoredGroup(), ctx)
  }

  #protocolConflictError(protocol: string): VltavaError {
    const detail = `Group ${this.groupId} has members that use ${protocol}. Stop them all first, or choose another group name.`
    return new VltavaError('INCONSISTENT_GROUP_PROTOCOL', detail)
  }

  /** Checks the sender of a commit, and returns a test of whether it may commit an offset of a partition. */
  #mayCommitPredicate(
    { member, initial, producerId }: OffsetCommitRequest,
    ctx: CoordinatorContext,
  ): MayCommitPredicate {
    // A consumer with manual assignment may send a member id, but has no epoch.
    if (member === null || (member.memberEpoch < 0 && this.activeMembership.size === 0)) {
      // Producers that predate KIP-447 name no member, and rely on their transactional id for fencing (KAFKA-18060).
      if (producerId === undefined) this.#requireEmpty('change its positions')
      return () => true
    }
    if (this.#classicGroup !== null) {
      const { memberId, instanceId = null, memberEpoch: generation } = member
      const sender = { memberId, instanceId, generation }
      if (producerId === undefined) this.#classicGroup.validateCommit(sender, ctx)
      else this.#classicGroup.validateTransactionalCommit(sender)
      return () => true
    }
    const { current, metadata } = this.members.validateMember(member.memberId, member.memberEpoch)
    // A member may set the starting offsets of every topic that it subscribes to, also in partitions that it does not own.
    if (initial) return ({ name }) => metadata.topics.includes(name)
    // Kafka checks ownership only if the commit has an older member epoch (KIP-1251). Its clients would retry in vain if a commit in the
    // current epoch were refused.
    if (isKafkaMember(metadata) && member.memberEpoch === current.epoch) return () => true
    return (_topic, key) => {
      // The member must own the partition, even if it is being revoked, and must have owned it since the epoch of the commit or earlier.
      const sinceEpoch = current.assigned.get(key) ?? current.revoking.get(key)
      return sinceEpoch !== undefined && sinceEpoch <= member.memberEpoch
    }
  }

  #requireEmpty(purpose: string): void {
    const count = this.activeMembership.size
    if (count === 0) return
    throw new VltavaError(
      'NON_EMPTY_GROUP',
      `Group ${this.groupId} has ${count} ${count === 1 ? 'member' : 'members'}. Stop all members before you ${purpose}; a static member counts until its session ends.`,
    )
  }

  #tooManyOffsetsError(): CommitError {
    const detail = `Group ${this.groupId} may have ${PARTITIONS_PER_GROUP_MAX} positions at most. Divide its topics among several groups.`
    return { code: 'GROUP_MAX_SIZE_REACHED', detail }
  }

  #outOfMemoryError(): CommitError {
    const detail = `The coordinator has no memory for more committed offsets of group ${this.groupId}. Delete unused groups, lower offsets.retention.minutes, or give the brokers more memory.`
    return { code: 'GROUP_MAX_SIZE_REACHED', detail }
  }
}

function validateOffset(
  { topicId, partition, offset, leaderEpoch }: OffsetToCommit,
  topic: TopicInfo | null,
  mayCommit: MayCommitPredicate,
  ends: LogEndsByPartition,
): CommitError | null {
  if (topic === null)
    return { code: 'UNKNOWN_TOPIC_ID', detail: `No topic has the id ${topicId}; it may have been deleted.` }
  const key = topic.partitions[partition]?.key
  if (key === undefined) {
    const detail = `Topic ${topic.name} has ${topic.partitions.length} partitions, none with index ${partition}.`
    return { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail }
  }
  if (!mayCommit(topic, key)) {
    const detail = `Partition ${partition} of ${topic.name} is not this member's in the epoch of the commit. Its owner resumes from the committed offset.`
    return { code: 'STALE_MEMBER_EPOCH', detail }
  }
  const end = ends.get(key)
  // Accept the offset if the leader's epoch is older than the commit's: a stale leader's log end proves nothing.
  if (end === undefined || offset <= end.logEndOffset || end.leaderEpoch < leaderEpoch) return null
  const detail = `Partition ${partition} of ${topic.name} ends at offset ${end.logEndOffset}, so position ${offset} would skip records. Commit ${end.logEndOffset} or less.`
  return { code: 'OFFSET_OUT_OF_RANGE', detail }
}
