// The members of a share group. Kafka's members are assigned partitions; a native worker reads all partitions of its topics.
//
// No member owns a partition, so nothing is ever revoked, and assignments and member epochs need not be stored. A new coordinator assigns
// again in a new group epoch, and accepts any earlier epoch from the members that it restored.
//
// There are three epochs. The group epoch rises when Kafka's members or their topics change. The assignment epoch catches up with it when
// the assignor runs, and a member's epoch catches up with the assignment epoch at its next heartbeat.
import { VltavaError } from '../../model/errors.ts'
import type { PartitionKey, TopicName } from '../../model/ids.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import { assignorPauseMs, assignShared } from './assignors.ts'
import { type CoordinatorContext, type TopicCatalog, toAssignedTopics } from './context.ts'
import {
  groupFullError,
  HEAP_BYTES_PER_MEMBER,
  HEAP_BYTES_PER_PARTITION,
  subscriptionBytes,
} from './group-limits.ts'
import type { ShareMemberMetadata } from './group-records.ts'
import type { AssignedTopic, ShareMemberView } from './group-views.ts'
import type { RequestedOptions } from './share-topics.ts'
import type { StoredShareGroup } from './stored-group.ts'
import { isSameTopicList, topicsFingerprint } from './subscriptions.ts'

interface Member {
  metadata: ShareMemberMetadata
  memoryBytes: number
  /** The member may report any epoch from `reportedEpoch` to `epoch`, because responses can be lost. */
  reportedEpoch: number
  epoch: number
  assigned: readonly PartitionKey[]
  isConnected: boolean
  sessionEndMs: number
  /** The options that a native member asks for. Each of its heartbeats repeats them, so they need not be stored. */
  requested?: readonly RequestedOptions[]
}

export interface ShareHeartbeatResult {
  readonly memberEpoch: number
  /** null if the member has it already. */
  readonly assignment: readonly AssignedTopic[] | null
  /** Whether a new assignment is needed, and waits only because the assignor may not run again yet. */
  readonly isAssignmentPending: boolean
}

export class ShareMembership {
  readonly #groupId: string
  readonly #members = new Map<string, Member>()
  #epoch: number
  #assignmentEpoch = 0
  /** The fingerprint of the topics that Kafka's members subscribe to, at the last change of the group epoch. */
  #topicsFingerprint = ''
  #nextAssignorRunAtMs = Number.NEGATIVE_INFINITY

  constructor(groupId: string, stored: StoredShareGroup, ctx: CoordinatorContext) {
    this.#groupId = groupId
    this.#epoch = stored.epoch ?? 0
    const {
      shareSessionTimeoutMs: sessionTimeoutMs,
      shareHeartbeatIntervalMs,
      failoverGraceMs,
    } = ctx.settings
    // A native member notices a new coordinator only with its next heartbeat.
    const graceMs = Math.min(sessionTimeoutMs, shareHeartbeatIntervalMs + failoverGraceMs)
    for (const [memberId, metadata] of stored.members) {
      const sessionEndMs = ctx.nowMs + (metadata.protocol === 'kafka' ? sessionTimeoutMs : graceMs)
      this.#members.set(memberId, { ...newMember(metadata), epoch: this.#epoch, sessionEndMs })
    }
    if (stored.epoch === null || this.#kafkaMembers.length > 0) this.#raiseEpoch(ctx)
    this.#assignIfDue(ctx)
  }

  get size(): number {
    return this.#members.size
  }

  get epoch(): number {
    return this.#epoch
  }

  get assignmentEpoch(): number {
    return this.#assignmentEpoch
  }

  get state(): 'empty' | 'stable' {
    return this.size === 0 ? 'empty' : 'stable'
  }

  get memoryBytes(): number {
    let bytes = 0
    for (const { memoryBytes, assigned } of this.#members.values())
      bytes += memoryBytes + assigned.length * HEAP_BYTES_PER_PARTITION
    return bytes
  }

  includes({ memberId }: { readonly memberId: string }): boolean {
    return this.#members.has(memberId)
  }

  find(memberId: string): ShareMemberMetadata | undefined {
    return this.#members.get(memberId)?.metadata
  }

  subscribedTopics(isCounted: (memberId: string, metadata: ShareMemberMetadata) => boolean): Set<TopicName> {
    const topics = new Set<TopicName>()
    for (const [memberId, { metadata }] of this.#members)
      if (isCounted(memberId, metadata)) for (const name of metadata.topics) topics.add(name)
    return topics
  }

  /** When this member expires; without an id, the earliest of all members. */
  nextExpiryMs(memberId?: string): number {
    if (memberId !== undefined) return this.#members.get(memberId)?.sessionEndMs ?? Number.POSITIVE_INFINITY
    return Math.min(...Array.from(this.#members.values(), ({ sessionEndMs }) => sessionEndMs))
  }

  requireSpaceFor(memberId: string, { settings }: CoordinatorContext): void {
    if (this.#members.has(memberId)) return
    const error = groupFullError(this.#groupId, this.size, 'group.share.max.size', settings.shareMembersMax)
    if (error !== null) throw error
  }

  /** Returns the metadata of a Kafka member that has joined, or throws if it must join again. */
  validateMember(memberId: string, memberEpoch: number): ShareMemberMetadata {
    const member = this.#members.get(memberId)
    if (member?.metadata.protocol !== 'kafka') {
      const detail = `Group ${this.#groupId} has no member ${memberId}: it left or was removed. Join again.`
      throw new VltavaError('UNKNOWN_MEMBER_ID', detail)
    }
    if (memberEpoch >= member.reportedEpoch && memberEpoch <= member.epoch) return member.metadata
    throw new VltavaError(
      'FENCED_MEMBER_EPOCH',
      `Member ${memberId} of group ${this.#groupId} is in epoch ${member.epoch}, not ${memberEpoch}. Join again.`,
    )
  }

  /** Adds or updates the member, and extends its session. */
  put(memberId: string, metadata: ShareMemberMetadata, ctx: CoordinatorContext): void {
    const before = this.#members.get(memberId)
    const member = before ?? newMember(metadata)
    member.isConnected = true
    member.sessionEndMs = ctx.nowMs + ctx.settings.shareSessionTimeoutMs
    if (before !== undefined && isSameMember(before.metadata, metadata)) return
    const affectsAssignment = metadata.protocol === 'kafka' || member.metadata.protocol === 'kafka'
    member.metadata = metadata
    member.memoryBytes = memberBytes(metadata)
    this.#members.set(memberId, member)
    ctx.records.push({ type: 'share-member', groupId: this.#groupId, memberId, value: metadata })
    if (affectsAssignment) this.#raiseEpoch(ctx)
  }

  setRequestedOptions(memberId: string, requested: readonly RequestedOptions[]): void {
    this.#members.get(memberId)!.requested = requested
  }

  /** Leaves out the members that have lost their connection, such as the predecessor of a restarted worker. */
  requestedOptions(): RequestedOptions[] {
    return [...this.#members.values()].flatMap(({ isConnected, requested = [] }) =>
      isConnected ? requested : [],
    )
  }

  /** Moves a Kafka member to the epoch of the newest assignment. */
  reconcile(
    { memberId, memberEpoch }: { readonly memberId: string; readonly memberEpoch: number },
    isFullRequest: boolean,
    ctx: CoordinatorContext,
  ): ShareHeartbeatResult {
    this.#assignIfDue(ctx)
    const member = this.#members.get(memberId)!
    member.reportedEpoch = memberEpoch
    member.epoch = this.#assignmentEpoch
    return {
      memberEpoch: member.epoch,
      assignment:
        isFullRequest || memberEpoch !== member.epoch ? this.#assignmentOf(member, ctx.catalog) : null,
      isAssignmentPending: this.#assignmentEpoch < this.#epoch,
    }
  }

  leave(memberId: string, ctx: CoordinatorContext): void {
    if (this.#members.has(memberId)) this.#remove([memberId], () => 'it left', ctx)
  }

  /** A Kafka client keeps its session, because it reconnects only for its next heartbeat. */
  onDisconnect(memberId: string, { nowMs, settings }: CoordinatorContext): void {
    const member = this.#members.get(memberId)
    if (member?.metadata.protocol !== 'native') return
    member.isConnected = false
    member.sessionEndMs = Math.min(member.sessionEndMs, nowMs + settings.disconnectGraceMs)
  }

  expire(ctx: CoordinatorContext): void {
    const due = [...this.#members.keys()].filter((memberId) => this.nextExpiryMs(memberId) <= ctx.nowMs)
    const reason = ({ isConnected }: Member): string =>
      isConnected ? 'it sent no heartbeat' : 'it did not connect again'
    this.#remove(due, reason, ctx)
  }

  topicsChanged(ctx: CoordinatorContext): void {
    if (this.#currentFingerprint(ctx.catalog) !== this.#topicsFingerprint) this.#raiseEpoch(ctx)
  }

  /** Writes the tombstones of the group and its members. */
  delete({ records }: CoordinatorContext): void {
    const tombstone = { groupId: this.#groupId, value: null }
    for (const memberId of this.#members.keys())
      records.push({ type: 'share-member', memberId, ...tombstone })
    records.push({ type: 'share-group', ...tombstone })
  }

  memberViews(catalog: TopicCatalog): readonly ShareMemberView[] {
    return Array.from(this.#members, ([memberId, member]) => {
      const { protocol, ...metadata } = member.metadata
      const memberEpoch = protocol === 'kafka' ? member.epoch : this.#epoch
      return { memberId, memberEpoch, ...metadata, assignment: this.#assignmentOf(member, catalog) }
    })
  }

  get #kafkaMembers(): readonly Member[] {
    return [...this.#members.values()].filter(({ metadata }) => metadata.protocol === 'kafka')
  }

  #assignmentOf({ metadata, assigned }: Member, catalog: TopicCatalog): readonly AssignedTopic[] {
    if (metadata.protocol === 'kafka')
      return toAssignedTopics(assigned, catalog).filter(({ topic }) => metadata.topics.includes(topic))
    return metadata.topics.flatMap((topic) => {
      const info = catalog.byName(topic)
      return info === null ? [] : [{ topic, topicId: info.topicId, partitions: [...info.partitions.keys()] }]
    })
  }

  #remove(memberIds: readonly string[], reason: (member: Member) => string, ctx: CoordinatorContext): void {
    let affectsAssignment = false
    for (const memberId of memberIds) {
      const member = this.#members.get(memberId)!
      affectsAssignment ||= member.metadata.protocol === 'kafka'
      this.#members.delete(memberId)
      ctx.records.push({ type: 'share-member', groupId: this.#groupId, memberId, value: null })
      ctx.removed.push({ memberId, reason: reason(member) })
    }
    if (affectsAssignment) this.#raiseEpoch(ctx)
  }

  #raiseEpoch(ctx: CoordinatorContext): void {
    this.#epoch++
    this.#topicsFingerprint = this.#currentFingerprint(ctx.catalog)
    ctx.records.push({ type: 'share-group', groupId: this.#groupId, value: this.#epoch })
    if (this.#kafkaMembers.length === 0) this.#assignmentEpoch = this.#epoch
  }

  #currentFingerprint(catalog: TopicCatalog): string {
    return topicsFingerprint(
      this.subscribedTopics((_, { protocol }) => protocol === 'kafka'),
      catalog,
    )
  }

  /**
   * Assigns partitions to Kafka's members if the group epoch has changed, at a limited rate. No timer calls it, since they learn of an
   * assignment only with a heartbeat.
   */
  #assignIfDue({ nowMs, catalog, settings }: CoordinatorContext): void {
    if (this.#assignmentEpoch === this.#epoch || nowMs < this.#nextAssignorRunAtMs) return
    this.#assignmentEpoch = this.#epoch
    const members = this.#kafkaMembers
    if (members.length === 0) return
    const assignable = members.map(({ metadata, assigned }) => ({
      topics: metadata.topics.filter((name) => !isInternalTopicName(name)),
      previous: assigned,
    }))
    let items = 0
    for (const [i, assigned] of assignShared(assignable, catalog).entries()) {
      members[i]!.assigned = assigned
      items += assigned.length + assignable[i]!.topics.length
    }
    this.#nextAssignorRunAtMs = nowMs + Math.max(assignorPauseMs(items), settings.shareAssignmentIntervalMs)
  }
}

function newMember(metadata: ShareMemberMetadata): Member {
  const memoryBytes = memberBytes(metadata)
  return {
    metadata,
    memoryBytes,
    reportedEpoch: 0,
    epoch: 0,
    assigned: [],
    isConnected: false,
    sessionEndMs: 0,
  }
}

function memberBytes(metadata: ShareMemberMetadata): number {
  return HEAP_BYTES_PER_MEMBER + subscriptionBytes(metadata)
}

/** Ignores the member's host, which may change on reconnect. */
function isSameMember(a: ShareMemberMetadata, b: ShareMemberMetadata): boolean {
  return a.protocol === b.protocol && a.rack === b.rack && isSameTopicList(a.topics, b.topics)
}
