// The core of one group with a log in memory.
import { toBase64Url } from '../../../src/base/bytes.ts'
import {
  type CoordinatorContext,
  type EffectiveGroupSettings,
  type JoinOrSyncReply,
  newCoordinatorContext,
  type TopicCatalog,
  type TopicInfo,
} from '../../../src/core/groups/context.ts'
import { Group, type LogEndsByPartition, type OffsetCommitRequest } from '../../../src/core/groups/group.ts'
import type { GroupRecord, MemberMetadata } from '../../../src/core/groups/group-records.ts'
import type { HeartbeatResult, MemberReportedState } from '../../../src/core/groups/membership.ts'
import { decodeRecord, encodeRecord } from '../../../src/core/groups/record-format.ts'
import { StoredGroup } from '../../../src/core/groups/stored-group.ts'
import type { PatternMatches } from '../../../src/core/groups/subscriptions.ts'
import { partitionKey } from '../../../src/model/ids.ts'

const SETTINGS: EffectiveGroupSettings = {
  consumerMembersMax: 1_000,
  classicMembersMax: 1_000,
  assignmentIntervalMs: 0,
  sessionTimeoutMs: 45_000,
  disconnectGraceMs: 1_000,
  failoverGraceMs: 10_000,
  initialRebalanceDelayMs: 500,
  sessionTimeoutMinMs: 6_000,
  sessionTimeoutMaxMs: 1_800_000,
  shareMembersMax: 1_000,
  shareSessionTimeoutMs: 45_000,
  shareHeartbeatIntervalMs: 5_000,
  shareAssignmentIntervalMs: 0,
}
export const PROFILE: MemberMetadata = {
  instanceId: null,
  rack: null,
  clientId: 'c',
  host: 'h',
  topics: ['t'],
  rebalanceTimeoutMs: 5_000,
  assignor: null,
}
export const JOIN: MemberReportedState = { memberEpoch: 0, owned: [] }

export class TestCatalog implements TopicCatalog {
  readonly topics = new Map<string, TopicInfo>()
  readonly restoring = new Map<string, string>()
  #made = 0

  /** Makes or resizes a topic. */
  set(name: string, count: number, racksOf: (partition: number) => readonly string[] = () => []): this {
    const topicId =
      this.byName(name)?.topicId ??
      toBase64Url(new Uint8Array(16).fill(++this.#made).fill(this.#made % 255, 8))
    const partitions = Array.from({ length: count }, (_, i) => ({
      key: partitionKey(topicId, i),
      racks: racksOf(i),
    }))
    this.topics.set(name, { name, topicId, partitions })
    return this
  }

  byName(name: string): TopicInfo | null {
    return this.topics.get(name) ?? null
  }

  byId(id: string): TopicInfo | null {
    return [...this.topics.values()].find(({ topicId }) => topicId === id) ?? null
  }
}

export class TestGroup {
  readonly catalog = new TestCatalog().set('t', 4)
  /** The last answer that each member got. */
  readonly claims = new Map<string, MemberReportedState>()
  /** The topics that each member may not describe. */
  readonly hidden = new Map<string, readonly string[]>()
  readonly told = new Set<string>()
  log: { readonly record: GroupRecord; readonly atMs: number }[] = []
  readonly replies: JoinOrSyncReply[] = []
  nowMs = 0
  readonly settings = { ...SETTINGS }
  group: Group = this.run((ctx) => new Group('g', new StoredGroup(), ctx))

  run<T>(step: (ctx: CoordinatorContext) => T): T {
    const { nowMs, catalog } = this
    const ctx = newCoordinatorContext({ nowMs, wallMs: nowMs, catalog, settings: this.settings })
    const outcome = step(ctx)
    for (const record of ctx.records) this.log.push({ record, atMs: nowMs })
    for (const memberId of ctx.notified) this.told.add(memberId)
    this.replies.push(...ctx.replies)
    return outcome
  }

  get stored(): StoredGroup {
    const stored = new StoredGroup()
    for (const { record, atMs } of this.log) stored.replay(decodeRecord(encodeRecord(record))!, atMs)
    return stored
  }

  failOver(stored = this.stored): void {
    this.group = this.run((ctx) => new Group('g', stored, ctx))
  }

  /** A heartbeat whose answer is lost. */
  send(
    memberId: string,
    profile: Partial<MemberMetadata> = {},
    claim = this.claims.get(memberId) ?? JOIN,
  ): HeartbeatResult {
    this.told.delete(memberId)
    return this.run((ctx) =>
      this.group.heartbeat(
        {
          memberId,
          ...claim,
          metadata: { ...PROFILE, ...profile },
          matches: this.#matches(memberId, profile),
        },
        ctx,
      ),
    )
  }

  #matches(memberId: string, { pattern }: Partial<MemberMetadata>): PatternMatches | undefined {
    if (!pattern) return undefined
    const isMatch = (name: string): boolean => new RegExp(`^${pattern}$`).test(name)
    const topics = [...this.catalog.topics.keys()].filter(isMatch).toSorted()
    return { topics, isMatch, hidden: topics.filter((name) => this.hidden.get(memberId)?.includes(name)) }
  }

  beat(
    memberId: string,
    profile: Partial<MemberMetadata> = {},
    claim?: MemberReportedState,
  ): readonly number[] {
    const { memberEpoch, assignment } = this.send(memberId, profile, claim)
    this.claims.set(memberId, { memberEpoch, owned: assignment })
    return assignment.flatMap(({ partitions }) => partitions)
  }

  leave(memberId: string, willReturn = false): void {
    this.claims.delete(memberId)
    this.told.delete(memberId)
    this.run((ctx) => this.group.members.leave({ memberId, willReturn }, ctx))
  }

  disconnect(memberId: string): void {
    this.run((ctx) => this.group.activeMembership.onDisconnect(memberId, ctx))
  }

  /** @returns why members were removed */
  pass(ms: number): readonly string[] {
    this.nowMs += ms
    return this.run((ctx) => {
      this.group.activeMembership.expire(ctx)
      return ctx.removed.map(({ memberId, reason }) => `${memberId}: ${reason}`)
    })
  }

  /** @param offsets by partition. @returns the error codes */
  commit(
    member: OffsetCommitRequest['member'],
    offsets: Readonly<Record<number, number>>,
    { initial = false, rewind = false, topic = 't', ends = new Map() as LogEndsByPartition } = {},
  ): readonly (string | null)[] {
    const { topicId } = this.catalog.byName(topic)!
    const positions = Object.entries(offsets).map(([partition, offset]) => ({
      topicId,
      partition: Number(partition),
      offset,
      leaderEpoch: 3,
      rewind,
    }))
    return this.run((ctx) => this.group.commit({ member, initial, positions }, ends, ctx)).map(
      (refusal) => refusal?.code ?? null,
    )
  }

  get offsets(): readonly number[] {
    return this.group.offsets.all().map(({ offset }) => offset)
  }
}
