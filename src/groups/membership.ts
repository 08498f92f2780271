// The members of one group and their partitions. Invariant: at most one member holds a partition. A member that gets a partition
// again gets it in a higher epoch, so its commits from the first time are fenced.
import { assert } from '../base/assert.ts'
import { VltavaError } from '../model/errors.ts'
import type { AssignorName, GroupState } from '../model/group-names.ts'
import type { PartitionKey, TopicName } from '../model/ids.ts'
import { MEMBERS_PER_GROUP_MAX } from '../model/limits.ts'
import { assign } from './assignors.ts'
import type { MemberName } from './classic-requests.ts'
import { AWAY_EPOCH, type Holding, type Profile, type StoredGroup } from './group-records.ts'
import type { AssignedTopic, MemberView } from './group-view.ts'
import { ASSIGNED_PARTITION_BYTES, MEMBER_BYTES, subscriptionBytes } from './memory-sizes.ts'
import { byNamedTopic } from './partition-sets.ts'
import { type Claim, heldKeys, isCredible, only, reconcile } from './reconcile.ts'
import { checkSubscription, chosenAssignor, isSameWish, shapeOf, topicsOf } from './subscriptions.ts'
import type { Catalog, Turn } from './turn.ts'

export interface Heartbeat extends Claim {
  readonly memberId: string
  readonly profile: Profile
}

export interface HeartbeatAnswer {
  readonly memberEpoch: number
  readonly assignment: readonly AssignedTopic[]
  readonly missingTopics: readonly TopicName[]
}

interface Member {
  readonly memberId: string
  profile: Profile
  subscriptionBytes: number
  holding: Holding
  /** Its part of the target. */
  wanted: PartitionKey[]
  isConnected: boolean
  /** Whether it was told to send a heartbeat since its last one. */
  isTold: boolean
  sessionEndMs: number
  revokeByMs: number
  assignedAtMs: number
}

export type MemberState = Readonly<Pick<Member, 'profile' | 'holding' | 'wanted'>>

const NEVER = Number.POSITIVE_INFINITY
/**
 * A target costs about a microsecond for each partition and subscription. A group with more of them than this pauses ten times as
 * long before the next one. Otherwise a thousand joins at once would stall the broker for seconds.
 */
const LARGE_GROUP_ITEMS = 500
const PAUSE_PER_ITEM_MS = 0.01

export class Membership {
  readonly #groupId: string
  readonly #members = new Map<string, Member>()
  readonly #held = new Set<PartitionKey>()
  #target = new Map<PartitionKey, string>()
  #topics = new Set<TopicName>()
  /** The subscribed topics as the target knows them. */
  #shape = ''
  #epoch: number
  #changedAtMs: number
  #pauseEndMs = Number.NEGATIVE_INFINITY
  #isTargetStale = false

  /** Members keep their epochs and partitions, and get time to find this coordinator. */
  constructor(groupId: string, stored: StoredGroup, turn: Turn) {
    this.#groupId = groupId
    this.#epoch = stored.epoch ?? 0
    this.#changedAtMs = stored.changedAtMs
    // A replica that was away for longer than tombstones last still has removed members. The newer holder of a partition wins.
    for (const [memberId, holding] of [...stored.holdings].toSorted(([, a], [, b]) => b.epoch - a.epoch)) {
      const profile = stored.profiles.get(memberId)
      if (profile === undefined || heldKeys(holding).some((key) => this.#held.has(key))) continue
      this.#epoch = Math.max(this.#epoch, holding.epoch)
      this.#hold(this.#add(memberId, profile, turn), holding, turn)
    }
    for (const memberId of new Set([...stored.profiles.keys(), ...stored.holdings.keys()]))
      if (!this.#members.has(memberId)) this.#erase(memberId, turn)
    this.#target = new Map(
      this.#all.flatMap(({ memberId, holding }) =>
        Array.from(holding.assigned.keys(), (key) => [key, memberId] as const),
      ),
    )
    this.#retarget(turn.catalog)
    if (this.state === 'reconciling') this.#rebalance(turn)
  }

  get size(): number {
    return this.#members.size
  }

  /** The estimated memory of the members and their assignments. */
  get memoryBytes(): number {
    let bytes = this.#target.size * ASSIGNED_PARTITION_BYTES
    for (const member of this.#members.values()) bytes += MEMBER_BYTES + member.subscriptionBytes
    return bytes
  }

  get epoch(): number {
    return this.#epoch
  }

  /** The wall time of the last change of the epoch. */
  get changedAtMs(): number {
    return this.#changedAtMs
  }

  /** The subscribed topics. */
  get topics(): ReadonlySet<TopicName> {
    return this.#topics
  }

  get assignor(): AssignorName {
    return chosenAssignor(this.#all)
  }

  get state(): GroupState {
    if (this.size === 0) return 'empty'
    return !this.#isTargetStale && this.#all.every(isAtTarget) ? 'stable' : 'reconciling'
  }

  /** The time at which `expire` computes a target that was put off. */
  get targetDueMs(): number {
    return this.#isTargetStale ? this.#pauseEndMs : NEVER
  }

  /** The time at which `expire` removes this member, or else the first of all. */
  dueMs(memberId?: string): number {
    if (memberId === undefined) return Math.min(...this.#all.map(dueMsOf))
    const member = this.#members.get(memberId)
    return member === undefined ? NEVER : dueMsOf(member)
  }

  /** @throws VltavaError for a member that may not join, or not go on */
  heartbeat(request: Heartbeat, turn: Turn): HeartbeatAnswer {
    const profile = { ...request.profile, topics: [...new Set(request.profile.topics)].toSorted() }
    const isJoin = request.memberEpoch === 0
    const member = isJoin ? this.#join(request, profile, turn) : this.#resume(request, profile, turn)
    const holding = reconcile(member.holding, isJoin ? { memberEpoch: this.#epoch, owned: [] } : request, {
      groupEpoch: this.#epoch,
      isWanted: (key) => this.#target.get(key) === member.memberId,
      free: member.wanted.filter((key) => !this.#held.has(key)),
    })
    if (isJoin || holding !== member.holding) this.#store(member, holding, turn)
    member.isConnected = true
    member.isTold = false
    member.sessionEndMs = turn.nowMs + turn.timeouts.sessionTimeoutMs
    return {
      memberEpoch: holding.epoch,
      assignment: byNamedTopic(holding.assigned.keys(), turn.catalog),
      missingTopics: profile.topics.filter((name) => turn.catalog.named(name) === null),
    }
  }

  leave(
    { memberId, willReturn }: { readonly memberId: string; readonly willReturn: boolean },
    turn: Turn,
  ): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    if (willReturn && member.profile.instanceId !== null) {
      member.isConnected = false
      member.sessionEndMs = turn.nowMs + turn.timeouts.sessionTimeoutMs
      this.#storeAway(member, turn)
      return
    }
    this.#remove(member, 'it left', turn)
    this.#rebalance(turn)
  }

  disconnected(memberId: string, { nowMs, timeouts }: Turn): void {
    const member = this.#members.get(memberId)
    if (member === undefined) return
    member.isConnected = false
    if (!keepsSession(member.profile))
      member.sessionEndMs = Math.min(member.sessionEndMs, nowMs + timeouts.disconnectGraceMs)
  }

  expire(turn: Turn): void {
    const due = this.#all.filter((member) => dueMsOf(member) <= turn.nowMs)
    for (const member of due) {
      const silence = member.isConnected ? 'it sent no heartbeat' : 'it did not connect again'
      this.#remove(
        member,
        member.revokeByMs <= turn.nowMs ? 'it did not give up partitions in time' : silence,
        turn,
      )
    }
    if (due.length > 0 || this.targetDueMs <= turn.nowMs) this.#rebalance(turn)
  }

  topicsChanged(turn: Turn): void {
    if (shapeOf(this.#topics, turn.catalog) === this.#shape) return
    this.#rebalance(turn)
    // Their missing topics may have changed, too.
    for (const member of this.#members.values()) tell(member, turn)
  }

  /** @throws VltavaError UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH */
  committer(memberId: string, memberEpoch: number): MemberState {
    const member = this.#require(memberId)
    if (memberEpoch > member.holding.epoch) throw this.#fenced(member, memberEpoch)
    return member
  }

  find(memberId: string): MemberState | undefined {
    return this.#members.get(memberId)
  }

  /** Whether a join under this name would replace a member instead of adding one. */
  includes({ memberId, instanceId }: MemberName): boolean {
    return this.#members.has(memberId) || this.#rival(memberId, { instanceId }) !== undefined
  }

  /** Whether the member has all of its target and no more. */
  isSettled(memberId: string): boolean {
    const member = this.#members.get(memberId)
    return member !== undefined && !this.#isTargetStale && isAtTarget(member)
  }

  views(catalog: Catalog): readonly MemberView[] {
    return this.#all.map(({ memberId, profile, holding, isConnected, assignedAtMs }) => {
      const { instanceId, clientId, host, rack, topics } = profile
      const assignment = byNamedTopic(heldKeys(holding), catalog)
      const memberEpoch = Math.max(0, holding.epoch)
      return {
        memberId,
        memberEpoch,
        instanceId,
        clientId,
        host,
        rack,
        topics,
        isConnected,
        assignedAtMs,
        assignment,
      }
    })
  }

  get #all(): readonly Member[] {
    return [...this.#members.values()]
  }

  #join({ memberId, owned }: Heartbeat, profile: Profile, turn: Turn): Member {
    if (owned.some(({ partitions }) => partitions.length > 0))
      throw new VltavaError('INVALID_REQUEST', 'A member that joins owns no partitions; drop them first.')
    const rival = this.#rival(memberId, profile)
    if (rival?.isConnected) throw this.#instanceTaken('UNRELEASED_INSTANCE_ID', rival)
    const known = this.#members.get(memberId)
    if (known === undefined && rival === undefined && this.size >= MEMBERS_PER_GROUP_MAX) {
      const detail = `Group ${this.#groupId} has ${MEMBERS_PER_GROUP_MAX} members, the most allowed. Divide its topics among several groups.`
      throw new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
    }
    this.#checkSubscription(profile, known ?? rival, turn)
    if (rival !== undefined) {
      this.#remove(rival, `member ${memberId} took over its instance id`, turn)
      for (const key of rival.wanted) this.#target.set(key, memberId)
    }
    if (known !== undefined) this.#hold(known, nothingIn(0), turn)
    const member = this.#add(memberId, profile, turn)
    member.wanted = [...(known?.wanted ?? []), ...(rival?.wanted ?? [])]
    this.#describe(member, profile, turn)
    member.holding = nothingIn(this.#epoch)
    return member
  }

  #resume(request: Heartbeat, profile: Profile, turn: Turn): Member {
    const rival = this.#members.has(request.memberId) ? undefined : this.#rival(request.memberId, profile)
    if (rival !== undefined) throw this.#instanceTaken('FENCED_INSTANCE_ID', rival)
    const member = this.#require(request.memberId)
    if (!isCredible(member.holding, request)) throw this.#fenced(member, request.memberEpoch)
    if (profile.instanceId !== member.profile.instanceId)
      throw new VltavaError(
        'INVALID_REQUEST',
        'A member keeps its instance id; leave and join again to change it.',
      )
    const isSame = isSameWish(member.profile, profile)
    if (!isSame) this.#checkSubscription(profile, member, turn)
    // The answer brings it all news of this turn.
    member.isTold = true
    if (!isSame) this.#describe(member, profile, turn)
    return member
  }

  #checkSubscription({ topics }: Profile, replaced: Member | undefined, { catalog }: Turn): void {
    if (topics.every((name) => this.#topics.has(name))) return
    const others = topicsOf(this.#all.filter((member) => member !== replaced))
    checkSubscription(this.#groupId, new Set([...others, ...topics]), catalog)
  }

  /** Another member with the same instance id. */
  #rival(memberId: string, { instanceId }: Pick<Profile, 'instanceId'>): Member | undefined {
    if (instanceId === null) return undefined
    return this.#all.find((other) => other.profile.instanceId === instanceId && other.memberId !== memberId)
  }

  #add(memberId: string, profile: Profile, { nowMs, wallMs, timeouts }: Turn): Member {
    const member: Member = {
      memberId,
      profile,
      subscriptionBytes: subscriptionBytes(profile),
      holding: nothingIn(0),
      wanted: [],
      isConnected: false,
      isTold: false,
      sessionEndMs: nowMs + (keepsSession(profile) ? timeouts.sessionTimeoutMs : timeouts.failoverGraceMs),
      revokeByMs: NEVER,
      assignedAtMs: wallMs,
    }
    this.#members.set(memberId, member)
    return member
  }

  #describe(member: Member, profile: Profile, turn: Turn): void {
    member.profile = profile
    member.subscriptionBytes = subscriptionBytes(profile)
    for (const name of profile.topics) this.#topics.add(name)
    turn.records.push({ type: 'member', groupId: this.#groupId, memberId: member.memberId, value: profile })
    this.#rebalance(turn)
  }

  #remove(member: Member, reason: string, turn: Turn): void {
    const { memberId } = member
    for (const key of heldKeys(member.holding)) this.#held.delete(key)
    this.#members.delete(memberId)
    this.#erase(memberId, turn)
    turn.removed.push({ memberId, reason })
  }

  #erase(memberId: string, { records }: Turn): void {
    const tombstone = { groupId: this.#groupId, memberId, value: null }
    records.push({ type: 'assignment', ...tombstone }, { type: 'member', ...tombstone })
  }

  #hold(member: Member, holding: Holding, turn: Turn): void {
    const before = member.holding
    member.holding = holding
    for (const key of heldKeys(before)) this.#held.delete(key)
    for (const key of heldKeys(holding)) {
      assert(!this.#held.has(key), 'two members hold one partition')
      this.#held.add(key)
    }
    if ([...holding.assigned.keys()].some((key) => !before.assigned.has(key)))
      member.assignedAtMs = turn.wallMs
    if (holding.revoking.size === 0) member.revokeByMs = NEVER
    else if ([...holding.revoking.keys()].some((key) => !before.revoking.has(key)))
      member.revokeByMs = turn.nowMs + member.profile.rebalanceTimeoutMs
    for (const key of heldKeys(before)) {
      const heir = this.#held.has(key) ? undefined : this.#members.get(this.#target.get(key) ?? '')
      if (heir !== undefined && heir !== member) tell(heir, turn)
    }
  }

  #store(member: Member, holding: Holding, turn: Turn): void {
    this.#hold(member, holding, turn)
    turn.records.push({
      type: 'assignment',
      groupId: this.#groupId,
      memberId: member.memberId,
      value: holding,
    })
  }

  /** A member that is away reads nothing, so it gives up partitions without being asked. */
  #storeAway(member: Member, turn: Turn): void {
    const { holding, memberId } = member
    const assigned = only(holding.assigned, (key) => this.#target.get(key) === memberId)
    if (holding.epoch !== AWAY_EPOCH || assigned.size < holding.assigned.size)
      this.#store(member, { ...nothingIn(AWAY_EPOCH), assigned }, turn)
  }

  #rebalance(turn: Turn): void {
    this.#epoch++
    this.#changedAtMs = turn.wallMs
    turn.records.push({ type: 'epoch', groupId: this.#groupId, value: this.#epoch })
    this.#isTargetStale = turn.nowMs < this.#pauseEndMs && this.size > 0
    if (this.#isTargetStale) return
    this.#retarget(turn.catalog)
    const items = this.#all.reduce((sum, { profile }) => sum + profile.topics.length, this.#target.size)
    this.#pauseEndMs = turn.nowMs + (items > LARGE_GROUP_ITEMS ? items * PAUSE_PER_ITEM_MS : 0)
    for (const member of this.#members.values()) {
      if (member.holding.epoch === AWAY_EPOCH) this.#storeAway(member, turn)
      else if (!member.isTold && this.#canMove(member)) tell(member, turn)
    }
  }

  #canMove({ wanted, holding: { assigned } }: Member): boolean {
    const missing = wanted.filter((key) => !assigned.has(key))
    return wanted.length - missing.length < assigned.size || missing.some((key) => !this.#held.has(key))
  }

  #retarget(catalog: Catalog): void {
    const all = this.#all
    const members = all.map(({ memberId, profile: { rack, topics } }) => ({ memberId, rack, topics }))
    this.#topics = topicsOf(all)
    this.#shape = shapeOf(this.#topics, catalog)
    this.#target = assign(this.assignor, { members, catalog, previous: this.#target })
    for (const member of all) member.wanted = []
    for (const [key, memberId] of this.#target) this.#members.get(memberId)!.wanted.push(key)
  }

  #require(memberId: string): Member {
    const member = this.#members.get(memberId)
    if (member !== undefined) return member
    throw new VltavaError(
      'UNKNOWN_MEMBER_ID',
      `Group ${this.#groupId} has no member ${memberId}: it left or was removed. Drop its partitions and join again.`,
    )
  }

  #fenced({ memberId, holding }: Member, memberEpoch: number): VltavaError {
    const state =
      holding.epoch === AWAY_EPOCH ? 'has left' : `is in epoch ${holding.epoch}, not ${memberEpoch}`
    return new VltavaError(
      'FENCED_MEMBER_EPOCH',
      `Member ${memberId} of group ${this.#groupId} ${state}. Drop its partitions and join again.`,
    )
  }

  #instanceTaken(
    code: 'UNRELEASED_INSTANCE_ID' | 'FENCED_INSTANCE_ID',
    { memberId, profile }: Member,
  ): VltavaError {
    return new VltavaError(
      code,
      `Member ${memberId} at ${profile.host} has the instance id ${profile.instanceId} in group ${this.#groupId}. Give each process its own.`,
    )
  }
}

/** Without a connection a static member may be restarting, and one of Kafka's clients reads on until its next heartbeat is due. */
function keepsSession({ instanceId, pattern }: Profile): boolean {
  return instanceId !== null || pattern !== undefined
}

function nothingIn(epoch: number): Holding {
  return { epoch, previousEpoch: epoch, assigned: new Map(), revoking: new Map() }
}

function dueMsOf({ sessionEndMs, revokeByMs }: Member): number {
  return Math.min(sessionEndMs, revokeByMs)
}

function isAtTarget({ wanted, holding: { assigned, revoking } }: Member): boolean {
  return revoking.size === 0 && assigned.size === wanted.length && wanted.every((key) => assigned.has(key))
}

function tell(member: Member, turn: Turn): void {
  if (member.isTold || !member.isConnected) return
  member.isTold = true
  turn.told.push(member.memberId)
}
