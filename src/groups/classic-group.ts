// The members of a group in Kafka's classic protocol: all join, their leader assigns, and all fetch their parts with a sync.
// Invariant: the log has a generation before any member gets its part. So a new coordinator goes on with the last stored
// generation, and members that were beyond it own nothing new and join again.
import { VltavaError } from '../model/errors.ts'
import type { GroupState } from '../model/group-names.ts'
import type { TopicName } from '../model/ids.ts'
import { MEMBERS_PER_GROUP_MAX, RACK_MAX_CHARACTERS, TOPICS_PER_GROUP_MAX } from '../model/limits.ts'
import {
  areSameProtocols,
  assignmentOf,
  checkGroupBytes,
  chosenProtocol,
  profileBytes,
  storedBytes,
  subscriptionOf,
} from './classic-members.ts'
import type {
  GenerationClaim,
  Join,
  Joined,
  MemberName,
  Protocol,
  Reply,
  Sync,
  Synced,
  Ticket,
} from './classic-requests.ts'
import type { ClassicProfile, Generation, GenerationMember } from './group-records.ts'
import type { MemberView } from './group-view.ts'
import { BUFFER_BYTES, MEMBER_BYTES } from './memory-sizes.ts'
import type { Catalog, Turn } from './turn.ts'

export type ClassicPhase = 'empty' | 'joining' | 'syncing' | 'stable'

interface Member {
  readonly profile: ClassicProfile
  readonly protocols: readonly Protocol[]
  /** Its stored size with the largest protocol and no assignment. */
  readonly bytes: number
  assignment: Uint8Array
  /** Its waiting request: a join or a sync, as the phase says. A member that waits cannot send heartbeats. */
  ticket: Ticket | null
  /** It was in no generation yet, so it owns nothing. */
  isNew: boolean
  isConnected: boolean
  sessionEndMs: number
  syncByMs: number
}

const NEVER = Number.POSITIVE_INFINITY

export class ClassicGroup {
  readonly #groupId: string
  readonly #members = new Map<string, Member>()
  /** Ids that were handed out and not used yet, with the end of their time. */
  readonly #offeredIds = new Map<string, number>()
  #stored: Generation | null
  #phase: ClassicPhase
  #generation: number
  #protocolType: string
  #protocol: string
  #leaderId: string
  #joinByMs = NEVER
  /** The first members of a group wait until then for more. */
  #gatherUntilMs: number | null = null

  /** @param stored null for a new group. Stored members get a whole session to find this coordinator. */
  constructor(groupId: string, stored: Generation | null, turn: Turn) {
    this.#groupId = groupId
    this.#stored = stored
    this.#generation = stored?.generation ?? 0
    this.#protocolType = stored?.protocolType ?? ''
    this.#protocol = stored?.protocol ?? ''
    this.#leaderId = stored?.leaderId ?? ''
    for (const { subscription, assignment, ...profile } of stored?.members ?? []) {
      const member = newMember(profile, [{ name: this.#protocol, metadata: subscription }], turn)
      this.#members.set(profile.memberId, { ...member, assignment, isNew: false, isConnected: false })
    }
    this.#phase = this.size === 0 ? 'empty' : 'stable'
  }

  get size(): number {
    return this.#members.size
  }

  /** The estimated memory of the members and their assignments. */
  get memoryBytes(): number {
    let bytes = 0
    for (const { protocols, assignment } of this.#members.values()) {
      bytes += MEMBER_BYTES + BUFFER_BYTES + assignment.length
      for (const { metadata } of protocols) bytes += BUFFER_BYTES + metadata.length
    }
    return bytes
  }

  get phase(): ClassicPhase {
    return this.#phase
  }

  get state(): GroupState {
    return this.#phase === 'empty' || this.#phase === 'stable' ? this.#phase : 'reconciling'
  }

  /** The generation. */
  get epoch(): number {
    return this.#generation
  }

  get protocolType(): string {
    return this.#protocolType
  }

  /** The protocol of the generation; empty without one. */
  get assignor(): string {
    return this.#protocol
  }

  /** The wall time at which the last generation was stored. */
  get changedAtMs(): number {
    return this.#stored?.changedAtMs ?? 0
  }

  /** The subscribed topics; null if a member does not tell them, and so may read any. */
  get topics(): ReadonlySet<TopicName> | null {
    const subscribed = this.#all.map((member) => this.#topicsOf(member))
    return subscribed.every((topics) => topics !== undefined) ? new Set(subscribed.flat()) : null
  }

  get roster(): readonly GenerationMember[] {
    return this.#all.map((member) => this.#entryOf(member))
  }

  has(memberId: string): boolean {
    return this.#members.has(memberId)
  }

  /** Whether a join under this name would replace a member instead of adding one. */
  includes(name: MemberName): boolean {
    return this.has(name.memberId) || this.#instance(name) !== undefined
  }

  /** The time at which `expire` has work. */
  dueMs(): number {
    return Math.min(this.#joinByMs, this.#gatherUntilMs ?? NEVER, ...this.#all.map(dueMsOf))
  }

  /** @throws VltavaError for a member that may not join */
  join(request: Join, ticket: Ticket, turn: Turn): void {
    const { profile, protocols, isIdNew } = request
    checkSessionTimeout(profile, turn)
    const before = this.#predecessor(request, turn)
    const member = { ...newMember(profile, protocols, turn), ticket }
    const protocol = this.#checkFit(request, member, before)
    const isTakeover = isIdNew && profile.instanceId !== null
    const isSeamless =
      before !== undefined && protocol === this.#protocol && this.#keepsGeneration(before, member)
    if (isTakeover) this.#storeTakeover(member, isSeamless, turn)
    this.#protocolType = request.protocolType
    if (this.#stored === null) this.#storeGeneration([], turn)
    if (isIdNew && !isTakeover && request.canConfirmId) {
      this.#offerId(member, turn)
      return
    }
    const leaderId = this.#leaderId
    if (before !== undefined) this.#succeed(before, member, turn)
    this.#offeredIds.delete(profile.memberId)
    if (!isSeamless) this.#beginJoining(turn)
    this.#members.set(profile.memberId, member)
    if (!isSeamless) this.#admit(member, turn)
    else if (!isTakeover) reply(member, this.#joined(member), turn)
    else if (request.canSkipAssignment)
      reply(member, { ...this.#joined(member), skipAssignment: this.#leads(member) }, turn)
    // The former id keeps an older client from assigning in vain.
    else reply(member, { ...this.#joined(member), leaderId, members: [] }, turn)
  }

  /** @throws VltavaError as `heartbeat`, and REBALANCE_IN_PROGRESS, INCONSISTENT_GROUP_PROTOCOL, GROUP_MAX_SIZE_REACHED */
  sync(request: Sync, ticket: Ticket, turn: Turn): void {
    const member = this.#current(request)
    if (this.#phase === 'joining') throw this.#rebalancing()
    if (
      (request.protocolType ?? this.#protocolType) !== this.#protocolType ||
      (request.protocol ?? this.#protocol) !== this.#protocol
    )
      throw this.#inconsistent(`uses the protocol ${this.#protocol} of type ${this.#protocolType}`)
    if (this.#phase === 'syncing' && this.#leads(member)) this.#assign(request, turn)
    if (member.ticket !== null) reply(member, this.#rebalancing(), turn)
    member.ticket = ticket
    member.syncByMs = NEVER
    if (this.#phase === 'stable') reply(member, this.#synced(member), turn)
  }

  /**
   * @returns whether the member must join again.
   * @throws VltavaError UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION
   */
  heartbeat(claim: GenerationClaim, turn: Turn): boolean {
    const member = this.#current(claim)
    member.isConnected = true
    renew(member, turn)
    return this.#phase === 'joining'
  }

  /**
   * Members commit before they join again. A commit counts as a heartbeat.
   * @throws VltavaError as `heartbeat`, and REBALANCE_IN_PROGRESS
   */
  admitCommit(claim: GenerationClaim, turn: Turn): void {
    const member = this.#current(claim)
    if (this.#phase === 'syncing') throw this.#rebalancing()
    renew(member, turn)
  }

  /** An administrator names a static member by its instance id and an empty member id. @returns the outcome for each name. */
  leave(names: readonly MemberName[], turn: Turn): readonly (VltavaError | null)[] {
    const { size } = this
    const outcomes = names.map((name) => {
      if (this.#offeredIds.delete(name.memberId)) return null
      const found = (name.memberId === '' ? this.#instance(name) : undefined) ?? this.#find(name)
      if (found instanceof VltavaError) return found
      this.#remove(found, 'it left', turn)
      return null
    })
    if (this.size < size) this.#regroup(turn)
    return outcomes
  }

  /** Kafka's clients go on reading without this connection, so a member keeps its session. A newcomer would only get partitions in vain. */
  disconnected(memberId: string, turn: Turn): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    member.isConnected = false
    if (!member.isNew) return
    this.#remove(member, 'its connection closed while it joined', turn)
    this.#regroup(turn)
  }

  expire(turn: Turn): void {
    const { size } = this
    const { nowMs } = turn
    for (const member of this.#all) {
      if (member.ticket !== null) continue
      if (member.sessionEndMs <= nowMs) this.#remove(member, 'it sent no heartbeat', turn)
      else if (member.syncByMs <= nowMs) this.#remove(member, 'it did not fetch its assignment in time', turn)
      else if (this.#joinByMs <= nowMs && member.profile.instanceId === null)
        this.#remove(member, 'it did not join again in time', turn)
    }
    if (this.size > 0 && this.#joinByMs <= nowMs) this.#endJoining(turn)
    else if (this.size < size || this.#phase === 'joining') this.#regroup(turn)
  }

  views(catalog: Catalog): readonly MemberView[] {
    return this.#all.map((member) => {
      const { memberId, instanceId, clientId, host, subscription, assignment } = this.#entryOf(member)
      const { topics = [], rack = null } = subscriptionOf(this.#protocolType, subscription) ?? {}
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
        assignment: assignmentOf(this.#protocolType, assignment, catalog),
      }
    })
  }

  get #all(): readonly Member[] {
    return [...this.#members.values()]
  }

  /** The member whose place the join takes: itself, or the former process of a static member. */
  #predecessor({ profile, isIdNew }: Join, { nowMs }: Turn): Member | undefined {
    if (isIdNew) return this.#instance(profile)
    if (profile.instanceId === null && nowMs < (this.#offeredIds.get(profile.memberId) ?? nowMs))
      return undefined
    const found = this.#find(profile)
    if (found instanceof VltavaError) throw found
    if (found.profile.instanceId !== profile.instanceId) throw unknownMember(this.#groupId)
    return found
  }

  /** @returns the protocol that the group would choose with this member. */
  #checkFit({ protocolType }: Join, member: Member, before: Member | undefined): string {
    const others = this.#all.filter((other) => other !== before)
    if (others.length >= MEMBERS_PER_GROUP_MAX) {
      const detail = `Group ${this.#groupId} has ${MEMBERS_PER_GROUP_MAX} members, the most allowed. Divide its topics among several groups.`
      throw new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
    }
    if (protocolType === '' || member.protocols.length === 0)
      throw this.#inconsistent('needs a protocol type and a protocol')
    if (this.size > 0 && protocolType !== this.#protocolType)
      throw this.#inconsistent(`has the protocol type ${this.#protocolType}, not ${protocolType}`)
    const members = [...others, member]
    checkGroupBytes(
      this.#groupId,
      members.map(({ bytes }) => bytes),
    )
    const protocol = chosenProtocol(members, this.#protocol)
    if (protocol !== null) return protocol
    const offered = member.protocols.map(({ name }) => name).join(', ')
    throw this.#inconsistent(
      `assigns with ${chosenProtocol(others, this.#protocol)}, but a member offers only ${offered}`,
    )
  }

  #keepsGeneration(before: Member, member: Member): boolean {
    // A process that has restarted owns nothing, so its bytes differ although it wants the same.
    if (before.profile.memberId !== member.profile.memberId)
      return this.#phase === 'stable' && this.#topicsOf(before)?.join() === this.#topicsOf(member)?.join()
    // The leader of a stable group joins to assign new partitions.
    const isRepeated = this.#phase === 'syncing' || (this.#phase === 'stable' && !this.#leads(before))
    return isRepeated && areSameProtocols(before.protocols, member.protocols)
  }

  /** The new id is stored in every phase. Otherwise the next coordinator would fence the new process in favour of the old one. */
  #storeTakeover(member: Member, isSeamless: boolean, turn: Turn): void {
    const stored = this.#stored
    const former = stored?.members.find(({ instanceId }) => instanceId === member.profile.instanceId)
    if (stored === null || former === undefined) return
    const { subscription } = isSeamless ? this.#entryOf(member) : former
    const members = stored.members.map((each) =>
      each === former ? { ...former, ...member.profile, subscription } : each,
    )
    const leaderId = stored.leaderId === former.memberId ? member.profile.memberId : stored.leaderId
    this.#store({ ...stored, leaderId, members }, turn)
  }

  /** No rebalance waits for an offered id, so a client that dies now delays no member. */
  #offerId(member: Member, turn: Turn): void {
    for (const [memberId, endMs] of this.#offeredIds)
      if (endMs <= turn.nowMs || this.#offeredIds.size >= MEMBERS_PER_GROUP_MAX)
        this.#offeredIds.delete(memberId)
    this.#offeredIds.set(member.profile.memberId, member.sessionEndMs)
    reply(member, new VltavaError('MEMBER_ID_REQUIRED'), turn)
  }

  #succeed(before: Member, member: Member, turn: Turn): void {
    const { memberId } = member.profile
    const isSame = before.profile.memberId === memberId
    member.assignment = before.assignment
    member.isNew = before.isNew
    if (this.#leads(before)) this.#leaderId = memberId
    if (before.ticket !== null) reply(before, isSame ? this.#rebalancing() : this.#fencedBy(member), turn)
    if (isSame) member.syncByMs = before.syncByMs
    else this.#remove(before, `member ${memberId} took over its instance id`, turn)
  }

  #remove(member: Member, reason: string, turn: Turn): void {
    const { memberId } = member.profile
    if (member.ticket !== null) reply(member, unknownMember(this.#groupId), turn)
    this.#members.delete(memberId)
    turn.removed.push({ memberId, reason })
  }

  #beginJoining(turn: Turn): void {
    if (this.#phase === 'joining') return
    if (this.#phase === 'empty') this.#gatherUntilMs = turn.nowMs
    this.#phase = 'joining'
    for (const member of this.#members.values()) {
      member.syncByMs = NEVER
      if (member.ticket !== null) reply(member, this.#rebalancing(), turn)
    }
  }

  #admit(member: Member, turn: Turn): void {
    member.syncByMs = NEVER
    if (this.#gatherUntilMs !== null) this.#gatherUntilMs = turn.nowMs + turn.timeouts.initialRebalanceDelayMs
    this.#regroup(turn)
  }

  /** Begins a rebalance unless one is under way, and ends its joins if no member is missing. */
  #regroup(turn: Turn): void {
    this.#beginJoining(turn)
    if (this.#joinByMs === NEVER) this.#joinByMs = this.#rebalanceEndMs(turn)
    const isGathering = this.size > 0 && turn.nowMs < (this.#gatherUntilMs ?? turn.nowMs)
    if (!isGathering && this.#all.every(({ ticket }) => ticket !== null)) this.#endJoining(turn)
  }

  /** Static members that have not joined stay in the generation, but cannot lead it. */
  #endJoining(turn: Turn): void {
    const all = this.#all
    const joined = all.filter(({ ticket }) => ticket !== null)
    const endMs = this.#rebalanceEndMs(turn)
    if (joined.length === 0 && all.length > 0) {
      this.#joinByMs = endMs
      return
    }
    this.#joinByMs = NEVER
    this.#gatherUntilMs = null
    this.#generation++
    this.#protocol = chosenProtocol(all, this.#protocol) ?? ''
    this.#leaderId = (joined.find((member) => this.#leads(member)) ?? joined[0])?.profile.memberId ?? ''
    this.#phase = all.length === 0 ? 'empty' : 'syncing'
    if (all.length === 0) this.#storeGeneration([], turn)
    for (const member of joined) {
      member.isNew = false
      member.syncByMs = endMs
      reply(member, this.#joined(member), turn)
    }
  }

  #rebalanceEndMs({ nowMs }: Turn): number {
    return nowMs + Math.max(1, ...this.#all.map(({ profile }) => profile.rebalanceTimeoutMs))
  }

  #assign({ assignments }: Sync, turn: Turn): void {
    const roster = this.roster.map((entry) => ({
      ...entry,
      assignment: assignments.get(entry.memberId) ?? new Uint8Array(),
    }))
    this.#storeGeneration(roster, turn)
    this.#phase = 'stable'
    for (const [i, member] of this.#all.entries()) {
      member.assignment = roster[i]!.assignment
      reply(member, this.#synced(member), turn)
    }
  }

  #storeGeneration(members: readonly GenerationMember[], turn: Turn): void {
    const { protocolType, epoch: generation, assignor: protocol } = this
    this.#store(
      {
        protocolType,
        generation,
        protocol: protocol || null,
        leaderId: this.#leaderId || null,
        changedAtMs: turn.wallMs,
        members,
      },
      turn,
    )
  }

  #store(value: Generation, { records }: Turn): void {
    checkGroupBytes(this.#groupId, value.members.map(storedBytes))
    this.#stored = value
    records.push({ type: 'classic', groupId: this.#groupId, value })
  }

  #entryOf({ profile, protocols, assignment }: Member): GenerationMember {
    const { metadata } = protocols.find(({ name }) => name === this.#protocol) ?? protocols[0]!
    return { ...profile, subscription: metadata, assignment }
  }

  #topicsOf(member: Member): readonly TopicName[] | undefined {
    return subscriptionOf(this.#protocolType, this.#entryOf(member).subscription)?.topics
  }

  #leads({ profile }: Member): boolean {
    return profile.memberId === this.#leaderId
  }

  #joined(member: Member): Joined {
    const { epoch: generation, assignor: protocol } = this
    const members = this.#leads(member) ? this.roster : []
    return { generation, protocol, leaderId: this.#leaderId, skipAssignment: false, members }
  }

  #synced({ assignment }: Member): Synced {
    return { protocolType: this.#protocolType, protocol: this.#protocol, assignment }
  }

  #instance({ instanceId }: MemberName): Member | undefined {
    return instanceId === null
      ? undefined
      : this.#all.find(({ profile }) => profile.instanceId === instanceId)
  }

  /** Older versions of the requests have no instance id. */
  #find(name: MemberName): Member | VltavaError {
    const member = this.#members.get(name.memberId)
    if (member !== undefined && (name.instanceId === null || name.instanceId === member.profile.instanceId))
      return member
    const rival = this.#instance(name)
    return rival === undefined ? unknownMember(this.#groupId) : this.#fencedBy(rival)
  }

  #current(claim: GenerationClaim): Member {
    const found = this.#find(claim)
    if (found instanceof VltavaError) throw found
    if (claim.generation === this.#generation) return found
    const detail = `Group ${this.#groupId} is in generation ${this.#generation}, not ${claim.generation}. Drop all partitions and join again.`
    throw new VltavaError('ILLEGAL_GENERATION', detail)
  }

  #fencedBy({ profile: { memberId, host, instanceId } }: Member): VltavaError {
    const detail = `Member ${memberId} at ${host} has the instance id ${instanceId} in group ${this.#groupId}. Give each process its own.`
    return new VltavaError('FENCED_INSTANCE_ID', detail)
  }

  #rebalancing(): VltavaError {
    return new VltavaError('REBALANCE_IN_PROGRESS', `Group ${this.#groupId} rebalances; join again.`)
  }

  #inconsistent(fact: string): VltavaError {
    return new VltavaError(
      'INCONSISTENT_GROUP_PROTOCOL',
      `Group ${this.#groupId} ${fact}. Configure its members alike, or choose another group name.`,
    )
  }
}

export function unknownMember(groupId: string): VltavaError {
  return new VltavaError(
    'UNKNOWN_MEMBER_ID',
    `Group ${groupId} has no such member: it left or was removed. Drop its partitions and join again.`,
  )
}

function checkSessionTimeout({ sessionTimeoutMs }: ClassicProfile, { timeouts }: Turn): void {
  const { sessionTimeoutMinMs: minMs, sessionTimeoutMaxMs: maxMs } = timeouts
  if (sessionTimeoutMs >= minMs && sessionTimeoutMs <= maxMs) return
  const detail = `session.timeout.ms must be from ${minMs} (group.min.session.timeout.ms) to ${maxMs} (group.max.session.timeout.ms), got ${sessionTimeoutMs}.`
  throw new VltavaError('INVALID_SESSION_TIMEOUT', detail)
}

function newMember(profile: ClassicProfile, protocols: readonly Protocol[], { nowMs }: Turn): Member {
  return {
    profile,
    protocols,
    bytes: profileBytes(profile) + Math.max(0, ...protocols.map(({ metadata }) => metadata.length)),
    assignment: new Uint8Array(),
    ticket: null,
    isNew: true,
    isConnected: true,
    sessionEndMs: nowMs + profile.sessionTimeoutMs,
    syncByMs: NEVER,
  }
}

function dueMsOf({ ticket, sessionEndMs, syncByMs }: Member): number {
  return ticket === null ? Math.min(sessionEndMs, syncByMs) : NEVER
}

function renew(member: Member, { nowMs }: Turn): void {
  member.sessionEndMs = nowMs + member.profile.sessionTimeoutMs
}

function reply(member: Member, outcome: Reply['outcome'], turn: Turn): void {
  if (member.ticket === null) return
  turn.replies.push({ ticket: member.ticket, outcome })
  member.ticket = null
  renew(member, turn)
}
