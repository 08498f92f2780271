// One group: the rules that join its members and its positions. Its members are all of one kind. A group without members takes
// the kind of the next one, and keeps its positions.
import type { ErrorName } from '../model/error-codes.ts'
import { VltavaError } from '../model/errors.ts'
import type { GroupKind } from '../model/group-names.ts'
import type {
  LeaderEpoch,
  Offset,
  PartitionIndex,
  PartitionKey,
  TopicName,
  TopicPartition,
} from '../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX } from '../model/limits.ts'
import { ClassicGroup, unknownMember } from './classic-group.ts'
import type { Join, MemberName, Ticket } from './classic-requests.ts'
import { StoredGroup } from './group-records.ts'
import type { GroupView } from './group-view.ts'
import { type Heartbeat, type HeartbeatAnswer, Membership } from './membership.ts'
import { committedOffsetBytes, GROUP_BYTES } from './memory-sizes.ts'
import { Positions } from './positions.ts'
import type { Catalog, TopicFacts, Turn } from './turn.ts'

export interface CommittedPosition extends TopicPartition {
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
  /** Whether the position may go back. */
  readonly rewind: boolean
  readonly metadata?: string | undefined
}

export interface Commit {
  /** null: an administrator. The epoch of a classic member is its generation. */
  readonly member: {
    readonly memberId: string
    readonly memberEpoch: number
    readonly instanceId?: string | null
  } | null
  /** The starts of whole topics, which count only for a topic without positions. */
  readonly initial: boolean
  readonly positions: readonly CommittedPosition[]
}

/** The end of a log, as its leader told it after the commit arrived. */
export interface LogEnd {
  readonly logEndOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export type LogEnds = ReadonlyMap<PartitionKey, LogEnd>

export interface Refusal {
  readonly code: ErrorName
  readonly detail: string
}

type MayCommit = (topic: TopicFacts, key: PartitionKey) => boolean

export class Group {
  readonly groupId: string
  readonly positions: Positions
  #members: Membership
  #classic: ClassicGroup | null

  /** @param stored the group takes it over; an empty one for a new group. */
  constructor(groupId: string, stored: StoredGroup, turn: Turn) {
    this.groupId = groupId
    this.#members = new Membership(groupId, stored, turn)
    this.#classic = stored.classic && new ClassicGroup(groupId, stored.classic, turn)
    // A replica that was away for longer than tombstones last has both kinds. The newer one counts.
    if (stored.classic !== null && stored.changedAtMs > stored.classic.changedAtMs) this.#dropClassic(turn)
    else if (stored.classic !== null) this.#dropMembers(turn)
    this.positions = new Positions(groupId, stored)
    this.positions.markDeletedTopics(turn)
  }

  /** The members of the kind `consumer`. */
  get members(): Membership {
    return this.#members
  }

  get classic(): ClassicGroup | null {
    return this.#classic
  }

  /** The members of the group's kind. */
  get active(): Membership | ClassicGroup {
    return this.#classic ?? this.#members
  }

  get kind(): GroupKind {
    return this.#classic === null ? 'consumer' : 'classic'
  }

  /** Whether the log has a record of the group. */
  get exists(): boolean {
    return this.members.epoch > 0 || this.positions.size > 0 || this.#classic !== null
  }

  /** The estimated memory of the group and its committed offsets, without its members. */
  get memoryBytes(): number {
    return GROUP_BYTES + this.positions.memoryBytes
  }

  /** @throws VltavaError INCONSISTENT_GROUP_PROTOCOL, and as `Membership.heartbeat` */
  heartbeat(request: Heartbeat, turn: Turn): HeartbeatAnswer {
    if (this.#classic !== null && this.#classic.size > 0)
      throw this.#taken(`Kafka's classic protocol (type ${this.#classic.protocolType})`)
    const answer = this.#members.heartbeat(request, turn)
    this.#dropClassic(turn)
    return answer
  }

  /** @throws VltavaError INCONSISTENT_GROUP_PROTOCOL, and as `ClassicGroup.join` */
  join(request: Join, ticket: Ticket, turn: Turn): void {
    if (this.#members.size > 0) throw this.#taken("Vltava's protocol or group.protocol=consumer")
    const classic = this.#classic ?? new ClassicGroup(this.groupId, null, turn)
    classic.join(request, ticket, turn)
    this.#classic = classic
    this.#dropMembers(turn)
  }

  /** As `ClassicGroup.leave`. Kafka's administrators remove members of the other kind in the same way. */
  dismiss(names: readonly MemberName[], turn: Turn): readonly (VltavaError | null)[] {
    if (this.#classic !== null) return this.#classic.leave(names, turn)
    const members = this.#members.views(turn.catalog)
    return names.map((name) => {
      const found = members.find(({ memberId, instanceId }) =>
        name.memberId === ''
          ? instanceId !== null && instanceId === name.instanceId
          : memberId === name.memberId,
      )
      if (found === undefined) return unknownMember(this.groupId)
      this.#members.leave({ memberId: found.memberId, willReturn: false }, turn)
      return null
    })
  }

  /** @throws VltavaError GROUP_ID_NOT_FOUND */
  requireExists(): this {
    if (this.exists) return this
    throw new VltavaError('GROUP_ID_NOT_FOUND', `There is no group ${JSON.stringify(this.groupId)}.`)
  }

  /** @throws VltavaError UNKNOWN_MEMBER_ID, so that a classic member joins again and hears the cause. */
  requireClassic(): ClassicGroup {
    if (this.#classic === null) throw unknownMember(this.groupId)
    return this.#classic
  }

  /**
   * @returns the outcome of each position.
   * @throws VltavaError UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH, NON_EMPTY_GROUP, and as `ClassicGroup.admitCommit`
   */
  commit(request: Commit, ends: LogEnds, turn: Turn): readonly (Refusal | null)[] {
    const mayCommit = this.#rightsOf(request, turn)
    const { positions, initial } = request
    let room = PARTITIONS_PER_GROUP_MAX - this.positions.size
    let freeBytes = turn.freeOffsetBytes ?? Number.POSITIVE_INFINITY
    const checked = positions.map((position) => {
      const facts = turn.catalog.withId(position.topicId)
      const topic = facts?.name ?? ''
      if (initial && this.positions.hasTopic(topic)) return null
      let refusal = refusalOf(position, facts, { mayCommit, ends })
      const stored = this.positions.get(topic, position.partition)
      if (refusal === null && stored === undefined && room-- <= 0) refusal = this.#full()
      const addedBytes = committedOffsetBytes(position) - committedOffsetBytes(stored)
      if (refusal === null && addedBytes > 0) {
        freeBytes -= addedBytes
        if (freeBytes < 0) refusal = this.#outOfMemory()
      }
      return { topic, position, refusal }
    })
    // The starts of a topic stand or fall together.
    const failed = new Map<string, Refusal>()
    if (initial) for (const each of checked) if (each?.refusal) failed.set(each.topic, each.refusal)
    return checked.map((each) => {
      if (each === null) return null
      const {
        topic,
        position: { topicId, partition, offset, leaderEpoch, rewind, metadata },
      } = each
      const refusal = each.refusal ?? failed.get(topic) ?? null
      const isLate = !rewind && offset < (this.positions.get(topic, partition)?.offset ?? 0)
      if (refusal === null && !isLate)
        this.positions.put(
          { topic, partition },
          { topicId, offset, leaderEpoch, metadata, committedAtMs: turn.wallMs },
          turn,
        )
      return refusal
    })
  }

  /**
   * @returns the subscribed topics, which keep their positions.
   * @throws VltavaError NON_EMPTY_GROUP, if the members do not tell their topics.
   */
  deletePositions(
    places: readonly { readonly topic: TopicName; readonly partition: PartitionIndex }[],
    turn: Turn,
  ): ReadonlySet<TopicName> {
    const { topics } = this.active
    if (topics === null) this.#requireEmpty('delete positions')
    for (const place of places)
      if (!topics?.has(place.topic) && this.positions.get(place.topic, place.partition) !== undefined)
        this.positions.put(place, null, turn)
    return new Set(topics)
  }

  topicsChanged(turn: Turn): void {
    this.positions.markDeletedTopics(turn)
    this.members.topicsChanged(turn)
  }

  /** Drops the positions of topics that had no subscriber and no commit since the time, and then a group that has nothing left. */
  expirePositions(beforeMs: number, turn: Turn): void {
    const { active: members, positions } = this
    const { topics } = members
    if (topics === null) return
    // The last subscriber of a topic may have left with the last change.
    if (members.changedAtMs <= beforeMs)
      positions.dropTopics((topic, committedAtMs) => !topics.has(topic) && committedAtMs <= beforeMs, turn)
    if (members.size === 0 && positions.size === 0) this.delete(turn)
  }

  /** @throws VltavaError NON_EMPTY_GROUP */
  delete(turn: Turn): void {
    this.#requireEmpty('delete it')
    this.positions.dropTopics(() => true, turn)
    this.#dropMembers(turn)
    this.#dropClassic(turn)
  }

  view(catalog: Catalog): GroupView {
    const { groupId, kind, active: members, positions } = this
    const { state, epoch: groupEpoch, assignor } = members
    return {
      groupId,
      kind,
      state,
      groupEpoch,
      assignor,
      members: members.views(catalog),
      positions: positions.all(),
    }
  }

  #dropClassic({ records }: Turn): void {
    if (this.#classic !== null) records.push({ type: 'classic', groupId: this.groupId, value: null })
    this.#classic = null
  }

  #dropMembers(turn: Turn): void {
    if (this.#members.epoch === 0) return
    for (const { memberId } of this.#members.views(turn.catalog))
      this.#members.leave({ memberId, willReturn: false }, turn)
    turn.records.push({ type: 'epoch', groupId: this.groupId, value: null })
    this.#members = new Membership(this.groupId, new StoredGroup(), turn)
  }

  #taken(protocol: string): VltavaError {
    const detail = `Group ${this.groupId} has members that use ${protocol}. Stop them all first, or choose another group name.`
    return new VltavaError('INCONSISTENT_GROUP_PROTOCOL', detail)
  }

  #rightsOf({ member, initial }: Commit, turn: Turn): MayCommit {
    if (member === null) {
      this.#requireEmpty('change its positions')
      return () => true
    }
    if (this.#classic !== null) {
      const { memberId, instanceId = null, memberEpoch: generation } = member
      this.#classic.admitCommit({ memberId, instanceId, generation }, turn)
      return () => true
    }
    const { holding, profile } = this.members.committer(member.memberId, member.memberEpoch)
    if (initial) return ({ name }) => profile.topics.includes(name)
    return (_topic, key) => {
      const sinceEpoch = holding.assigned.get(key) ?? holding.revoking.get(key)
      return sinceEpoch !== undefined && sinceEpoch <= member.memberEpoch
    }
  }

  #requireEmpty(purpose: string): void {
    const count = this.active.size
    if (count === 0) return
    throw new VltavaError(
      'NON_EMPTY_GROUP',
      `Group ${this.groupId} has ${count} ${count === 1 ? 'member' : 'members'}. Stop all members before you ${purpose}; a static member counts until its session ends.`,
    )
  }

  #full(): Refusal {
    const detail = `Group ${this.groupId} may have ${PARTITIONS_PER_GROUP_MAX} positions at most. Divide its topics among several groups.`
    return { code: 'GROUP_MAX_SIZE_REACHED', detail }
  }

  #outOfMemory(): Refusal {
    const detail = `The coordinator has no memory for more committed offsets of group ${this.groupId}. Delete unused groups, lower offsets.retention.minutes, or give the brokers more memory.`
    return { code: 'GROUP_MAX_SIZE_REACHED', detail }
  }
}

function refusalOf(
  { topicId, partition, offset, leaderEpoch }: CommittedPosition,
  topic: TopicFacts | null,
  { mayCommit, ends }: { readonly mayCommit: MayCommit; readonly ends: LogEnds },
): Refusal | null {
  if (topic === null)
    return { code: 'UNKNOWN_TOPIC_ID', detail: `No topic has the id ${topicId}; it may have been deleted.` }
  const key = topic.partitions[partition]?.key
  if (key === undefined) {
    const detail = `Topic ${topic.name} has ${topic.partitions.length} partitions, none with index ${partition}.`
    return { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail }
  }
  if (!mayCommit(topic, key)) {
    const detail = `Partition ${partition} of ${topic.name} is not this member's in the epoch of the commit. Its owner goes on from the stored position.`
    return { code: 'STALE_MEMBER_EPOCH', detail }
  }
  const end = ends.get(key)
  // A leader of an older epoch than the record was replaced, and its log end proves nothing.
  if (end === undefined || offset <= end.logEndOffset || end.leaderEpoch < leaderEpoch) return null
  const detail = `Partition ${partition} of ${topic.name} ends at offset ${end.logEndOffset}, so position ${offset} would skip records. Commit ${end.logEndOffset} or less.`
  return { code: 'OFFSET_OUT_OF_RANGE', detail }
}
