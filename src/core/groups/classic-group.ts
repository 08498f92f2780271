// Kafka's classic group protocol: all members join, one of them, the group's leader, computes the assignment, and each gets its assignment
// through SyncGroup. Invariant: a generation is committed before any member receives its assignment. So a new coordinator resumes from the
// last stored generation, and members that were ahead of it own nothing new and rejoin.
//
// A rebalance takes the group through these phases, which Kafka calls PreparingRebalance, CompletingRebalance and Stable:
// 1. `joining` begins when a member joins, leaves or expires. It ends with a new generation once all members have sent JoinGroup, or the
//    rebalance timeout has passed. The group is `empty` if no member is left.
// 2. `syncing` lasts until the leader's SyncGroup brings the assignments, which are stored.
// 3. In `stable`, each SyncGroup gets its assignment at once.
//
// The methods do no I/O. They put the records to store and the responses to send into `ctx`. A JoinGroup or SyncGroup stays pending, as the
// member's `pendingRequestId`, until `respond` is called for it.
import { equalBytes } from '../../base/bytes.ts'
import { decodeAssignment, decodeSubscription } from '../../formats/kafka-wire/apis/consumer-protocol.ts'
import { VltavaError } from '../../model/errors.ts'
import type { GroupState } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import {
  CLASSIC_GROUP_MAX_BYTES,
  MEMBERS_PER_GROUP_MAX,
  RACK_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_GROUP_MAX,
} from '../../model/limits.ts'
import {
  type CoordinatorContext,
  type JoinOrSyncReply,
  type JoinResult,
  type RequestId,
  type SyncResult,
  type TopicCatalog,
  toAssignedTopics,
} from './context.ts'
import { BUFFER_OVERHEAD_BYTES, groupFullError, HEAP_BYTES_PER_MEMBER } from './group-limits.ts'
import type { ClassicGeneration, ClassicMemberInfo, GenerationMember } from './group-records.ts'
import type { AssignedTopic, MemberView } from './group-views.ts'

/** An assignment strategy and the member's metadata for it. */
interface Protocol {
  readonly name: string
  readonly metadata: Uint8Array
}

export interface JoinRequest {
  readonly info: ClassicMemberInfo
  /** Whether the coordinator just generated the member id, because the request had none. */
  readonly isMemberIdGenerated: boolean
  /**
   * Whether the client can be told its generated id with the error MEMBER_ID_REQUIRED, and then joins again with that id. A lost JoinGroup
   * response then leaves no unused member in the group (KIP-394).
   */
  readonly supportsMemberIdRequired: boolean
  /**
   * Whether the client understands `skipAssignment`, which lets a static member return as the leader without computing an assignment
   * (KIP-814).
   */
  readonly canSkipAssignment: boolean
  readonly protocolType: string
  readonly protocols: readonly Protocol[]
}

export interface MemberIdentity {
  readonly memberId: string
  readonly instanceId: string | null
}

/** An error or null for each member that a request removes. */
export type RemovalResults = readonly (VltavaError | null)[]

export interface MemberGeneration extends MemberIdentity {
  readonly generation: number
}

export interface SyncRequest extends MemberGeneration {
  readonly protocolType: string | null
  readonly protocol: string | null
  /** Keyed by member id. Ignored unless the group leader sends it. */
  readonly assignments: ReadonlyMap<string, Uint8Array>
}

type ClassicPhase = 'empty' | 'joining' | 'syncing' | 'stable'

interface Member {
  readonly info: ClassicMemberInfo
  readonly protocols: readonly Protocol[]
  /** The member's size in the stored generation record, with its largest protocol metadata and without its assignment. */
  readonly storedSizeBytes: number
  assignment: Uint8Array
  /** A member cannot heartbeat while this JoinGroup or SyncGroup is pending. */
  pendingRequestId: RequestId | null
  /** Whether the member has not been in any generation yet, and so owns no partitions. */
  isNew: boolean
  isConnected: boolean
  sessionDeadlineMs: number
  syncDeadlineMs: number
}

export const CONSUMER_PROTOCOL_TYPE = 'consumer'
const MEMBER_FIXED_BYTES = 24

const NEVER = Number.POSITIVE_INFINITY

export class ClassicGroup {
  readonly #groupId: string
  readonly #members = new Map<string, Member>()
  /** Expiry time of each member id issued with MEMBER_ID_REQUIRED and not used yet. */
  readonly #pendingMemberIdExpiryMs = new Map<string, number>()
  #storedGeneration: ClassicGeneration | null
  #phase: ClassicPhase
  #generation: number
  #protocolType: string
  #protocol: string
  #leaderId: string
  #joinDeadlineMs = NEVER
  /** Set during the first rebalance of a group that was empty, which waits for further members. Each join extends the wait. */
  #initialDelayEndMs: number | null = null

  /** `storedGeneration` is null for a new group. Stored members get a full session timeout to find this coordinator. */
  constructor(groupId: string, storedGeneration: ClassicGeneration | null, ctx: CoordinatorContext) {
    this.#groupId = groupId
    this.#storedGeneration = storedGeneration
    this.#generation = storedGeneration?.generation ?? 0
    this.#protocolType = storedGeneration?.protocolType ?? ''
    this.#protocol = storedGeneration?.protocol ?? ''
    this.#leaderId = storedGeneration?.leaderId ?? ''
    for (const { subscription, assignment, ...info } of storedGeneration?.members ?? []) {
      const member = newMember(info, [{ name: this.#protocol, metadata: subscription }], ctx)
      this.#members.set(info.memberId, { ...member, assignment, isNew: false, isConnected: false })
    }
    this.#phase = this.size === 0 ? 'empty' : 'stable'
    // group.max.size has been lowered below the group's size. The members commit their offsets and rejoin, and the last ones to do so are
    // refused.
    if (this.size > ctx.settings.classicMembersMax) this.#rebalance(ctx)
  }

  get size(): number {
    return this.#members.size
  }

  get memoryBytes(): number {
    let bytes = 0
    for (const { protocols, assignment } of this.#members.values()) {
      bytes += HEAP_BYTES_PER_MEMBER + BUFFER_OVERHEAD_BYTES + assignment.length
      for (const { metadata } of protocols) bytes += BUFFER_OVERHEAD_BYTES + metadata.length
    }
    return bytes
  }

  get phase(): ClassicPhase {
    return this.#phase
  }

  get state(): GroupState {
    return this.#phase === 'empty' || this.#phase === 'stable' ? this.#phase : 'reconciling'
  }

  get epoch(): number {
    return this.#generation
  }

  get protocolType(): string {
    return this.#protocolType
  }

  get assignor(): string {
    return this.#protocol
  }

  /** When the last generation was stored (wall clock). */
  get changedAtMs(): number {
    return this.#storedGeneration?.changedAtMs ?? 0
  }

  /** The subscribed topics; null if a subscription cannot be parsed. */
  get topics(): ReadonlySet<TopicName> | null {
    const subscribed = this.#memberList.map((member) => this.#memberTopics(member))
    return subscribed.every((topics) => topics !== undefined) ? new Set(subscribed.flat()) : null
  }

  get storedMembers(): readonly GenerationMember[] {
    return this.#memberList.map((member) => this.#toGenerationMember(member))
  }

  has(memberId: string): boolean {
    return this.#members.has(memberId)
  }

  includes(identity: MemberIdentity): boolean {
    return this.has(identity.memberId) || this.#findStaticMember(identity) !== undefined
  }

  nextExpiryMs(): number {
    return Math.min(
      this.#joinDeadlineMs,
      this.#initialDelayEndMs ?? NEVER,
      ...this.#memberList.map(memberExpiryMs),
    )
  }

  /**
   * Handles JoinGroup. A request without a member id gets a generated one. If it has an instance id, it is a *takeover*: a static member's
   * new process replaces any earlier one. The first of these that applies decides the response:
   * 1. The group is full. The request is refused, and a known member is also removed.
   * 2. A new member without an instance id gets its id with MEMBER_ID_REQUIRED, if its client supports that, and must join again.
   * 3. A known member that needs no rebalance (`#canRejoinWithoutRebalance`) gets the current generation at once.
   * 4. The group rebalances, and the request stays pending until the join phase is complete.
   */
  join(request: JoinRequest, pendingRequestId: RequestId, ctx: CoordinatorContext): void {
    const { info, protocols, isMemberIdGenerated } = request
    checkSessionTimeout(info, ctx)
    const previous = this.#findMemberToReplace(request, ctx)
    const member: Member = { ...newMember(info, protocols, ctx), pendingRequestId }
    const full = this.#fullError(previous, ctx)
    if (full !== null) {
      if (previous === undefined) throw full
      respond(member, full, ctx)
      this.#remove(previous, 'the group exceeds group.max.size', ctx)
      this.#rebalance(ctx)
      return
    }
    const protocol = this.#checkJoinAndPickProtocol(request, member, previous)
    const isTakeover = isMemberIdGenerated && info.instanceId !== null
    const skipsRebalance =
      previous !== undefined &&
      protocol === this.#protocol &&
      this.#canRejoinWithoutRebalance(previous, member)
    if (isTakeover) this.#storeStaticRejoin(member, skipsRebalance, ctx)
    this.#protocolType = request.protocolType
    if (this.#storedGeneration === null) this.#storeGeneration([], ctx)
    if (isMemberIdGenerated && !isTakeover && request.supportsMemberIdRequired) {
      this.#addPendingMemberId(member, ctx)
      return
    }
    const previousLeaderId = this.#leaderId
    if (previous !== undefined) this.#replaceMember(previous, member, ctx)
    this.#pendingMemberIdExpiryMs.delete(info.memberId)
    if (!skipsRebalance) this.#prepareRebalance(ctx)
    this.#members.set(info.memberId, member)
    // Case 4, and then the three forms of case 3.
    if (!skipsRebalance) this.#onJoin(member, ctx)
    else if (!isTakeover) respond(member, this.#joinResult(member), ctx)
    else if (request.canSkipAssignment)
      respond(member, { ...this.#joinResult(member), skipAssignment: this.#isLeader(member) }, ctx)
    // Clients before KIP-814 get the previous leader id, so that they do not compute an assignment that would be ignored.
    else respond(member, { ...this.#joinResult(member), leaderId: previousLeaderId, members: [] }, ctx)
  }

  sync(request: SyncRequest, pendingRequestId: RequestId, ctx: CoordinatorContext): void {
    const member = this.#validateMember(request)
    if (this.#phase === 'joining') throw this.#rebalanceError()
    // Before version 5, a SyncGroup names no protocol, and so stands for that of the group.
    const protocolType = request.protocolType ?? this.#protocolType
    const protocol = request.protocol ?? this.#protocol
    if (protocolType !== this.#protocolType || protocol !== this.#protocol)
      throw this.#protocolError(`uses the protocol ${this.#protocol} of type ${this.#protocolType}`)
    if (this.#phase === 'syncing' && this.#isLeader(member)) this.#applyLeaderAssignments(request, ctx)
    if (member.pendingRequestId !== null) respond(member, this.#rebalanceError(), ctx)
    member.pendingRequestId = pendingRequestId
    member.syncDeadlineMs = NEVER
    if (this.#phase === 'stable') respond(member, this.#syncResult(member), ctx)
  }

  /** Returns whether the member must rejoin. */
  heartbeat(request: MemberGeneration, ctx: CoordinatorContext): boolean {
    const member = this.#validateMember(request)
    member.isConnected = true
    renewSession(member, ctx)
    return this.#phase === 'joining'
  }

  /** Offset commits are allowed during the join phase, because members commit before they rejoin. They count as heartbeats. */
  validateCommit(request: MemberGeneration, ctx: CoordinatorContext): void {
    const member = this.#validateMember(request)
    if (this.#phase === 'syncing') throw this.#rebalanceError()
    renewSession(member, ctx)
  }

  /**
   * As in Kafka, a commit in a transaction is allowed in every phase. It does not count as a heartbeat, because it comes from the member's
   * producer.
   */
  validateTransactionalCommit(request: MemberGeneration): void {
    this.#validateMember(request)
  }

  /** Admin clients identify a static member by its instance id and an empty member id. */
  leave(identities: readonly MemberIdentity[], ctx: CoordinatorContext): RemovalResults {
    const { size } = this
    const outcomes = identities.map((identity) => {
      if (this.#pendingMemberIdExpiryMs.delete(identity.memberId)) return null
      const found =
        (identity.memberId === '' ? this.#findStaticMember(identity) : undefined) ?? this.#find(identity)
      if (found instanceof VltavaError) return found
      this.#remove(found, 'it left', ctx)
      return null
    })
    if (this.size < size) this.#rebalance(ctx)
    return outcomes
  }

  /** Kafka clients keep consuming after a disconnect, so only members that own no partitions yet are removed. */
  onDisconnect(memberId: string, ctx: CoordinatorContext): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    member.isConnected = false
    if (!member.isNew) return
    this.#remove(member, 'its connection closed while it joined', ctx)
    this.#rebalance(ctx)
  }

  expire(ctx: CoordinatorContext): void {
    const { size } = this
    const { nowMs } = ctx
    for (const member of this.#memberList) {
      if (member.pendingRequestId !== null) continue
      if (member.sessionDeadlineMs <= nowMs) this.#remove(member, 'it sent no heartbeat', ctx)
      else if (member.syncDeadlineMs <= nowMs)
        this.#remove(member, 'it did not fetch its assignment in time', ctx)
      else if (this.#joinDeadlineMs <= nowMs && member.info.instanceId === null)
        this.#remove(member, 'it did not join again in time', ctx)
    }
    if (this.size > 0 && this.#joinDeadlineMs <= nowMs) this.#completeJoin(ctx)
    else if (this.size < size || this.#phase === 'joining') this.#rebalance(ctx)
  }

  memberViews(catalog: TopicCatalog): readonly MemberView[] {
    return this.#memberList.map((member) => {
      const { memberId, instanceId, clientId, host, subscription, assignment } =
        this.#toGenerationMember(member)
      const { topics = [], rack = null } = parseSubscription(this.#protocolType, subscription) ?? {}
      return {
        memberId,
        memberEpoch: member.isNew ? 0 : this.#generation,
        instanceId,
        clientId,
        host,
        rack: rack?.slice(0, RACK_MAX_CHARACTERS) ?? null,
        topics: topics.slice(0, TOPICS_PER_GROUP_MAX),
        isConnected: member.isConnected,
        assignedAtMs: this.changedAtMs,
        assignment: parseAssignment(this.#protocolType, assignment, catalog),
      }
    })
  }

  get #memberList(): readonly Member[] {
    return [...this.#members.values()]
  }

  /** The existing member that a JoinGroup replaces: the same member id, or a static member's previous process. */
  #findMemberToReplace(
    { info, isMemberIdGenerated }: JoinRequest,
    { nowMs }: CoordinatorContext,
  ): Member | undefined {
    if (isMemberIdGenerated) return this.#findStaticMember(info)
    const pendingUntilMs = this.#pendingMemberIdExpiryMs.get(info.memberId)
    const isPendingId = pendingUntilMs !== undefined && nowMs < pendingUntilMs
    if (info.instanceId === null && isPendingId) return undefined
    const found = this.#find(info)
    if (found instanceof VltavaError) throw found
    if (found.info.instanceId !== info.instanceId) throw unknownMemberError(this.#groupId)
    return found
  }

  /**
   * The error if the group has no room for the joining member. As in Kafka, only members that have rejoined count during the join phase, so
   * that an oversized group can shrink. At the hard limit MEMBERS_PER_GROUP_MAX, all members count. Outside the join phase, a known member
   * always has room.
   */
  #fullError(previous: Member | undefined, { settings }: CoordinatorContext): VltavaError | null {
    const others = this.#memberList.filter((other) => other !== previous)
    const rejoined = others.filter(({ pendingRequestId }) => pendingRequestId !== null)
    const { length } = this.#phase === 'joining' && others.length < MEMBERS_PER_GROUP_MAX ? rejoined : others
    if (previous !== undefined && this.#phase !== 'joining') return null
    return groupFullError(this.#groupId, length, 'group.max.size', settings.classicMembersMax)
  }

  /** Throws if the member cannot join this group. Returns the protocol that the group would select with this member. */
  #checkJoinAndPickProtocol(
    { protocolType }: JoinRequest,
    member: Member,
    previous: Member | undefined,
  ): string {
    const others = this.#memberList.filter((other) => other !== previous)
    if (protocolType === '' || member.protocols.length === 0)
      throw this.#protocolError('needs a protocol type and a protocol')
    if (this.size > 0 && protocolType !== this.#protocolType)
      throw this.#protocolError(`has the protocol type ${this.#protocolType}, not ${protocolType}`)
    const members = [...others, member]
    checkGroupBytes(
      this.#groupId,
      members.map(({ storedSizeBytes }) => storedSizeBytes),
    )
    const protocol = selectProtocol(members, this.#protocol)
    if (protocol !== null) return protocol
    const offered = member.protocols.map(({ name }) => name).join(', ')
    throw this.#protocolError(
      `assigns with ${selectProtocol(others, this.#protocol)}, but a member offers only ${offered}`,
    )
  }

  #canRejoinWithoutRebalance(previous: Member, member: Member): boolean {
    // A restarted static member reports no owned partitions, so compare only its subscribed topics, not all its metadata.
    if (previous.info.memberId !== member.info.memberId)
      return (
        this.#phase === 'stable' &&
        this.#memberTopics(previous)?.join() === this.#memberTopics(member)?.join()
      )
    // A stable group's leader rejoins when it sees new partitions, so its rejoin always triggers a rebalance.
    const isRepeated = this.#phase === 'syncing' || (this.#phase === 'stable' && !this.#isLeader(previous))
    return isRepeated && areSameProtocols(previous.protocols, member.protocols)
  }

  /** Persists a restarted static member's new member id at once, or the next coordinator would fence it. */
  #storeStaticRejoin(member: Member, skipsRebalance: boolean, ctx: CoordinatorContext): void {
    const stored = this.#storedGeneration
    const former = stored?.members.find(({ instanceId }) => instanceId === member.info.instanceId)
    if (stored === null || former === undefined) return
    const { subscription } = skipsRebalance ? this.#toGenerationMember(member) : former
    const members = stored.members.map((each) =>
      each === former ? { ...former, ...member.info, subscription } : each,
    )
    const leaderId = stored.leaderId === former.memberId ? member.info.memberId : stored.leaderId
    this.#writeGenerationRecord({ ...stored, leaderId, members }, ctx)
  }

  /** Responds with MEMBER_ID_REQUIRED. Unlike in Kafka, rebalances do not wait for the client to rejoin with the id. */
  #addPendingMemberId(member: Member, ctx: CoordinatorContext): void {
    for (const [memberId, endMs] of this.#pendingMemberIdExpiryMs)
      if (endMs <= ctx.nowMs || this.#pendingMemberIdExpiryMs.size >= MEMBERS_PER_GROUP_MAX)
        this.#pendingMemberIdExpiryMs.delete(memberId)
    this.#pendingMemberIdExpiryMs.set(member.info.memberId, member.sessionDeadlineMs)
    respond(member, new VltavaError('MEMBER_ID_REQUIRED'), ctx)
  }

  #replaceMember(previous: Member, member: Member, ctx: CoordinatorContext): void {
    const { memberId } = member.info
    const isSame = previous.info.memberId === memberId
    member.assignment = previous.assignment
    member.isNew = previous.isNew
    if (this.#isLeader(previous)) this.#leaderId = memberId
    if (previous.pendingRequestId !== null)
      respond(previous, isSame ? this.#rebalanceError() : this.#fencedError(member), ctx)
    if (isSame) member.syncDeadlineMs = previous.syncDeadlineMs
    else this.#remove(previous, `member ${memberId} took over its instance id`, ctx)
  }

  #remove(member: Member, reason: string, ctx: CoordinatorContext): void {
    const { memberId } = member.info
    if (member.pendingRequestId !== null) respond(member, unknownMemberError(this.#groupId), ctx)
    this.#members.delete(memberId)
    ctx.removed.push({ memberId, reason })
  }

  #prepareRebalance(ctx: CoordinatorContext): void {
    if (this.#phase === 'joining') return
    if (this.#phase === 'empty') this.#initialDelayEndMs = ctx.nowMs
    this.#phase = 'joining'
    for (const member of this.#members.values()) {
      member.syncDeadlineMs = NEVER
      if (member.pendingRequestId !== null) respond(member, this.#rebalanceError(), ctx)
    }
  }

  #onJoin(member: Member, ctx: CoordinatorContext): void {
    member.syncDeadlineMs = NEVER
    if (this.#initialDelayEndMs !== null)
      this.#initialDelayEndMs = ctx.nowMs + ctx.settings.initialRebalanceDelayMs
    this.#rebalance(ctx)
  }

  /** Begins or continues the join phase, and completes it once every member has rejoined and a new group's initial delay is over. */
  #rebalance(ctx: CoordinatorContext): void {
    this.#prepareRebalance(ctx)
    if (this.#joinDeadlineMs === NEVER) this.#joinDeadlineMs = this.#rebalanceDeadlineMs(ctx)
    const isDelayed = this.size > 0 && this.#initialDelayEndMs !== null && ctx.nowMs < this.#initialDelayEndMs
    if (!isDelayed && this.#memberList.every(({ pendingRequestId }) => pendingRequestId !== null))
      this.#completeJoin(ctx)
  }

  /** Static members that have not rejoined stay in the generation, but cannot be its leader. */
  #completeJoin(ctx: CoordinatorContext): void {
    const all = this.#memberList
    const joined = all.filter(({ pendingRequestId }) => pendingRequestId !== null)
    const endMs = this.#rebalanceDeadlineMs(ctx)
    if (joined.length === 0 && all.length > 0) {
      this.#joinDeadlineMs = endMs
      return
    }
    this.#joinDeadlineMs = NEVER
    this.#initialDelayEndMs = null
    this.#generation++
    this.#protocol = selectProtocol(all, this.#protocol) ?? ''
    this.#leaderId = (joined.find((member) => this.#isLeader(member)) ?? joined[0])?.info.memberId ?? ''
    this.#phase = all.length === 0 ? 'empty' : 'syncing'
    if (all.length === 0) this.#storeGeneration([], ctx)
    for (const member of joined) {
      member.isNew = false
      member.syncDeadlineMs = endMs
      respond(member, this.#joinResult(member), ctx)
    }
  }

  #rebalanceDeadlineMs({ nowMs }: CoordinatorContext): number {
    return nowMs + Math.max(1, ...this.#memberList.map(({ info }) => info.rebalanceTimeoutMs))
  }

  #applyLeaderAssignments({ assignments }: SyncRequest, ctx: CoordinatorContext): void {
    const members = this.storedMembers.map((entry) => ({
      ...entry,
      assignment: assignments.get(entry.memberId) ?? new Uint8Array(),
    }))
    this.#storeGeneration(members, ctx)
    this.#phase = 'stable'
    for (const [i, member] of this.#memberList.entries()) {
      member.assignment = members[i]!.assignment
      respond(member, this.#syncResult(member), ctx)
    }
  }

  #storeGeneration(members: readonly GenerationMember[], ctx: CoordinatorContext): void {
    const { protocolType, epoch: generation } = this
    const protocol = this.#protocol || null
    const leaderId = this.#leaderId || null
    const value = { protocolType, generation, protocol, leaderId, changedAtMs: ctx.wallMs, members }
    this.#writeGenerationRecord(value, ctx)
  }

  #writeGenerationRecord(value: ClassicGeneration, { records }: CoordinatorContext): void {
    checkGroupBytes(this.#groupId, value.members.map(storedMemberBytes))
    this.#storedGeneration = value
    records.push({ type: 'classic', groupId: this.#groupId, value })
  }

  #toGenerationMember({ info, protocols, assignment }: Member): GenerationMember {
    const { metadata } = protocols.find(({ name }) => name === this.#protocol) ?? protocols[0]!
    return { ...info, subscription: metadata, assignment }
  }

  #memberTopics(member: Member): readonly TopicName[] | undefined {
    return parseSubscription(this.#protocolType, this.#toGenerationMember(member).subscription)?.topics
  }

  #isLeader({ info }: Member): boolean {
    return info.memberId === this.#leaderId
  }

  #joinResult(member: Member): JoinResult {
    const { epoch: generation, assignor: protocol } = this
    const members = this.#isLeader(member) ? this.storedMembers : []
    return { generation, protocol, leaderId: this.#leaderId, skipAssignment: false, members }
  }

  #syncResult({ assignment }: Member): SyncResult {
    return { protocolType: this.#protocolType, protocol: this.#protocol, assignment }
  }

  #findStaticMember({ instanceId }: MemberIdentity): Member | undefined {
    return instanceId === null
      ? undefined
      : this.#memberList.find(({ info }) => info.instanceId === instanceId)
  }

  /** The instance id is checked only if given, since older request versions lack it. */
  #find(identity: MemberIdentity): Member | VltavaError {
    const member = this.#members.get(identity.memberId)
    if (
      member !== undefined &&
      (identity.instanceId === null || identity.instanceId === member.info.instanceId)
    )
      return member
    const owner = this.#findStaticMember(identity)
    return owner === undefined ? unknownMemberError(this.#groupId) : this.#fencedError(owner)
  }

  #validateMember(request: MemberGeneration): Member {
    const found = this.#find(request)
    if (found instanceof VltavaError) throw found
    if (request.generation === this.#generation) return found
    const detail = `Group ${this.#groupId} is in generation ${this.#generation}, not ${request.generation}. Drop all partitions and join again.`
    throw new VltavaError('ILLEGAL_GENERATION', detail)
  }

  #fencedError({ info: { memberId, host, instanceId } }: Member): VltavaError {
    const detail = `Member ${memberId} at ${host} has the instance id ${instanceId} in group ${this.#groupId}. Give each process its own.`
    return new VltavaError('FENCED_INSTANCE_ID', detail)
  }

  #rebalanceError(): VltavaError {
    return new VltavaError('REBALANCE_IN_PROGRESS', `Group ${this.#groupId} rebalances; join again.`)
  }

  #protocolError(problem: string): VltavaError {
    return new VltavaError(
      'INCONSISTENT_GROUP_PROTOCOL',
      `Group ${this.#groupId} ${problem}. Configure its members alike, or choose another group name.`,
    )
  }
}

export function unknownMemberError(groupId: string): VltavaError {
  return new VltavaError(
    'UNKNOWN_MEMBER_ID',
    `Group ${groupId} has no such member: it left or was removed. Drop its partitions and join again.`,
  )
}

function checkSessionTimeout(
  { sessionTimeoutMs }: ClassicMemberInfo,
  { settings }: CoordinatorContext,
): void {
  const { sessionTimeoutMinMs: minMs, sessionTimeoutMaxMs: maxMs } = settings
  if (sessionTimeoutMs >= minMs && sessionTimeoutMs <= maxMs) return
  const detail = `session.timeout.ms must be from ${minMs} (group.min.session.timeout.ms) to ${maxMs} (group.max.session.timeout.ms), got ${sessionTimeoutMs}.`
  throw new VltavaError('INVALID_SESSION_TIMEOUT', detail)
}

function newMember(
  info: ClassicMemberInfo,
  protocols: readonly Protocol[],
  { nowMs }: CoordinatorContext,
): Member {
  return {
    info,
    protocols,
    storedSizeBytes: memberInfoBytes(info) + Math.max(0, ...protocols.map(({ metadata }) => metadata.length)),
    assignment: new Uint8Array(),
    pendingRequestId: null,
    isNew: true,
    isConnected: true,
    sessionDeadlineMs: nowMs + info.sessionTimeoutMs,
    syncDeadlineMs: NEVER,
  }
}

function memberExpiryMs({ pendingRequestId, sessionDeadlineMs, syncDeadlineMs }: Member): number {
  return pendingRequestId === null ? Math.min(sessionDeadlineMs, syncDeadlineMs) : NEVER
}

function renewSession(member: Member, { nowMs }: CoordinatorContext): void {
  member.sessionDeadlineMs = nowMs + member.info.sessionTimeoutMs
}

function respond(member: Member, outcome: JoinOrSyncReply['outcome'], ctx: CoordinatorContext): void {
  if (member.pendingRequestId === null) return
  ctx.replies.push({ requestId: member.pendingRequestId, outcome })
  member.pendingRequestId = null
  renewSession(member, ctx)
}

/** Each member votes for its preferred protocol among those that all support; `current` wins a tie. null if none is shared. */
function selectProtocol(members: readonly Member[], current: string): string | null {
  const shared = (members[0]?.protocols ?? []).filter(({ name }) =>
    members.every(({ protocols }) => protocols.some((own) => own.name === name)),
  )
  if (shared.length === 0) return null
  const votes = new Map(shared.map(({ name }) => [name, name === current ? 0.5 : 0]))
  for (const { protocols } of members) {
    const { name } = protocols.find((own) => votes.has(own.name))!
    votes.set(name, votes.get(name)! + 1)
  }
  return [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))[0]
}

function areSameProtocols(a: readonly Protocol[], b: readonly Protocol[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ name, metadata }, i) => name === b[i]!.name && equalBytes(metadata, b[i]!.metadata))
  )
}

/** Upper bound of a member's stored size, excluding subscription and assignment. */
function memberInfoBytes({ memberId, instanceId, clientId, host }: ClassicMemberInfo): number {
  const text = `${memberId}${instanceId ?? ''}${clientId}${host}`
  return MEMBER_FIXED_BYTES + text.length * (/^\p{ASCII}*$/u.test(text) ? 1 : 3)
}

function storedMemberBytes(member: GenerationMember): number {
  return memberInfoBytes(member) + member.subscription.length + member.assignment.length
}

/** Limits a group's size: it is stored as one record, and an oversized one would block all groups of its offsets partition. */
function checkGroupBytes(groupId: string, membersBytes: readonly number[]): void {
  const bytes = membersBytes.reduce((sum, each) => sum + each, 0)
  if (bytes <= CLASSIC_GROUP_MAX_BYTES) return
  throw new VltavaError(
    'GROUP_MAX_SIZE_REACHED',
    `The members of group ${groupId} would take ${bytes} bytes; at most ${CLASSIC_GROUP_MAX_BYTES} are allowed. Divide the group, or set group.protocol=consumer.`,
  )
}

/**
 * Metadata and assignments of classic members are opaque client bytes. Only the `consumer` protocol type has a known format, and malformed
 * bytes must be tolerated.
 */
function parseSubscription(
  protocolType: string,
  metadata: Uint8Array,
): { readonly topics: readonly TopicName[]; readonly rack: string | null } | null {
  const found =
    tryDecode(protocolType, () => decodeSubscription(metadata)) ??
    // kafkajs writes its assignor's version in the version field but uses the version 0 layout, so retry as version 0.
    tryDecode(protocolType, () => decodeSubscription(new Uint8Array(metadata).fill(0, 0, 2)))
  if (found === null) return null
  return {
    topics: found.topics.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS).toSorted(),
    rack: found.rackId || null,
  }
}

function parseAssignment(
  protocolType: string,
  bytes: Uint8Array,
  catalog: TopicCatalog,
): readonly AssignedTopic[] {
  const topics = tryDecode(protocolType, () => decodeAssignment(bytes))?.partitions ?? []
  const keys = topics.flatMap(({ topic, partitions }) =>
    partitions.flatMap((index) => catalog.byName(topic)?.partitions[index]?.key ?? []),
  )
  return toAssignedTopics(new Set(keys), catalog).slice(0, TOPICS_PER_GROUP_MAX)
}

/** Unlike `parseAssignment`, it also finds a topic that no longer exists. */
export function assignsTopic(protocolType: string, bytes: Uint8Array, name: string): boolean {
  return (
    tryDecode(protocolType, () => decodeAssignment(bytes))?.partitions.some(({ topic }) => topic === name) ??
    false
  )
}

function tryDecode<T>(protocolType: string, decode: () => T): T | null {
  try {
    return protocolType === CONSUMER_PROTOCOL_TYPE ? decode() : null
  } catch (error) {
    if (error instanceof VltavaError) return null
    throw error
  }
}
