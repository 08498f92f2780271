import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { toBalanceBroker } from '../../../src/client/admin/balance/balance-cluster.ts'
import {
  type BalancePlan,
  balancePlan,
  copiedReplicas,
} from '../../../src/client/admin/balance/balance-plan.ts'
import type {
  BalanceBroker,
  BalanceInput,
  BalancePartition,
} from '../../../src/client/admin/balance/layout.ts'
import { sizeLookup } from '../../../src/client/admin/read-capacity.ts'

const GIB = 1024 ** 3

function broker(id: number, change: Partial<BalanceBroker> = {}): BalanceBroker {
  return { id, rack: null, restriction: null, replicasMax: 10_000, spareBytes: Infinity, ...change }
}

/** Partitions with three replicas each, striped over the brokers from 1 to `hosts`. */
function striped(
  count: number,
  bytesOf: (partition: number) => number = () => 0,
  hosts = 3,
): BalancePartition[] {
  return Array.from({ length: count }, (_, partition) => {
    const replicas = [0, 1, 2].map((i) => 1 + ((partition + i) % hosts))
    return {
      partition,
      leader: replicas[0]!,
      replicas,
      isr: replicas,
      observers: [],
      bytes: bytesOf(partition),
    }
  })
}

function cluster(brokers: readonly BalanceBroker[], ...topics: readonly BalancePartition[][]): BalanceInput {
  return {
    brokers,
    topics: topics.map((partitions, i) => ({ name: `t${i}`, partitions })),
    ongoingReassignments: [],
  }
}

const plain = (count: number): BalanceBroker[] => Array.from({ length: count }, (_, i) => broker(i + 1))
const planned = (plan: BalancePlan, field: 'replicas' | 'bytes' | 'leaders'): number[] =>
  plan.brokers.map((one) => one.after[field])
const copies = ({ moves }: BalancePlan): number => moves.reduce((sum, move) => sum + copiedReplicas(move), 0)

/** The cluster once the plan has run. */
function applied(input: BalanceInput, plan: BalancePlan): BalanceInput {
  const moves = new Map(plan.moves.map((move) => [`${move.topic}/${move.partition}`, move.replicas]))
  return {
    ...input,
    brokers: input.brokers.map((one) => {
      const { before, after } = plan.brokers.find(({ id }) => id === one.id)!
      return { ...one, spareBytes: one.spareBytes - after.bytes + before.bytes }
    }),
    topics: input.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((one) => {
        const replicas = moves.get(`${name}/${one.partition}`)
        return replicas === undefined ? one : { ...one, replicas, isr: replicas }
      }),
    })),
  }
}

describe('balancePlan', () => {
  it.each([
    ['empty', 0],
    ['equal', GIB],
  ])('a new broker, %s partitions -> even counts and leaders with the fewest copies', (_, bytes) => {
    const plan = balancePlan(
      cluster(
        plain(4),
        striped(12, () => bytes),
      ),
    )
    expect([planned(plan, 'replicas'), planned(plan, 'leaders'), copies(plan)]).toEqual([
      [9, 9, 9, 9],
      [3, 3, 3, 3],
      9,
    ])
  })

  it('a large and an empty topic -> the new broker gets its share of each', () => {
    const plan = balancePlan(
      cluster(
        plain(4),
        striped(40),
        striped(4, () => GIB),
      ),
    )
    expect([planned(plan, 'bytes'), planned(plan, 'replicas')]).toEqual([
      Array(4).fill(3 * GIB),
      Array(4).fill(33),
    ])
  })

  it('equal counts, but one broker has all the bytes -> the bytes are spread', () => {
    const partitions = striped(8).map((one): BalancePartition => {
      const id = one.partition < 4 ? 1 : 2
      return { ...one, leader: id, replicas: [id], isr: [id], bytes: id === 1 ? GIB : 0 }
    })
    const plan = balancePlan(cluster(plain(2), partitions))
    expect([planned(plan, 'bytes'), planned(plan, 'replicas')]).toEqual([
      [2 * GIB, 2 * GIB],
      [4, 4],
    ])
  })

  it('logs have grown unevenly by 2 % since a balance -> nothing moves', () => {
    const random = seededRandom(1)
    const first = cluster(
      plain(5),
      striped(600, () => random.below(GIB)),
    )
    const balanced = applied(first, balancePlan(first))
    const grown = balanced.topics[0]!.partitions.map((one) => ({
      ...one,
      bytes: one.replicas.includes(1) ? Math.round(one.bytes * 1.02) : one.bytes,
    }))
    expect(balancePlan(cluster(plain(5), grown)).moves).toEqual([])
  })

  it('new racks -> every partition gets a replica in each', () => {
    const brokers = ['a', 'a', 'a', 'b', 'c'].map((rack, i) => broker(i + 1, { rack }))
    const plan = balancePlan(cluster(brokers, striped(6)))
    expect(planned(plan, 'replicas')).toEqual([2, 2, 2, 6, 6])
  })

  it('a new broker in one of three racks -> it shares only the load of its rack', () => {
    const brokers = ['a', 'b', 'c', 'a'].map((rack, i) => broker(i + 1, { rack }))
    expect(planned(balancePlan(cluster(brokers, striped(12))), 'replicas')).toEqual([6, 12, 12, 6])
  })

  it.each<[Partial<BalanceBroker>, number]>([
    [{ restriction: 'cordoned' }, 0],
    [{ restriction: 'fenced' }, 0],
    [{ restriction: 'full' }, 0],
    [{ replicasMax: 4 }, 4],
    [{ spareBytes: 2.5 * GIB }, 2],
  ])('the new broker has %o -> it gets %i replicas', (change, expected) => {
    const plan = balancePlan(
      cluster(
        [...plain(3), broker(4, change)],
        striped(12, () => GIB),
      ),
    )
    expect(planned(plan, 'replicas')[3]).toBe(expected)
  })

  it('only the preferred leaders are uneven -> they change, and nothing is copied', () => {
    const partitions = striped(9, () => GIB).map((one) => ({ ...one, replicas: [1, 2, 3] }))
    const plan = balancePlan(cluster(plain(3), partitions))
    expect([planned(plan, 'leaders'), plan.moves.length, copies(plan)]).toEqual([[3, 3, 3], 6, 0])
  })

  it('partitions that are offline, out of sync or moving -> stay, and a moving one counts at its target', () => {
    const [a, b, c] = striped(3)
    const move = { topic: 't0', partition: 2, leader: 3, isr: [3, 1, 2], observers: [] }
    const plan = balancePlan({
      ...cluster(plain(4), [
        { ...a!, leader: null },
        { ...b!, isr: [2, 1] },
        { ...c!, replicas: [3, 1, 2, 4] },
      ]),
      ongoingReassignments: [{ ...move, original: [3, 1, 2], target: [4, 1, 2] }],
    })
    expect(plan).toMatchObject({ moves: [], underWay: 1 })
    expect(plan.skipped.map(({ reason }) => reason)).toEqual([
      'it has no leader',
      'its replica on broker 3 is not in sync',
    ])
    expect(planned(plan, 'replicas')).toEqual([3, 3, 2, 1])
  })

  it('10,000 partitions -> even, with the fewest copies and a bounded number of passes', () => {
    let reads = 0
    const counted = striped(10_000, undefined, 6).map((one) => ({
      ...one,
      get observers(): number[] {
        reads++
        return []
      },
    }))
    const plan = balancePlan(cluster(plain(8), counted))
    expect([planned(plan, 'replicas'), copies(plan)]).toEqual([Array(8).fill(3_750), 7_500])
    expect(reads).toBeLessThan(30 * 10_000)
  })

  it('no brokers or no topics -> no moves', () => {
    expect([balancePlan(cluster([])).moves, balancePlan(cluster(plain(3))).moves]).toEqual([[], []])
  })
})

function randomCluster(random: Random): BalanceInput {
  const racks = [[null], ['a', 'b'], ['a', 'b', 'c'], ['a', 'b', null]][random.below(4)]!
  const restrictions = ['fenced', 'cordoned', 'full'] as const
  const brokers = plain(2 + random.below(8)).map(({ id }) =>
    broker(id, {
      rack: racks[random.below(racks.length)] ?? null,
      restriction: restrictions[random.below(15)] ?? null,
      replicasMax: random.below(6) === 0 ? random.below(10) : 10_000,
      spareBytes: random.below(6) === 0 ? random.below(3 * GIB) : Infinity,
    }),
  )
  const hosts = brokers.slice(0, 1 + random.below(brokers.length))
  const topics = Array.from({ length: 1 + random.below(5) }, () => {
    const bytesMax = [1, 1_000, GIB / 128, GIB][random.below(4)]!
    const factor = 1 + random.below(Math.min(4, hosts.length))
    return Array.from({ length: 1 + random.below(20) }, (_, partition): BalancePartition => {
      const free = [...hosts]
      const chosen = Array.from({ length: factor }, () => free.splice(random.below(free.length), 1)[0]!)
      const replicas = chosen.map(({ id }) => id)
      const observers = factor > 1 && random.below(5) === 0 ? [replicas[random.below(factor)]!] : []
      const isr = chosen.flatMap(({ id, restriction }) =>
        restriction === 'fenced' || observers.includes(id) ? [] : id,
      )
      return { partition, leader: isr[0] ?? null, replicas, isr, observers, bytes: random.below(bytesMax) }
    })
  })
  return cluster(brokers, ...topics)
}

describe('balancePlan on random clusters', () => {
  const cases = Array.from({ length: 400 }, (_, seed) => {
    const input = randomCluster(seededRandom(seed))
    return { seed: `seed ${seed}`, input, plan: balancePlan(input) }
  })

  it('a second run -> no moves, and the loads that the first one announced', () => {
    expect(cases.filter(({ plan }) => copies(plan) > 0).length).toBeGreaterThan(200)
    for (const { seed, input, plan } of cases) {
      const second = balancePlan(applied(input, plan))
      expect(second.moves, seed).toEqual([])
      expect(
        second.brokers.map(({ before }) => before),
        seed,
      ).toEqual(plan.brokers.map((one) => one.after))
    }
  })

  it('brokers and topics in another order -> the same plan', () => {
    for (const { seed, input, plan } of cases) {
      const reversed = { ...input, brokers: input.brokers.toReversed(), topics: input.topics.toReversed() }
      expect(balancePlan(reversed), seed).toEqual(plan)
    }
  })

  it('every move -> keeps the replica count, the observers and the rack spread, and respects restrictions', () => {
    for (const { seed, input, plan } of cases) {
      const brokerOf = (id: number): BalanceBroker => input.brokers[id - 1]!
      for (const { topic, partition, from, replicas } of plan.moves) {
        const { observers } = input.topics.find(({ name }) => name === topic)!.partitions[partition]!
        const racks = (ids: readonly number[]): number =>
          new Set(ids.filter((id) => !observers.includes(id)).map((id) => brokerOf(id).rack)).size
        const restrictions = (a: readonly number[], b: readonly number[]): unknown[] =>
          a.filter((id) => !b.includes(id)).flatMap((id) => brokerOf(id).restriction ?? [])
        expect(new Set(replicas).size, seed).toBe(from.length)
        expect(
          observers.map((id) => replicas.indexOf(id)),
          seed,
        ).toEqual(observers.map((id) => from.indexOf(id)))
        expect(racks(replicas), seed).toBeGreaterThanOrEqual(racks(from))
        expect(restrictions(replicas, from), seed).toEqual([])
        expect(
          restrictions(from, replicas).filter((one) => one !== 'full'),
          seed,
        ).toEqual([])
      }
    }
  })

  it('every broker -> stays within its replica limit and its disk space', () => {
    for (const { seed, input, plan } of cases) {
      for (const [i, { before, after }] of plan.brokers.entries()) {
        const { replicasMax, spareBytes } = input.brokers[i]!
        expect(after.replicas, seed).toBeLessThanOrEqual(Math.max(before.replicas, replicasMax))
        expect(after.bytes - before.bytes, seed).toBeLessThanOrEqual(spareBytes)
      }
    }
  })
})

describe('the input of a balance', () => {
  it("sizes -> the largest replica, or the topic's mean for a partition without a row", () => {
    const row = { partitions: 1, offsets: 0 }
    const bytesOf = sizeLookup([
      { ...row, topic: 'a', partition: 0, bytes: 70 },
      { ...row, topic: 'a', partition: 0, bytes: 50 },
      { ...row, topic: 'b', partition: 0, bytes: 50 },
      { ...row, topic: 'b', partition: 1, bytes: 150 },
    ])
    expect([bytesOf('a', 0), bytesOf('b', 3), bytesOf('absent', 0)]).toEqual([70, 100, 0])
  })

  const view = { brokerId: 1, rack: null, fenced: false, cordoned: false }
  const stats = {
    diskBytes: 100 * GIB,
    diskFreeBytes: 40 * GIB,
    isDiskFull: false,
    isRoomScarce: false,
    replicasMax: 500,
  }
  it.each([
    [stats, { restriction: null, spareBytes: 25 * GIB, replicasMax: 500 }],
    [{ ...stats, diskBytes: 1_000 * GIB }, { spareBytes: 10 * GIB }],
    [{ ...stats, isRoomScarce: true }, { restriction: 'full' }],
    [{ ...stats, diskFault: 'slow' as const }, { restriction: 'sidelined' }],
    [null, { restriction: null, spareBytes: Infinity, replicasMax: 10_000 }],
  ])('a broker with %o -> %o', (given, expected) => {
    expect(toBalanceBroker(view, given)).toMatchObject(expected)
  })
})
