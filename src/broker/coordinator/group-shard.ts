// The groups of one partition of the internal topic, for one leader epoch. It gives each event to the core of a group and carries
// out the effects. The next leader epoch gets a new shard, which knows only the log.
import { Sleeper } from '../../base/async/sleeper.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type {
  GenerationClaim,
  Join,
  Joined,
  MemberName,
  Sync,
  Synced,
  Ticket,
} from '../../groups/classic-requests.ts'
import { type Commit, Group, type LogEnds, type Refusal } from '../../groups/group.ts'
import { StoredGroup } from '../../groups/group-records.ts'
import type { Heartbeat, HeartbeatAnswer } from '../../groups/membership.ts'
import { type Catalog, newTurn, type Turn } from '../../groups/turn.ts'
import { VltavaError } from '../../model/errors.ts'
import { type GroupKind, type GroupState, OFFSETS_TOPIC } from '../../model/group-names.ts'
import { GROUPS_PER_PARTITION_MAX } from '../../model/limits.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { GroupMemory } from './group-memory.ts'
import { GroupWriter, type GroupWriterOptions } from './group-writer.ts'
import { loadGroups } from './load-groups.ts'
import { type MemberLink, MemberLinks } from './member-links.ts'
import { WaitingRequests } from './waiting-requests.ts'

/** Another replica may repair a damaged log meanwhile. */
const LOAD_RETRY_MS = 1_000
/** Members that die together leave in one look at all groups, and in one rebalance. */
const EXPIRY_STEP_MS = 25

export interface GroupCounts {
  /** Stored positions. */
  commits: number
  rebalances: number
}

export interface ListedGroup {
  readonly groupId: string
  readonly kind: GroupKind
  readonly state: GroupState
  readonly members: number
}

export interface Leave {
  readonly memberId: string
  readonly willReturn: boolean
}

export interface GroupShardOptions extends GroupWriterOptions {
  readonly catalog: () => Catalog
  readonly counts: GroupCounts
  /** Shared by all shards of the broker. */
  readonly memory: GroupMemory
}

type Step<T> = (group: Group, turn: Turn) => T

export class GroupShard {
  readonly role: LeaderRole
  readonly #options: GroupShardOptions
  readonly #groups = new Map<string, Group>()
  readonly #writer: GroupWriter
  readonly #links = new MemberLinks((groupId, memberId) => this.#disconnected(groupId, memberId))
  readonly #waiting = new WaitingRequests()
  readonly #sleeper: Sleeper
  readonly #expiry: WakeTimer
  #isLoaded = false
  #loadError: VltavaError | null = null

  constructor(options: GroupShardOptions) {
    const { clock } = options.environment
    this.role = options.role
    this.#options = options
    this.#writer = new GroupWriter(options)
    this.#sleeper = new Sleeper(clock)
    // After a stall of this process the heartbeats are still in the sockets.
    this.#expiry = new WakeTimer(clock, () => clock.afterPendingIo(() => this.#expireMembers()))
  }

  get isLoading(): boolean {
    return !this.#isLoaded && this.#loadError === null
  }

  get hasEnded(): boolean {
    return this.role.hasEnded || this.#sleeper.isStopped
  }

  /** With changes that are not committed yet. */
  get groups(): Iterable<Group> {
    return this.#groups.values()
  }

  /** With changes that are not committed yet. */
  find(groupId: string): Group | undefined {
    return this.#groups.get(groupId)
  }

  async load(): Promise<void> {
    const { environment } = this.#options
    const { partition, leaderEpoch } = this.role
    const startMs = environment.clock.monotonicMs()
    const groups = await this.#read()
    if (groups === null || this.hasEnded) return
    for (const [groupId, stored] of groups) {
      const turn = this.#turn()
      const group = new Group(groupId, stored, turn)
      this.#carryOut(group, turn)
      this.#expireAt(group.active.dueMs())
    }
    this.#isLoaded = true
    const tookMs = Math.round(environment.clock.monotonicMs() - startMs)
    if (groups.size > 0)
      environment.log.info('groups-loaded', { partition, leaderEpoch, groups: groups.size, tookMs })
  }

  /** @throws VltavaError COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE */
  requireLoaded(): void {
    if (this.#isLoaded) return
    const { role } = this
    const place = `partition ${role.partition} of ${OFFSETS_TOPIC}`
    if (this.#loadError !== null)
      throw new VltavaError(
        'COORDINATOR_NOT_AVAILABLE',
        `The coordinator cannot read ${place}: ${this.#loadError.message}`,
      )
    const state = role.core.isSettled ? 'try again' : role.describeMissing(role.log.logEndOffset)
    throw new VltavaError('COORDINATOR_LOAD_IN_PROGRESS', `The coordinator is loading ${place}; ${state}.`)
  }

  /** Members stay while the log takes no records; only newcomers are refused then. */
  heartbeat(groupId: string, request: Heartbeat, link: MemberLink): Promise<HeartbeatAnswer> {
    const { memberId, memberEpoch, profile } = request
    if (memberEpoch === 0) this.#admitMember(groupId, { memberId, instanceId: profile.instanceId })
    else this.#writer.requireRoom()
    return this.answer(groupId, (group, turn) => {
      const answer = group.heartbeat(request, turn)
      this.#groups.set(groupId, group)
      this.#links.tie(groupId, memberId, link)
      this.#expireAt(group.members.dueMs(memberId))
      return answer
    })
  }

  leave(groupId: string, request: Leave): Promise<void> {
    this.#links.untie(groupId, request.memberId)
    return this.answer(groupId, (group, turn) => group.members.leave(request, turn))
  }

  join(groupId: string, request: Join, link: MemberLink): Promise<Joined> {
    this.#admitMember(groupId, request.profile)
    const joined = this.#park<Joined>(groupId, (group, ticket, turn) => group.join(request, ticket, turn))
    this.#tieClassic(groupId, request.profile, link)
    return joined
  }

  sync(groupId: string, request: Sync): Promise<Synced> {
    this.#writer.requireRoom()
    return this.#park(groupId, (group, ticket, turn) => group.requireClassic().sync(request, ticket, turn))
  }

  /** @returns whether the member must join again. */
  classicHeartbeat(groupId: string, claim: GenerationClaim, link: MemberLink): Promise<boolean> {
    const mustJoin = this.answer(groupId, (group, turn) => group.requireClassic().heartbeat(claim, turn))
    this.#tieClassic(groupId, claim, link)
    return mustJoin
  }

  dismiss(groupId: string, names: readonly MemberName[]): Promise<readonly (VltavaError | null)[]> {
    return this.answer(groupId, (group, turn) => {
      const outcomes = group.dismiss(names, turn)
      this.#expireAt(group.active.dueMs())
      return outcomes
    })
  }

  commit(groupId: string, request: Commit, ends: LogEnds): Promise<readonly (Refusal | null)[]> {
    this.#requirePlace(groupId)
    return this.answer(groupId, (group, turn) => group.commit(request, ends, turn))
  }

  /** Takes an administrator's step in a group that exists. */
  change<T>(groupId: string, step: Step<T>): Promise<T> {
    this.#writer.requireWritable()
    return this.answer(groupId, (group, turn) => step(group.requireExists(), turn))
  }

  async list<T>(entryOf: (group: Group) => T): Promise<readonly T[]> {
    const listed = Array.from(this.groups, entryOf)
    await this.#writer.whenStored(null)
    return listed
  }

  /** Takes the step now, and tells its outcome when the log has the state that it saw. A refusal tells of that state too. */
  async answer<T>(groupId: string, step: Step<T>): Promise<T> {
    try {
      return this.#take(groupId, step)
    } finally {
      await this.#writer.whenStored(groupId)
    }
  }

  forEachGroup(step: Step<void>): void {
    if (!this.hasEnded) for (const groupId of this.#groups.keys()) this.#take(groupId, step)
  }

  stop(): void {
    this.#sleeper.stop()
    this.#expiry.cancel()
    this.#writer.stop()
    this.#links.dismissAll()
    this.#waiting.dismissAll()
    for (const group of this.#groups.values()) this.#options.memory.release(group)
  }

  async #read(): Promise<ReadonlyMap<string, StoredGroup> | null> {
    const { environment, role } = this.#options
    while (!this.hasEnded) {
      try {
        return await loadGroups(role, environment)
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
        if (this.#loadError === null && !this.hasEnded)
          environment.log.warn('groups-not-loaded', { partition: role.partition, error })
        this.#loadError = error
        await this.#sleeper.sleep(LOAD_RETRY_MS)
      }
    }
    return null
  }

  #admitMember(groupId: string, name: MemberName): void {
    this.#requirePlace(groupId)
    this.#options.memory.admitMember(groupId, () => this.find(groupId)?.active.includes(name) ?? false)
  }

  #requirePlace(groupId: string): void {
    this.#writer.requireWritable()
    if (this.#groups.has(groupId)) return
    this.#options.memory.admitGroup(groupId)
    if (this.#groups.size < GROUPS_PER_PARTITION_MAX) return
    throw new VltavaError(
      'GROUP_MAX_SIZE_REACHED',
      `Partition ${this.role.partition} of ${OFFSETS_TOPIC} has ${GROUPS_PER_PARTITION_MAX} groups, the most allowed. Delete unused groups, or lower offsets.retention.minutes.`,
    )
  }

  #turn(): Turn {
    const {
      environment: { clock },
      catalog,
      settings,
      memory: { freeOffsetBytes },
    } = this.#options
    const wallMs = Math.max(0, Math.floor(clock.wallMs()))
    return newTurn({
      nowMs: clock.monotonicMs(),
      wallMs,
      catalog: catalog(),
      timeouts: settings,
      freeOffsetBytes,
    })
  }

  /** As `answer`, for a request that a later turn may answer. */
  async #park<T extends Joined | Synced>(
    groupId: string,
    step: (group: Group, ticket: Ticket, turn: Turn) => void,
  ): Promise<T> {
    try {
      return await this.#waiting.wait<T>((ticket) =>
        this.#take(groupId, (group, turn) => {
          step(group, ticket, turn)
          this.#expireAt(group.active.dueMs())
        }),
      )
    } finally {
      await this.#writer.whenStored(groupId)
    }
  }

  /** Not inside a step: a link that has closed already takes one of its own. */
  #tieClassic(groupId: string, { memberId }: MemberName, link: MemberLink): void {
    if (this.find(groupId)?.classic?.has(memberId)) this.#links.tie(groupId, memberId, link)
  }

  #take<T>(groupId: string, step: Step<T>): T {
    const turn = this.#turn()
    const group = this.#groups.get(groupId) ?? new Group(groupId, new StoredGroup(), turn)
    const generation = group.classic?.epoch ?? 0
    const outcome = step(group, turn)
    if ((group.classic?.epoch ?? 0) > generation) this.#options.counts.rebalances++
    this.#carryOut(group, turn)
    return outcome
  }

  #carryOut(group: Group, { records, told, removed, replies }: Turn): void {
    const { groupId } = group
    const { counts, environment, memory } = this.#options
    if (group.exists) this.#groups.set(groupId, group)
    else if (this.#groups.delete(groupId)) environment.log.info('group-deleted', { groupId })
    const haveMembersChanged = records.some(({ type }) => type !== 'offset')
    // `stop` has released the groups of an ended shard.
    if (group.exists && !this.#sleeper.isStopped) memory.update(group, haveMembersChanged)
    else memory.release(group)
    this.#writer.write(groupId, records)
    this.#expireAt(group.members.targetDueMs)
    for (const { type, value } of records) {
      if (type === 'offset' && value !== null) counts.commits++
      else if (type === 'epoch' && value !== null) counts.rebalances++
    }
    this.#waiting.answer(replies)
    for (const memberId of told) this.#links.tell(groupId, memberId)
    for (const { memberId, reason } of removed) {
      environment.log.info('group-member-removed', { groupId, memberId, reason })
      this.#links.tell(groupId, memberId)
      this.#links.untie(groupId, memberId)
    }
  }

  #disconnected(groupId: string, memberId: string): void {
    this.#take(groupId, ({ active: members }, turn) => {
      members.disconnected(memberId, turn)
      this.#expireAt(members.dueMs(memberId))
    })
  }

  #expireAt(dueMs: number): void {
    this.#expiry.arm(Math.ceil(dueMs / EXPIRY_STEP_MS) * EXPIRY_STEP_MS)
  }

  #expireMembers(): void {
    this.forEachGroup(({ active: members }, turn) => {
      members.expire(turn)
      this.#expireAt(members.dueMs())
    })
  }
}
