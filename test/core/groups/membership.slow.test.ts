// Members, topics and coordinators come and go in any order.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { toKeys } from '../../../src/core/groups/context.ts'
import type { MemberMetadata } from '../../../src/core/groups/group-records.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { JOIN, TestGroup } from './test-group.ts'

const KINDS = [
  'beat',
  'beat',
  'beat',
  'beat',
  'lose',
  'tear',
  'leave',
  'die',
  'subscribe',
  'grow',
  'delete',
  'wait',
] as const
const IDS = ['a', 'b', 'c', 'd']
const steps = fc.array(
  fc.record({
    kind: fc.constantFrom(...KINDS),
    id: fc.constantFrom(...IDS),
    n: fc.nat(3),
    topics: fc.subarray(['t', 'u']),
  }),
  { maxLength: 60, size: 'max' },
)
type Step = typeof steps extends fc.Arbitrary<(infer S)[]> ? S : never

class World {
  readonly test = new TestGroup()
  readonly profiles: Record<string, Partial<MemberMetadata>> = {
    a: {},
    b: { assignor: 'range' },
    c: { instanceId: 'i' },
    d: { instanceId: 'i' },
  }
  /** For each partition, the highest epoch in which a member was told to read it. */
  readonly #readers = new Map<string, number>()

  /** As a client does it: `told` also holds the members that have their own reason for another heartbeat. */
  beat(id: string, isLost = false): void {
    const { test } = this
    const before = toKeys(test.claims.get(id)?.owned ?? [])
    try {
      if (isLost) test.send(id, this.profiles[id])
      else test.beat(id, this.profiles[id])
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      // Lost answers and failovers fence no member.
      expect(error.code).not.toBe('FENCED_MEMBER_EPOCH')
      test.claims.delete(id)
      return
    }
    const { owned = [], memberEpoch = 0 } = test.claims.get(id) ?? {}
    const after = toKeys(owned)
    if (isLost || [...before].some((key) => !after.has(key))) test.told.add(id)
    for (const key of isLost ? [] : after) {
      const last = this.#readers.get(key)
      if (last !== undefined && !before.has(key)) expect(memberEpoch).toBeGreaterThan(last)
      this.#readers.set(key, memberEpoch)
    }
  }

  take({ kind, id, n, topics }: Step): void {
    const { test } = this
    if (kind === 'subscribe') this.profiles[id] = { ...this.profiles[id], topics }
    if (kind === 'beat' || kind === 'subscribe' || kind === 'lose') this.beat(id, kind === 'lose')
    else if (kind === 'leave') test.leave(id, n > 1)
    else if (kind === 'wait') test.pass(n * 2_000)
    else if (kind === 'die') {
      test.disconnect(id)
      test.claims.delete(id)
      test.told.delete(id)
    } else if (kind === 'tear') {
      // The next coordinator has only the first records of the last turn.
      const { length } = test.log
      this.beat(id, true)
      test.log = test.log.slice(0, length + n)
      test.failOver()
      for (const memberId of test.claims.keys()) test.told.add(memberId)
    } else {
      if (kind === 'delete') test.catalog.topics.delete('u')
      else test.catalog.set('u', (test.catalog.byName('u')?.partitions.length ?? 1) + n)
      test.run((ctx) => test.group.topicsChanged(ctx))
    }
  }

  /** The members whose commit of each partition of t counts. Each member may commit all that it reads. */
  committers(): readonly (readonly string[])[] {
    const { test } = this
    const members = test.group.view(test.catalog).members.filter(({ memberId }) => test.claims.has(memberId))
    return test.catalog.byName('t')!.partitions.map(({ key }, partition) =>
      members.flatMap(({ memberId }) => {
        const { memberEpoch, owned } = test.claims.get(memberId)!
        const [refusal] = test.commit({ memberId, memberEpoch }, { [partition]: 0 })
        if (refusal !== null && toKeys(owned).has(key))
          throw new Error(`${memberId} reads ${key} and cannot commit it`)
        return refusal === null ? [memberId] : []
      }),
    )
  }
}

it.each([
  { size: 'small', partitions: 1, numRuns: 200 },
  { size: 'large', partitions: 501, numRuns: 20 },
])(
  'TXN-15: any history of a $size group -> one member can commit a partition, and the group settles without a periodic heartbeat',
  ({ partitions, numRuns }) => {
    const property = fc.property(steps, (history) => {
      const world = new World()
      const { test } = world
      test.catalog.set('u', partitions)
      for (const step of history) {
        world.take(step)
        expect(Math.max(...world.committers().map(({ length }) => length))).toBeLessThan(2)
      }
      for (const id of IDS) if (!test.claims.has(id)) test.leave(id)
      for (let round = 0; round < 10; round++) {
        for (const id of [...test.told]) world.beat(id)
        test.pass(20)
      }
      const { state, members } = test.group.view(test.catalog)
      expect([state === 'reconciling', test.told.size]).toEqual([false, 0])
      for (const { memberId, assignment } of members)
        expect(toKeys(test.claims.get(memberId)!.owned)).toEqual(toKeys(assignment))
      const { length } = test.log
      test.failOver()
      expect([test.group.members.state, test.log.length]).toEqual([state, length])
    })
    fc.assert(property, { seed: 19, numRuns })
  },
)

it('group.consumer.max.size -> refuses newcomers only; members stay, rejoin and restart, even above a lowered limit', () => {
  const test = new TestGroup()
  test.settings.consumerMembersMax = 2
  test.beat('a')
  test.beat('b', { instanceId: 'pod' })
  expect(() => test.beat('c')).toThrow(
    "it may have 2 members. Stop a member, or raise the brokers' group.consumer.max.size.",
  )
  test.settings.consumerMembersMax = 1
  test.failOver()
  test.beat('a', {}, JOIN)
  test.leave('b', true)
  test.beat('b2', { instanceId: 'pod' })
  expect(test.group.members.size).toBe(2)
})

it('consumer.assignment.interval.ms -> the first member does not wait, and later ones share one assignment', () => {
  const test = new TestGroup()
  test.settings.assignmentIntervalMs = 1_000
  expect(test.beat('a')).toHaveLength(4)
  for (const id of ['b', 'c', 'd']) test.beat(id)
  test.pass(999)
  expect(test.beat('a')).toHaveLength(4)
  test.pass(1)
  expect(test.beat('a')).toHaveLength(1)
})
