// The core of one group with a log in memory.
import { toBase64Url } from '../../src/base/bytes.ts'
import type { Reply } from '../../src/groups/classic-requests.ts'
import { type Commit, Group, type LogEnds } from '../../src/groups/group.ts'
import { type GroupRecord, type Profile, StoredGroup } from '../../src/groups/group-records.ts'
import type { HeartbeatAnswer } from '../../src/groups/membership.ts'
import type { Claim } from '../../src/groups/reconcile.ts'
import { decodeRecord, encodeRecord } from '../../src/groups/record-format.ts'
import { type Catalog, newTurn, type TopicFacts, type Turn } from '../../src/groups/turn.ts'
import { partitionKey } from '../../src/model/ids.ts'

const TIMEOUTS = {
  sessionTimeoutMs: 45_000,
  disconnectGraceMs: 1_000,
  failoverGraceMs: 10_000,
  initialRebalanceDelayMs: 500,
  sessionTimeoutMinMs: 6_000,
  sessionTimeoutMaxMs: 1_800_000,
}
export const PROFILE: Profile = {
  instanceId: null,
  rack: null,
  clientId: 'c',
  host: 'h',
  topics: ['t'],
  rebalanceTimeoutMs: 5_000,
  assignor: null,
}
export const JOIN: Claim = { memberEpoch: 0, owned: [] }

export class TestCatalog implements Catalog {
  readonly topics = new Map<string, TopicFacts>()
  #made = 0

  /** Makes or resizes a topic. */
  set(name: string, count: number, racksOf: (partition: number) => readonly string[] = () => []): this {
    const topicId = this.named(name)?.topicId ?? toBase64Url(new Uint8Array(16).fill(++this.#made))
    const partitions = Array.from({ length: count }, (_, i) => ({
      key: partitionKey(topicId, i),
      racks: racksOf(i),
    }))
    this.topics.set(name, { name, topicId, partitions })
    return this
  }

  named(name: string): TopicFacts | null {
    return this.topics.get(name) ?? null
  }

  withId(id: string): TopicFacts | null {
    return [...this.topics.values()].find(({ topicId }) => topicId === id) ?? null
  }
}

export class TestGroup {
  readonly catalog = new TestCatalog().set('t', 4)
  /** The last answer that each member got. */
  readonly claims = new Map<string, Claim>()
  readonly told = new Set<string>()
  log: { readonly record: GroupRecord; readonly atMs: number }[] = []
  readonly replies: Reply[] = []
  nowMs = 0
  group: Group = this.run((turn) => new Group('g', new StoredGroup(), turn))

  run<T>(step: (turn: Turn) => T): T {
    const { nowMs, catalog } = this
    const turn = newTurn({ nowMs, wallMs: nowMs, catalog, timeouts: TIMEOUTS })
    const outcome = step(turn)
    for (const record of turn.records) this.log.push({ record, atMs: nowMs })
    for (const memberId of turn.told) this.told.add(memberId)
    this.replies.push(...turn.replies)
    return outcome
  }

  get stored(): StoredGroup {
    const stored = new StoredGroup()
    for (const { record, atMs } of this.log) stored.replay(decodeRecord(encodeRecord(record))!, atMs)
    return stored
  }

  failOver(stored = this.stored): void {
    this.group = this.run((turn) => new Group('g', stored, turn))
  }

  /** A heartbeat whose answer is lost. */
  send(
    memberId: string,
    profile: Partial<Profile> = {},
    claim = this.claims.get(memberId) ?? JOIN,
  ): HeartbeatAnswer {
    this.told.delete(memberId)
    return this.run((turn) =>
      this.group.heartbeat({ memberId, ...claim, profile: { ...PROFILE, ...profile } }, turn),
    )
  }

  beat(memberId: string, profile: Partial<Profile> = {}, claim?: Claim): readonly number[] {
    const { memberEpoch, assignment } = this.send(memberId, profile, claim)
    this.claims.set(memberId, { memberEpoch, owned: assignment })
    return assignment.flatMap(({ partitions }) => partitions)
  }

  leave(memberId: string, willReturn = false): void {
    this.claims.delete(memberId)
    this.told.delete(memberId)
    this.run((turn) => this.group.members.leave({ memberId, willReturn }, turn))
  }

  disconnect(memberId: string): void {
    this.run((turn) => this.group.active.disconnected(memberId, turn))
  }

  /** @returns why members were removed */
  pass(ms: number): readonly string[] {
    this.nowMs += ms
    return this.run((turn) => {
      this.group.active.expire(turn)
      return turn.removed.map(({ memberId, reason }) => `${memberId}: ${reason}`)
    })
  }

  /** @param offsets by partition. @returns the error codes */
  commit(
    member: Commit['member'],
    offsets: Readonly<Record<number, number>>,
    { initial = false, rewind = false, topic = 't', ends = new Map() as LogEnds } = {},
  ): readonly (string | null)[] {
    const { topicId } = this.catalog.named(topic)!
    const positions = Object.entries(offsets).map(([partition, offset]) => ({
      topicId,
      partition: Number(partition),
      offset,
      leaderEpoch: 3,
      rewind,
    }))
    return this.run((turn) => this.group.commit({ member, initial, positions }, ends, turn)).map(
      (refusal) => refusal?.code ?? null,
    )
  }

  get offsets(): readonly number[] {
    return this.group.positions.all().map(({ offset }) => offset)
  }
}
