// The members of a consumer-protocol group (KIP-848). The assignor computes a target assignment, and each heartbeat moves one member
// towards it. Native clients and Kafka clients can both be members. The methods do no I/O: they add to `ctx` the records to store, and the
// members to notify.
//
// A partition changes its owner over several heartbeats (`reconcile`). The old owner learns that it must give the partition up, which is
// then `revoking`. Once it no longer reports the partition as owned, the new owner is asked for an early heartbeat, which assigns it.
//
// Invariant: each partition has at most one owner. A member that regains a partition gets it in a higher epoch, which fences its earlier
// commits.
import { assert } from '../../base/assert.ts'
import { VltavaError } from '../../model/errors.ts'
import type { AssignorName, GroupState } from '../../model/group-names.ts'
import type { PartitionKey, TopicName } from '../../model/ids.ts'
import { checkExistingTopicName } from '../../model/topic-name.ts'
import { assign, assignorPauseMs } from './assignors.ts'
import type { MemberIdentity } from './classic-group.ts'
import {
  type CoordinatorContext,
  type PartitionSet,
  type TopicCatalog,
  toAssignedTopics,
  toKeys,
} from './context.ts'
import {
  checkSubscription,
  groupFullError,
  HEAP_BYTES_PER_MEMBER,
  HEAP_BYTES_PER_PARTITION,
  subscriptionBytes,
} from './group-limits.ts'
import {
  type CurrentAssignment,
  isKafkaMember,
  type MemberEpochByPartition,
  type MemberMetadata,
  STATIC_LEAVE_EPOCH,
} from './group-records.ts'
import type { AssignedTopic, MemberView } from './group-views.ts'
import type { StoredGroup } from './stored-group.ts'
import {
  isSameTopicList,
  type PatternMatches,
  type PatternState,
  type ResolvedPattern,
  resolvePattern,
  restorePatterns,
  shareMatches,
  topicsFingerprint,
  topicsOfPattern,
} from './subscriptions.ts'

export interface MemberReportedState {
  readonly memberEpoch: number
  readonly owned: PartitionSet
}

export interface Heartbeat extends MemberReportedState {
  readonly memberId: string
  /** Its `topics` are only those subscribed by name. */
  readonly metadata: MemberMetadata
  /** Absent for a member without a pattern. */
  readonly matches?: PatternMatches | undefined
}

/** A heartbeat's subscription with its pattern resolved. `metadata.topics` includes the matches. */
interface Subscription {
  readonly metadata: MemberMetadata
  readonly pattern: {
    readonly resolved: ResolvedPattern
    readonly matches: PatternMatches
    /** The other members with the same pattern. */
    readonly peers: readonly Member[]
  } | null
}

export interface LeaveRequest {
  readonly memberId: string
  /** Whether a static member is only restarting. It then keeps its place and its partitions for one session timeout. */
  readonly willReturn: boolean
}

export interface HeartbeatResult {
  readonly memberEpoch: number
  readonly assignment: readonly AssignedTopic[]
  readonly missingTopics: readonly TopicName[]
}

interface Member {
  readonly memberId: string
  metadata: MemberMetadata
  patternState: PatternState | null
  subscriptionBytes: number
  current: CurrentAssignment
  /** The partitions that the assignor wants this member to own. */
  target: PartitionKey[]
  isConnected: boolean
  /** Whether the coordinator has already asked the member to send its next heartbeat early. */
  isEarlyHeartbeatRequested: boolean
  sessionEndMs: number
  revokeDeadlineMs: number
  assignedAtMs: number
}

export type MemberState = Readonly<Pick<Member, 'metadata' | 'patternState' | 'current' | 'target'>>

const NEVER = Number.POSITIVE_INFINITY

export class Membership {
  readonly #groupId: string
  readonly #members = new Map<string, Member>()
  readonly #ownedPartitions = new Set<PartitionKey>()
  #targetAssignment = new Map<PartitionKey, string>()
  #subscribedTopics = new Set<TopicName>()
  /** The fingerprint of the subscribed topics when the target assignment was last computed. */
  #topicsFingerprint = ''
  #epoch: number
  #epochChangedAtMs: number
  #nextAssignorRunAtMs = Number.NEGATIVE_INFINITY
  /** Whether the group has changed since the assignor last ran. The assignor's runs are rate-limited, so it may have to wait. */
  #isTargetStale = false

  /** Restores a group from its stored state. Members keep their epochs and partitions, and get time to find this coordinator. */
  constructor(groupId: string, stored: StoredGroup, ctx: CoordinatorContext) {
    this.#groupId = groupId
    this.#epoch = stored.epoch ?? 0
    this.#epochChangedAtMs = stored.epochChangedAtMs
    // Removed members reappear if their tombstones were compacted before this replica fetched them. If two members then claim a
    // partition, the one with the higher epoch keeps it.
    for (const [memberId, current] of [...stored.assignments].toSorted(([, a], [, b]) => b.epoch - a.epoch)) {
      const metadata = stored.members.get(memberId)
      if (metadata === undefined || ownedPartitionKeys(current).some((key) => this.#ownedPartitions.has(key)))
        continue
      this.#epoch = Math.max(this.#epoch, current.epoch)
      this.#setAssignment(this.#add(memberId, metadata, ctx), current, ctx)
    }
    for (const memberId of new Set([...stored.members.keys(), ...stored.assignments.keys()]))
      if (!this.#members.has(memberId)) this.#writeTombstones(memberId, ctx)
    this.#targetAssignment = new Map(
      this.#memberList.flatMap(({ memberId, current }) =>
        Array.from(current.assigned.keys(), (key) => [key, memberId] as const),
      ),
    )
    restorePatterns(this.#memberList, ctx.catalog)
    this.#computeTarget(ctx.catalog)
    if (this.state === 'reconciling') this.#rebalance(ctx)
  }

  get size(): number {
    return this.#members.size
  }

  get memoryBytes(): number {
    let bytes = this.#targetAssignment.size * HEAP_BYTES_PER_PARTITION
    for (const member of this.#members.values()) bytes += HEAP_BYTES_PER_MEMBER + member.subscriptionBytes
    return bytes
  }

  get epoch(): number {
    return this.#epoch
  }

  /** When the group epoch last changed (wall clock). */
  get changedAtMs(): number {
    return this.#epochChangedAtMs
  }

  get topics(): ReadonlySet<TopicName> {
    return this.#subscribedTopics
  }

  /** The assignor that more members ask for; `uniform` in a tie. */
  get assignor(): AssignorName {
    const votes = (name: AssignorName): number =>
      this.#memberList.filter(({ metadata }) => metadata.assignor === name).length
    return votes('range') > votes('uniform') ? 'range' : 'uniform'
  }

  get state(): GroupState {
    if (this.size === 0) return 'empty'
    return !this.#isTargetStale && this.#memberList.every(hasTargetAssignment) ? 'stable' : 'reconciling'
  }

  /** When the rate-limited assignor must run next; Infinity if the target assignment is current. */
  get assignorRunDueMs(): number {
    return this.#isTargetStale ? this.#nextAssignorRunAtMs : NEVER
  }

  /** When this member expires; without an id, the earliest of all members. */
  nextExpiryMs(memberId?: string): number {
    if (memberId === undefined) return Math.min(...this.#memberList.map(memberExpiryMs))
    const member = this.#members.get(memberId)
    return member === undefined ? NEVER : memberExpiryMs(member)
  }

  heartbeat(request: Heartbeat, ctx: CoordinatorContext): HeartbeatResult {
    const subscription = this.#resolveSubscription(request)
    const isJoin = request.memberEpoch === 0
    const member = isJoin
      ? this.#join(request, subscription, ctx)
      : this.#resumeMember(request, subscription, ctx)
    // The member's pattern may match topics that it is not allowed to describe (`hidden`). A stale target assignment may still give it
    // their partitions, so such a member gets no new partition until the assignor has run again.
    const mayReceive = !this.#isTargetStale || !request.matches?.hidden.length
    const current = reconcile(member.current, isJoin ? { memberEpoch: this.#epoch, owned: [] } : request, {
      groupEpoch: this.#epoch,
      isInTarget: (key) => this.#targetAssignment.get(key) === member.memberId,
      unownedTargetPartitions: member.target.filter((key) => mayReceive && !this.#ownedPartitions.has(key)),
    })
    if (isJoin || current !== member.current) this.#storeAssignment(member, current, ctx)
    member.isConnected = true
    member.isEarlyHeartbeatRequested = false
    member.sessionEndMs = ctx.nowMs + ctx.settings.sessionTimeoutMs
    return {
      memberEpoch: current.epoch,
      assignment: toAssignedTopics(current.assigned.keys(), ctx.catalog),
      missingTopics: subscription.metadata.topics.filter((name) => ctx.catalog.byName(name) === null),
    }
  }

  leave({ memberId, willReturn }: LeaveRequest, ctx: CoordinatorContext): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    if (willReturn && member.metadata.instanceId !== null) {
      member.isConnected = false
      member.sessionEndMs = ctx.nowMs + ctx.settings.sessionTimeoutMs
      this.#storeStaticLeave(member, ctx)
      return
    }
    this.#remove(member, 'it left', ctx)
    this.#rebalance(ctx)
  }

  onDisconnect(memberId: string, { nowMs, settings }: CoordinatorContext): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    member.isConnected = false
    if (!survivesDisconnect(member.metadata))
      member.sessionEndMs = Math.min(member.sessionEndMs, nowMs + settings.disconnectGraceMs)
  }

  expire(ctx: CoordinatorContext): void {
    const due = this.#memberList.filter((member) => memberExpiryMs(member) <= ctx.nowMs)
    for (const member of due) {
      const reason = member.isConnected ? 'it sent no heartbeat' : 'it did not connect again'
      this.#remove(
        member,
        member.revokeDeadlineMs <= ctx.nowMs ? 'it did not give up partitions in time' : reason,
        ctx,
      )
    }
    if (due.length > 0 || this.assignorRunDueMs <= ctx.nowMs) this.#rebalance(ctx)
  }

  topicsChanged(ctx: CoordinatorContext): void {
    if (topicsFingerprint(this.#subscribedTopics, ctx.catalog) === this.#topicsFingerprint) return
    this.#rebalance(ctx)
    // Notify all members: heartbeat responses also list the subscribed topics that do not exist.
    for (const member of this.#members.values()) requestEarlyHeartbeat(member, ctx)
  }

  validateMember(memberId: string, memberEpoch: number): MemberState {
    const member = this.#requireMember(memberId)
    if (memberEpoch > member.current.epoch) throw this.#fencedError(member, memberEpoch)
    return member
  }

  find(memberId: string): MemberState | undefined {
    return this.#members.get(memberId)
  }

  /** The id of the member that owns the partition, or will once the group has reconciled. */
  targetOwnerOf(key: PartitionKey): string | undefined {
    return this.#targetAssignment.get(key)
  }

  /** Whether a join with this identity would replace a member instead of adding one. */
  includes({ memberId, instanceId }: MemberIdentity): boolean {
    return this.#members.has(memberId) || this.#findOtherWithInstanceId(memberId, instanceId) !== undefined
  }

  isReconciled(memberId: string): boolean {
    const member = this.#members.get(memberId)
    return member !== undefined && !this.#isTargetStale && hasTargetAssignment(member)
  }

  memberViews(catalog: TopicCatalog): readonly MemberView[] {
    return this.#memberList.map(({ memberId, metadata, current, isConnected, assignedAtMs }) => {
      const { instanceId, clientId, host, rack, topics } = metadata
      const assignment = toAssignedTopics(ownedPartitionKeys(current), catalog)
      const state = { memberEpoch: Math.max(0, current.epoch), isConnected, assignedAtMs, assignment }
      return { memberId, instanceId, clientId, host, rack, topics, ...state }
    })
  }

  get #memberList(): readonly Member[] {
    return [...this.#members.values()]
  }

  #resolveSubscription({ memberId, metadata, matches }: Heartbeat): Subscription {
    const named = [...new Set(metadata.topics)].toSorted()
    if (matches === undefined) return { metadata: { ...metadata, topics: named }, pattern: null }
    const peers = this.#memberList.filter(
      (other) => other.metadata.pattern === metadata.pattern && other.memberId !== memberId,
    )
    const resolved = resolvePattern(named, matches, peers)
    return {
      metadata: { ...metadata, topics: topicsOfPattern(resolved) },
      pattern: { resolved, matches, peers },
    }
  }

  /**
   * Stores the member's resolved pattern, which says which topics its regular expression matches. It passes those matches on to the
   * *peers*, the other members with the same pattern. Returns whether the topics of a peer changed.
   */
  #applyPattern(member: Member, { metadata, pattern }: Subscription): boolean {
    member.patternState = pattern?.resolved ?? null
    if (pattern === null) return false
    const changed = shareMatches(pattern.peers, pattern.resolved, pattern.matches)
    const bytes = changed.length === 0 ? 0 : subscriptionBytes(metadata)
    for (const peer of changed)
      peer.subscriptionBytes =
        peer.metadata.topics === metadata.topics ? bytes : subscriptionBytes(peer.metadata)
    return changed.length > 0
  }

  /**
   * Handles a heartbeat with epoch 0. The member may replace an `existing` one with its member id, or a `duplicate`: the disconnected
   * earlier process of a static member. It inherits their target partitions, and owns none until `heartbeat` has reconciled it.
   */
  #join({ memberId, owned }: Heartbeat, subscription: Subscription, ctx: CoordinatorContext): Member {
    const { metadata } = subscription
    if (owned.some(({ partitions }) => partitions.length > 0))
      throw new VltavaError('INVALID_REQUEST', 'A member that joins owns no partitions; drop them first.')
    const duplicate = this.#findOtherWithInstanceId(memberId, metadata.instanceId)
    if (duplicate?.isConnected) throw this.#instanceInUseError('UNRELEASED_INSTANCE_ID', duplicate)
    const existing = this.#members.get(memberId)
    if ((existing ?? duplicate) === undefined) {
      const { consumerMembersMax } = ctx.settings
      const full = groupFullError(this.#groupId, this.size, 'group.consumer.max.size', consumerMembersMax)
      if (full !== null) throw full
    }
    this.#checkSubscription(subscription, existing ?? duplicate, ctx)
    if (duplicate !== undefined) {
      this.#remove(duplicate, `member ${memberId} took over its instance id`, ctx)
      for (const key of duplicate.target) this.#targetAssignment.set(key, memberId)
    }
    if (existing !== undefined) this.#setAssignment(existing, emptyAssignment(0), ctx)
    const member = this.#add(memberId, metadata, ctx)
    member.target = [...(existing?.target ?? []), ...(duplicate?.target ?? [])]
    this.#applyPattern(member, subscription)
    this.#updateMetadata(member, metadata, ctx)
    member.current = emptyAssignment(this.#epoch)
    return member
  }

  #resumeMember(request: Heartbeat, subscription: Subscription, ctx: CoordinatorContext): Member {
    const { metadata } = subscription
    const duplicate = this.#members.has(request.memberId)
      ? undefined
      : this.#findOtherWithInstanceId(request.memberId, metadata.instanceId)
    if (duplicate !== undefined) throw this.#instanceInUseError('FENCED_INSTANCE_ID', duplicate)
    const member = this.#requireMember(request.memberId)
    if (!isAcceptableEpoch(member.current, request)) throw this.#fencedError(member, request.memberEpoch)
    if (metadata.instanceId !== member.metadata.instanceId)
      throw new VltavaError(
        'INVALID_REQUEST',
        'A member keeps its instance id; leave and join again to change it.',
      )
    const isSame = isSameSubscription(member.metadata, metadata)
    if (!isSame) this.#checkSubscription(subscription, member, ctx)
    // Set the flag so that no early heartbeat is requested from this member: the response to this heartbeat carries all changes.
    member.isEarlyHeartbeatRequested = true
    const havePeersChanged = this.#applyPattern(member, subscription)
    if (!isSame) this.#updateMetadata(member, metadata, ctx)
    else if (havePeersChanged) this.#rebalance(ctx)
    return member
  }

  #checkSubscription(
    { metadata, pattern: resolution }: Subscription,
    replaced: Member | undefined,
    { catalog }: CoordinatorContext,
  ): void {
    const { topics } = metadata
    if (topics.every((name) => this.#subscribedTopics.has(name))) return
    // For a Kafka client, as in Kafka, a name that no topic can have is just a topic that does not exist.
    if (!isKafkaMember(metadata)) for (const name of topics) checkExistingTopicName(name)
    const all = new Set(topics)
    const peers = new Set(resolution?.peers)
    const others = this.#memberList.filter((member) => member !== replaced && !peers.has(member))
    for (const name of subscribedTopics(others)) all.add(name)
    // The peers' former matches are about to be replaced, so they do not count.
    for (const { patternState } of peers)
      for (const name of patternState!.named) if (!resolution!.matches.isMatch(name)) all.add(name)
    checkSubscription(this.#groupId, all, catalog)
  }

  #findOtherWithInstanceId(memberId: string, instanceId: string | null): Member | undefined {
    if (instanceId === null) return undefined
    return this.#memberList.find(
      (other) => other.metadata.instanceId === instanceId && other.memberId !== memberId,
    )
  }

  #add(memberId: string, metadata: MemberMetadata, { nowMs, wallMs, settings }: CoordinatorContext): Member {
    const member: Member = {
      memberId,
      metadata,
      patternState: null,
      subscriptionBytes: subscriptionBytes(metadata),
      current: emptyAssignment(0),
      target: [],
      isConnected: false,
      isEarlyHeartbeatRequested: false,
      sessionEndMs:
        nowMs + (survivesDisconnect(metadata) ? settings.sessionTimeoutMs : settings.failoverGraceMs),
      revokeDeadlineMs: NEVER,
      assignedAtMs: wallMs,
    }
    this.#members.set(memberId, member)
    return member
  }

  #updateMetadata(member: Member, metadata: MemberMetadata, ctx: CoordinatorContext): void {
    member.metadata = metadata
    member.subscriptionBytes = subscriptionBytes(metadata)
    for (const name of metadata.topics) this.#subscribedTopics.add(name)
    ctx.records.push({ type: 'member', groupId: this.#groupId, memberId: member.memberId, value: metadata })
    this.#rebalance(ctx)
  }

  #remove(member: Member, reason: string, ctx: CoordinatorContext): void {
    const { memberId } = member
    for (const key of ownedPartitionKeys(member.current)) this.#ownedPartitions.delete(key)
    this.#members.delete(memberId)
    this.#writeTombstones(memberId, ctx)
    ctx.removed.push({ memberId, reason })
  }

  #writeTombstones(memberId: string, { records }: CoordinatorContext): void {
    const tombstone = { groupId: this.#groupId, memberId, value: null }
    records.push({ type: 'assignment', ...tombstone }, { type: 'member', ...tombstone })
  }

  /**
   * Changes what the member owns, sets its deadline for revoking, and asks the next owners of freed partitions for an early heartbeat.
   * Unlike `#storeAssignment`, it writes no record.
   */
  #setAssignment(member: Member, current: CurrentAssignment, ctx: CoordinatorContext): void {
    const before = member.current
    member.current = current
    for (const key of ownedPartitionKeys(before)) this.#ownedPartitions.delete(key)
    for (const key of ownedPartitionKeys(current)) {
      assert(!this.#ownedPartitions.has(key), 'two members hold one partition')
      this.#ownedPartitions.add(key)
    }
    if ([...current.assigned.keys()].some((key) => !before.assigned.has(key)))
      member.assignedAtMs = ctx.wallMs
    if (current.revoking.size === 0) member.revokeDeadlineMs = NEVER
    else if ([...current.revoking.keys()].some((key) => !before.revoking.has(key)))
      member.revokeDeadlineMs = ctx.nowMs + member.metadata.rebalanceTimeoutMs
    for (const key of ownedPartitionKeys(before)) {
      const nextOwner = this.#ownedPartitions.has(key)
        ? undefined
        : this.#members.get(this.#targetAssignment.get(key) ?? '')
      if (nextOwner !== undefined && nextOwner !== member) requestEarlyHeartbeat(nextOwner, ctx)
    }
  }

  #storeAssignment(member: Member, current: CurrentAssignment, ctx: CoordinatorContext): void {
    this.#setAssignment(member, current, ctx)
    const { memberId } = member
    ctx.records.push({ type: 'assignment', groupId: this.#groupId, memberId, value: current })
  }

  /** A static member that has left consumes nothing, so its partitions are revoked without acknowledgement. */
  #storeStaticLeave(member: Member, ctx: CoordinatorContext): void {
    const { current, memberId } = member
    const assigned = filterPartitionEpochs(
      current.assigned,
      (key) => this.#targetAssignment.get(key) === memberId,
    )
    if (current.epoch !== STATIC_LEAVE_EPOCH || assigned.size < current.assigned.size)
      this.#storeAssignment(member, { ...emptyAssignment(STATIC_LEAVE_EPOCH), assigned }, ctx)
  }

  /**
   * Raises the group epoch, and computes a new target assignment. If the assignor may not run yet, the target is stale until `expire` calls
   * this again.
   */
  #rebalance(ctx: CoordinatorContext): void {
    this.#epoch++
    this.#epochChangedAtMs = ctx.wallMs
    ctx.records.push({ type: 'epoch', groupId: this.#groupId, value: this.#epoch })
    this.#isTargetStale = ctx.nowMs < this.#nextAssignorRunAtMs && this.size > 0
    if (this.#isTargetStale) return
    this.#computeTarget(ctx.catalog)
    const items = distinctTopicLists(this.#memberList).reduce(
      (sum, { length }) => sum + length,
      this.#targetAssignment.size,
    )
    // The first member of an empty group does not wait.
    const intervalMs = this.size === 0 ? 0 : ctx.settings.assignmentIntervalMs
    this.#nextAssignorRunAtMs = ctx.nowMs + Math.max(assignorPauseMs(items), intervalMs)
    for (const member of this.#members.values()) {
      if (member.current.epoch === STATIC_LEAVE_EPOCH) this.#storeStaticLeave(member, ctx)
      else if (!member.isEarlyHeartbeatRequested && this.#canReconcile(member))
        requestEarlyHeartbeat(member, ctx)
    }
  }

  /** Whether the member has a partition to give up, or can take one that has no owner. */
  #canReconcile({ target, current: { assigned } }: Member): boolean {
    const missing = target.filter((key) => !assigned.has(key))
    return (
      target.length - missing.length < assigned.size || missing.some((key) => !this.#ownedPartitions.has(key))
    )
  }

  #computeTarget(catalog: TopicCatalog): void {
    const all = this.#memberList
    const members = all.map(({ memberId, metadata: { rack, topics } }) => ({ memberId, rack, topics }))
    this.#subscribedTopics = subscribedTopics(all)
    this.#topicsFingerprint = topicsFingerprint(this.#subscribedTopics, catalog)
    this.#targetAssignment = assign(this.assignor, { members, catalog, previous: this.#targetAssignment })
    for (const member of all) member.target = []
    for (const [key, memberId] of this.#targetAssignment) this.#members.get(memberId)!.target.push(key)
  }

  #requireMember(memberId: string): Member {
    const member = this.#members.get(memberId)
    if (member !== undefined) return member
    throw new VltavaError(
      'UNKNOWN_MEMBER_ID',
      `Group ${this.#groupId} has no member ${memberId}: it left or was removed. Drop its partitions and join again.`,
    )
  }

  #fencedError({ memberId, current }: Member, memberEpoch: number): VltavaError {
    const state =
      current.epoch === STATIC_LEAVE_EPOCH ? 'has left' : `is in epoch ${current.epoch}, not ${memberEpoch}`
    return new VltavaError(
      'FENCED_MEMBER_EPOCH',
      `Member ${memberId} of group ${this.#groupId} ${state}. Drop its partitions and join again.`,
    )
  }

  #instanceInUseError(
    code: 'UNRELEASED_INSTANCE_ID' | 'FENCED_INSTANCE_ID',
    { memberId, metadata }: Member,
  ): VltavaError {
    return new VltavaError(
      code,
      `Member ${memberId} at ${metadata.host} has the instance id ${metadata.instanceId} in group ${this.#groupId}. Give each process its own.`,
    )
  }
}

interface ReconcileTarget {
  readonly groupEpoch: number
  readonly isInTarget: (key: PartitionKey) => boolean
  readonly unownedTargetPartitions: readonly PartitionKey[]
}

/**
 * Moves one member towards its target assignment on each heartbeat (KIP-848). The member first revokes partitions in its old epoch, then
 * advances to the group epoch and receives the partitions that no other member owns. Returns `current` itself if nothing changes, so that
 * unaffected members write no record.
 */
function reconcile(
  current: CurrentAssignment,
  reported: MemberReportedState,
  { groupEpoch, isInTarget, unownedTargetPartitions }: ReconcileTarget,
): CurrentAssignment {
  const toRevoke = filterPartitionEpochs(current.assigned, (key) => !isInTarget(key))
  if (toRevoke.size + current.revoking.size + unownedTargetPartitions.length === 0) return current
  const owned = toKeys(reported.owned)
  const pending = filterPartitionEpochs(current.revoking, (key) => owned.has(key))
  // Free the partitions that the member has given up. Revoke no further ones until it has given up all that are being revoked, so
  // that each revocation gets a full timeout.
  if (pending.size > 0)
    return pending.size === current.revoking.size ? current : { ...current, revoking: pending }
  const assigned = filterPartitionEpochs(current.assigned, isInTarget)
  const revoking = filterPartitionEpochs(toRevoke, (key) => owned.has(key))
  if (revoking.size > 0) return { ...current, assigned, revoking }
  // A partition that the member has just given up may be in its target again. It is not among the unowned ones, so add it here.
  const returning = [...current.revoking.keys()].filter(isInTarget)
  for (const key of [...returning, ...unownedTargetPartitions]) assigned.set(key, groupEpoch)
  return { epoch: groupEpoch, previousEpoch: reported.memberEpoch, assigned, revoking: new Map() }
}

/** Accepts an older member epoch only if the member may just have missed heartbeat responses. */
function isAcceptableEpoch(current: CurrentAssignment, { memberEpoch, owned }: MemberReportedState): boolean {
  if (memberEpoch === current.epoch) return true
  if (memberEpoch > current.epoch || memberEpoch < current.previousEpoch) return false
  return [...toKeys(owned)].every((key) => current.assigned.has(key) || current.revoking.has(key))
}

function filterPartitionEpochs(
  epochs: MemberEpochByPartition,
  test: (key: PartitionKey) => boolean,
): Map<PartitionKey, number> {
  const kept = new Map<PartitionKey, number>()
  for (const [key, epoch] of epochs) if (test(key)) kept.set(key, epoch)
  return kept
}

export function ownedPartitionKeys({ assigned, revoking }: CurrentAssignment): readonly PartitionKey[] {
  return [...assigned.keys(), ...revoking.keys()]
}

/** Members with the same pattern share one array, which is returned once. */
function distinctTopicLists(members: readonly Member[]): readonly (readonly TopicName[])[] {
  return [...new Set(members.map(({ metadata }) => metadata.topics))]
}

function subscribedTopics(members: readonly Member[]): Set<TopicName> {
  const topics = new Set<TopicName>()
  for (const list of distinctTopicLists(members)) for (const name of list) topics.add(name)
  return topics
}

/** Ignores the member's host, which may change on reconnect. */
function isSameSubscription(a: MemberMetadata, b: MemberMetadata): boolean {
  if (a.rack !== b.rack || a.assignor !== b.assignor || a.rebalanceTimeoutMs !== b.rebalanceTimeoutMs)
    return false
  return a.pattern === b.pattern && isSameTopicList(a.topics, b.topics)
}

/** Whether the session survives a disconnect: a static member may be restarting, and a Kafka client keeps consuming. */
function survivesDisconnect(metadata: MemberMetadata): boolean {
  return metadata.instanceId !== null || isKafkaMember(metadata)
}

function emptyAssignment(epoch: number): CurrentAssignment {
  return { epoch, previousEpoch: epoch, assigned: new Map(), revoking: new Map() }
}

function memberExpiryMs({ sessionEndMs, revokeDeadlineMs }: Member): number {
  return Math.min(sessionEndMs, revokeDeadlineMs)
}

function hasTargetAssignment({ target, current: { assigned, revoking } }: Member): boolean {
  return revoking.size === 0 && assigned.size === target.length && target.every((key) => assigned.has(key))
}

function requestEarlyHeartbeat(member: Member, ctx: CoordinatorContext): void {
  if (member.isEarlyHeartbeatRequested || !member.isConnected) return
  member.isEarlyHeartbeatRequested = true
  ctx.notified.push(member.memberId)
}
