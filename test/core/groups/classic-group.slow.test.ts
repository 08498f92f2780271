import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type {
  ClassicGroup,
  JoinRequest,
  MemberGeneration,
  SyncRequest,
} from '../../../src/core/groups/classic-group.ts'
import type { CoordinatorContext, JoinResult, SyncResult } from '../../../src/core/groups/context.ts'
import type { ClassicMemberInfo } from '../../../src/core/groups/group-records.ts'
import { encodeRecord } from '../../../src/core/groups/record-format.ts'
import {
  encodeAssignment,
  encodeSubscription,
} from '../../../src/formats/kafka-wire/apis/consumer-protocol.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { MAX_MESSAGE_BYTES_DEFAULT, MEMBERS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { TestGroup } from './test-group.ts'

type Wish = Partial<Omit<JoinRequest, 'info'> & ClassicMemberInfo>
/** The answer so far, or its error code. */
type Outcome<T> = () => T | string | undefined

const offering = (
  names: readonly string[],
  metadata = encodeSubscription({ topics: ['t'] }),
): Pick<JoinRequest, 'protocols'> => ({ protocols: names.map((name) => ({ name, metadata })) })
const part = (...partitions: number[]): Uint8Array =>
  encodeAssignment({ partitions: [{ topic: 't', partitions }] })

function codeOr<T>(work: () => T): T | string {
  try {
    return work()
  } catch (error) {
    if (error instanceof VltavaError) return error.code
    throw error
  }
}

/** Sessions last 10 s, rebalances 15 s. */
class Classic {
  readonly test = new TestGroup()
  #tickets = 0

  get group(): ClassicGroup {
    return this.test.group.requireClassic()
  }

  /** Generation 1: the leader a has partition 0, b has 1. */
  stable(wishes: { readonly a?: Wish; readonly b?: Wish } = {}): this {
    this.join('a', wishes.a)
    this.join('b', wishes.b)
    this.test.pass(500)
    this.sync('a', { assignments: new Map(Object.entries({ a: part(0), b: part(1) })) })
    this.sync('b')
    return this
  }

  join(
    memberId: string,
    { instanceId = null, sessionTimeoutMs = 10_000, ...wish }: Wish = {},
  ): Outcome<JoinResult> {
    const request: JoinRequest = {
      info: {
        memberId,
        instanceId,
        sessionTimeoutMs,
        rebalanceTimeoutMs: 15_000,
        clientId: 'c',
        host: 'h',
      },
      isMemberIdGenerated: !this.test.group.classic?.has(memberId),
      supportsMemberIdRequired: false,
      canSkipAssignment: true,
      protocolType: 'consumer',
      ...offering(['range']),
      ...wish,
    }
    return this.#ask((requestId, ctx) => this.test.group.join(request, requestId, ctx))
  }

  sync(memberId: string, rest: Partial<SyncRequest> = {}): Outcome<SyncResult> {
    const request = {
      ...this.#claim(memberId),
      protocolType: null,
      protocol: null,
      assignments: new Map(),
      ...rest,
    }
    return this.#ask((requestId, ctx) => this.group.sync(request, requestId, ctx))
  }

  beat(memberId: string, rest: Partial<MemberGeneration> = {}): string {
    return codeOr(() =>
      this.test.run((ctx) => this.group.heartbeat({ ...this.#claim(memberId), ...rest }, ctx))
        ? 'join'
        : 'ok',
    )
  }

  leave(memberId: string, instanceId: string | null = null): string {
    return this.test.run((ctx) => this.group.leave([{ memberId, instanceId }], ctx))[0]?.code ?? 'ok'
  }

  commit(memberId: string, memberEpoch = this.group.epoch): string {
    return codeOr(() => this.test.commit({ memberId, memberEpoch }, { 0: 7 })[0] ?? 'ok')
  }

  #claim(memberId: string): MemberGeneration {
    return { memberId, instanceId: null, generation: this.group.epoch }
  }

  #ask<T>(step: (requestId: number, ctx: CoordinatorContext) => void): Outcome<T> {
    const requestId = this.#tickets++
    const refusal = codeOr(() => this.test.run((ctx) => step(requestId, ctx)))
    return () => {
      const outcome = this.test.replies.find((reply) => reply.requestId === requestId)?.outcome
      if (typeof refusal === 'string') return refusal
      return outcome instanceof VltavaError ? outcome.code : (outcome as T | undefined)
    }
  }
}

describe('joining', () => {
  it('newcomers -> each prolongs the first wait; they vote; only the leader gets the members', () => {
    const classic = new Classic()
    const a = classic.join('a', offering(['own', 'range', 'sticky']))
    classic.test.pass(499)
    const b = classic.join('b', offering(['sticky', 'range']))
    classic.join('c', offering(['sticky', 'range']))
    classic.test.pass(499)
    expect([a(), classic.group.nextExpiryMs()]).toEqual([undefined, 999])
    classic.test.pass(1)
    expect(a()).toMatchObject({ generation: 1, protocol: 'sticky', members: { length: 3 } })
    expect(b()).toMatchObject({ leaderId: 'a', members: [] })
    const waiting = classic.sync('b')
    expect(waiting()).toBeUndefined()
    expect(classic.sync('a', { assignments: new Map([['b', part(2)]]) })()).toMatchObject({
      assignment: { length: 0 },
    })
    expect(waiting()).toEqual({ protocolType: 'consumer', protocol: 'sticky', assignment: part(2) })
  })

  it('an offered id -> disturbs no member, and is good for one session', () => {
    const classic = new Classic().stable()
    for (const id of ['c', 'd'])
      expect(classic.join(id, { supportsMemberIdRequired: true })()).toBe('MEMBER_ID_REQUIRED')
    expect(classic.beat('a')).toBe('ok')
    classic.join('c', { isMemberIdGenerated: false })
    expect(classic.beat('a')).toBe('join')
    classic.test.pass(10_000)
    expect(classic.join('d', { isMemberIdGenerated: false })()).toBe('UNKNOWN_MEMBER_ID')
  })

  it.each<[string, string, Wish]>([
    ['a short session', 'INVALID_SESSION_TIMEOUT', { sessionTimeoutMs: 5_999 }],
    ['a long session', 'INVALID_SESSION_TIMEOUT', { sessionTimeoutMs: 1_800_001 }],
    ['an invented id', 'UNKNOWN_MEMBER_ID', { isMemberIdGenerated: false }],
    ["another's instance id", 'FENCED_INSTANCE_ID', { isMemberIdGenerated: false, instanceId: 'B' }],
    ['another type', 'INCONSISTENT_GROUP_PROTOCOL', { protocolType: 'connect' }],
    ['no shared protocol', 'INCONSISTENT_GROUP_PROTOCOL', offering(['sticky'])],
    ['no protocol', 'INCONSISTENT_GROUP_PROTOCOL', offering([])],
    ['huge metadata', 'GROUP_MAX_SIZE_REACHED', offering(['range'], new Uint8Array(1_000_000))],
  ])('%s -> %s, and the group goes on', (_case, code, wish) => {
    const classic = new Classic().stable({ b: { instanceId: 'B' } })
    expect([classic.join('c', wish)(), classic.group.size, classic.beat('a')]).toEqual([code, 2, 'ok'])
  })

  it.each<[string, string, string, Wish]>([
    ['a follower repeats its join', 'stable', 'b', {}],
    ['a follower brings news', 'joining', 'b', offering(['range', 'sticky'])],
    ['the leader joins', 'joining', 'a', {}],
    [
      'a static member restarts',
      'stable',
      'b2',
      { instanceId: 'B', ...offering(['range'], encodeSubscription({ topics: ['t'], version: 3 })) },
    ],
    [
      'it restarts with other topics',
      'joining',
      'b2',
      { instanceId: 'B', ...offering(['range'], encodeSubscription({ topics: ['u'] })) },
    ],
  ])('%s -> %s', (_case, phase, memberId, wish) => {
    const classic = new Classic().stable({ b: { instanceId: wish.instanceId ?? null } })
    const isAnswered = classic.join(memberId, wish)() !== undefined
    expect([classic.group.phase, isAnswered]).toEqual([phase, phase === 'stable'])
  })

  it('SEC-42: the most members -> no more; their largest generation fits one batch, and a larger one is refused', () => {
    const classic = new Classic()
    for (let i = 0; i < MEMBERS_PER_GROUP_MAX; i++) classic.join(`m${i}`)
    expect(classic.join('late')()).toBe('GROUP_MAX_SIZE_REACHED')
    classic.test.pass(500)
    const assign = (bytes: number): unknown =>
      classic.sync('m0', { assignments: new Map([['m1', new Uint8Array(bytes)]]) })()
    expect([assign(958_000), classic.group.phase]).toEqual(['GROUP_MAX_SIZE_REACHED', 'syncing'])
    expect(assign(957_000)).toMatchObject({ protocol: 'range' })
    expect(encodeRecord(classic.test.log.at(-1)!.record).value!.length).toBeLessThan(
      MAX_MESSAGE_BYTES_DEFAULT - 40_000,
    )
  })
})

describe('a rebalance', () => {
  it('each phase -> its answers to a heartbeat, a commit and a sync', () => {
    const classic = new Classic().stable()
    const answers = (generation: number): readonly unknown[] => [
      classic.beat('b', { generation }),
      classic.commit('b', generation),
      classic.sync('b', { generation })(),
    ]
    expect(answers(1)).toMatchObject(['ok', 'ok', { assignment: part(1) }])
    expect(classic.sync('b', { protocol: 'sticky' })()).toBe('INCONSISTENT_GROUP_PROTOCOL')
    classic.join('a')
    expect(answers(1)).toEqual(['join', 'ok', 'REBALANCE_IN_PROGRESS'])
    classic.join('b')
    expect(answers(1)).toEqual(Array(3).fill('ILLEGAL_GENERATION'))
    expect(answers(2)).toEqual(['ok', 'REBALANCE_IN_PROGRESS', undefined])
    classic.leave('b')
    expect(answers(2)).toEqual(Array(3).fill('UNKNOWN_MEMBER_ID'))
  })

  it.each([
    [null, ['a: it did not join again in time'], 1],
    ['A', [], 2],
  ])(
    'the leader, with instance id %s, does not join -> the waiting member outlasts its session and leads',
    (instanceId, removed, length) => {
      const classic = new Classic().stable({ a: { instanceId } })
      const b = classic.join('b', offering(['range', 'sticky']))
      classic.test.pass(9_000)
      classic.commit('a')
      expect([classic.test.pass(5_999), classic.test.pass(1)]).toEqual([[], removed])
      expect(b()).toMatchObject({ generation: 2, leaderId: 'b', members: { length } })
    },
  )

  it('the leader never assigns -> it is removed, and the others join again', () => {
    const classic = new Classic().stable()
    for (const id of ['a', 'b']) classic.join(id)
    const b = classic.sync('b')
    classic.test.pass(9_000)
    classic.beat('a')
    expect([classic.test.pass(6_000), b()]).toEqual([
      ['a: it did not fetch its assignment in time'],
      'REBALANCE_IN_PROGRESS',
    ])
  })

  it('connections close -> a newcomer goes at once, a member after its session', () => {
    const classic = new Classic().stable()
    const c = classic.join('c')
    classic.join('a')
    for (const id of ['b', 'c']) classic.test.disconnect(id)
    expect([c(), classic.test.pass(9_999), classic.test.pass(1)]).toEqual([
      'UNKNOWN_MEMBER_ID',
      [],
      ['b: it sent no heartbeat'],
    ])
  })
})

describe('static members', () => {
  it.each([
    [true, { leaderId: 'a2', skipAssignment: true, members: { length: 2 } }],
    [false, { leaderId: 'a', skipAssignment: false, members: [] }],
  ])(
    'the leader restarts, able to skip: %s -> it keeps its part without assigning',
    (canSkipAssignment, joined) => {
      const classic = new Classic().stable({ a: { instanceId: 'A' } })
      expect(classic.join('a2', { instanceId: 'A', canSkipAssignment })()).toMatchObject({
        generation: 1,
        ...joined,
      })
      classic.test.failOver()
      expect(classic.sync('a2')()).toMatchObject({ assignment: part(0) })
      expect([classic.beat('a', { instanceId: 'A' }), classic.beat('b')]).toEqual([
        'FENCED_INSTANCE_ID',
        'ok',
      ])
      expect([
        classic.leave('', 'X'),
        classic.leave('a', 'A'),
        classic.leave('', 'A'),
        classic.beat('b'),
      ]).toEqual(['UNKNOWN_MEMBER_ID', 'FENCED_INSTANCE_ID', 'ok', 'join'])
    },
  )

  it('a restart during a rebalance, then a failover -> the new process is not fenced', () => {
    const classic = new Classic().stable({ b: { instanceId: 'B' } })
    classic.join('a')
    classic.join('b2', { instanceId: 'B' })
    classic.test.failOver()
    expect(classic.beat('b2', { instanceId: 'B', generation: 2 })).toBe('ILLEGAL_GENERATION')
  })
})

describe('kinds and positions', () => {
  it('the other kind -> refused while there are members; then it gets the positions', () => {
    const classic = new Classic().stable()
    const { test } = classic
    classic.commit('a')
    expect(() => test.beat('n')).toThrow("Kafka's classic protocol")
    expect(codeOr(() => test.commit(null, { 0: 1 }))).toBe('NON_EMPTY_GROUP')
    const stale = test.stored.classicGeneration
    for (const id of ['a', 'b']) classic.leave(id)
    test.pass(1)
    expect(test.beat('n')).toHaveLength(4)
    expect([classic.join('c')(), test.stored.classicGeneration]).toEqual([
      'INCONSISTENT_GROUP_PROTOCOL',
      null,
    ])
    // A replica missed the tombstone.
    test.failOver(Object.assign(test.stored, { classicGeneration: stale }))
    expect(test.beat('n')).toHaveLength(4)
    test.leave('n')
    expect([classic.join('c', { sessionTimeoutMs: 1 })(), test.group.kind]).toEqual([
      'INVALID_SESSION_TIMEOUT',
      'consumer',
    ])
    classic.join('c')
    test.failOver()
    expect([test.group.kind, test.stored.epoch, test.offsets]).toEqual(['classic', null, [7]])
  })

  it.each<[string, readonly number[], Wish]>([
    ['consumers', [7], {}],
    [
      'consumers with a wrong version',
      [7],
      offering(['range'], encodeSubscription({ topics: ['t'] }).with(1, 1)),
    ],
    ['consumers with broken bytes', [8, 7], offering(['range'], Uint8Array.of(9))],
    ['workers of Connect', [8, 7], { protocolType: 'connect' }],
  ])('expiry with %s -> %j stay until the group has been empty long enough', (_case, kept, wish) => {
    const classic = new Classic()
    const { test } = classic
    const expire = (beforeMs: number): readonly number[] => {
      test.run((ctx) => test.group.expireOffsets(beforeMs, ctx))
      return test.offsets
    }
    test.catalog.set('u', 1)
    test.commit(null, { 0: 8 }, { topic: 'u' })
    classic.stable({ a: wish, b: wish }).commit('a')
    expect(expire(500)).toEqual(kept)
    test.pass(10_000)
    test.failOver()
    expect([expire(10_499), expire(10_500), test.stored.isDeleted]).toEqual([kept, [], true])
  })

  it('kafkajs has reset a topic to a negative offset -> a native member stores its own start', () => {
    const test = new TestGroup()
    test.commit(null, { 0: -2 }, { rewind: true })
    test.beat('n')
    test.commit({ memberId: 'n', memberEpoch: 1 }, { 0: 5 }, { initial: true })
    expect(test.offsets).toEqual([5])
  })

  it('an assignment with partitions that do not exist -> the view has the others', () => {
    const classic = new Classic()
    classic.join('a')
    classic.test.pass(500)
    classic.sync('a', { assignments: new Map([['a', part(3, -1, 1, 1, 9)]]) })
    const members = [{ topics: ['t'], assignment: [{ partitions: [1, 3] }] }]
    expect(classic.test.group.view(classic.test.catalog)).toMatchObject({
      kind: 'classic',
      assignor: 'range',
      members,
    })
  })
})

/** Takes one step of the protocol at a time, as Kafka's clients do. As a leader it writes a new plan number into all parts. */
class Client {
  memberId = ''
  joined: JoinResult | null = null
  /** Of its last assignment. */
  plan: { readonly generation: number; readonly number: number } | null = null
  next: 'join' | 'sync' | 'beat' = 'join'
  waiting: Outcome<JoinResult | SyncResult> | null = null
  readonly #instanceId: string | null

  constructor(index: number) {
    this.#instanceId = index < 2 ? null : `static-${index}`
  }

  step(classic: Classic, unique: number): void {
    const instanceId = this.#instanceId
    const claim = { instanceId, generation: this.joined?.generation ?? -1 }
    if (this.waiting !== null) this.#take(this.waiting())
    else if (this.next === 'beat') this.#take(classic.beat(this.memberId, claim))
    else if (this.next === 'sync') {
      const assignments = new Map(
        this.joined!.members.map(({ memberId }) => [memberId, new Uint8Array(unique)]),
      )
      this.waiting = classic.sync(this.memberId, { ...claim, assignments })
    } else {
      const isIdNew = this.memberId === ''
      if (isIdNew) this.memberId = `m${unique}`
      this.waiting = classic.join(this.memberId, {
        instanceId,
        isMemberIdGenerated: isIdNew,
        supportsMemberIdRequired: unique % 2 === 0,
      })
    }
  }

  #take(outcome: ReturnType<Outcome<JoinResult | SyncResult>>): void {
    if (outcome === undefined || outcome === 'ok') return
    this.waiting = null
    if (typeof outcome === 'string') {
      expect(outcome).not.toBe('FENCED_INSTANCE_ID')
      if (outcome === 'UNKNOWN_MEMBER_ID') this.memberId = ''
      this.next = 'join'
    } else if ('generation' in outcome) {
      this.joined = outcome
      this.next = 'sync'
    } else {
      this.plan = { generation: this.joined!.generation, number: outcome.assignment.length }
      this.next = 'beat'
    }
  }
}

it('any steps, restarts, lost answers and failovers -> a generation has one plan, and all members reach the last', () => {
  const action = fc.constantFrom(
    'step',
    'step',
    'step',
    'all',
    'all',
    'all',
    'pass',
    'restart',
    'leave',
    'lose',
    'failover',
  )
  const play = (script: readonly (readonly [string, number])[]): void => {
    const classic = new Classic().stable()
    const { test } = classic
    const clients = [0, 1, 2, 3].map((index) => new Client(index))
    const plans = new Map<number, number>()
    let unique = 0
    const step = (client: Client): void => {
      client.step(classic, ++unique)
      if (client.plan === null) return
      const { generation, number } = client.plan
      expect(plans.get(generation) ?? number).toBe(number)
      plans.set(generation, number)
    }
    // Like the shell, this calls `expire` only when the group asks for it.
    const pass = (ms: number): void => {
      test.nowMs += ms
      if (classic.group.nextExpiryMs() <= test.nowMs) test.pass(0)
      expect(classic.group.nextExpiryMs()).toBeGreaterThan(test.nowMs)
    }
    for (const id of ['a', 'b']) classic.leave(id)
    for (const [name, index] of script) {
      const client = clients[index]!
      if (name === 'step') step(client)
      if (name === 'all') for (const each of [...clients, ...clients]) step(each)
      if (name === 'pass') pass(500 + 3_000 * index)
      if (name === 'leave') classic.leave(client.memberId)
      if (name === 'restart') test.disconnect(client.memberId)
      if (name === 'leave' || name === 'restart') clients[index] = new Client(index)
      if (name === 'lose') client.waiting = null
      if (name !== 'failover') continue
      test.failOver()
      for (const each of clients)
        if (each.waiting && each.waiting() === undefined) each.waiting = () => 'NOT_COORDINATOR'
    }
    for (let round = 0; round < 50; round++) {
      for (const client of clients) step(client)
      pass(1_000)
    }
    const { generation, members } = test.stored.classicGeneration!
    expect([classic.group.phase, members.length]).toEqual(['stable', 4])
    for (const { plan } of clients)
      expect(plan).toEqual({ generation, number: members[0]!.assignment.length })
    expect(new Set(test.replies.map(({ requestId }) => requestId)).size).toBe(test.replies.length)
  }
  fc.assert(
    fc.property(fc.array(fc.tuple(action, fc.nat(3)), { minLength: 20, maxLength: 120, size: 'max' }), play),
    { seed: 1, numRuns: 60 },
  )
})

describe('group.max.size', () => {
  it('a full group -> refuses a newcomer without a rebalance, but not a member that rejoins or restarts', () => {
    const classic = new Classic().stable({ b: { instanceId: 'pod' } })
    classic.test.settings.classicMembersMax = 2
    expect(classic.join('c', { supportsMemberIdRequired: true })()).toBe('GROUP_MAX_SIZE_REACHED')
    expect(classic.join('b2', { instanceId: 'pod' })()).toMatchObject({ generation: 1 })
    const leader = classic.join('a')
    classic.join('b2', { instanceId: 'pod' })
    expect(leader()).toMatchObject({ generation: 2, members: { length: 2 } })
  })

  it('a coordinator with a lower limit -> rebalances, and removes the member that rejoins last', () => {
    const classic = new Classic().stable()
    classic.test.settings.classicMembersMax = 1
    classic.test.failOver()
    expect(classic.beat('a')).toBe('join')
    const first = classic.join('b')
    expect(classic.join('a')()).toBe('GROUP_MAX_SIZE_REACHED')
    expect(first()).toMatchObject({ generation: 2, leaderId: 'b', members: { length: 1 } })
  })
})
