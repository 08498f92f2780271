// Every decision that places a replica, against an exhaustive search for the best spread.
import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { balancePlan } from '../../../../src/client/admin/balance/balance-plan.ts'
import { toBalanceBroker } from '../../../../src/client/admin/balance/read-balance-input.ts'
import { drainPlan } from '../../../../src/client/admin/drain-plan.ts'
import { spreadProblems } from '../../../../src/controller/spread-problems.ts'
import {
  type BrokerImage,
  type ClusterImage,
  nonObserverReplicas,
  type PartitionImage,
} from '../../../../src/core/metadata/cluster-image.ts'
import { decideCreatePartitions } from '../../../../src/core/metadata/decisions/decide-create-partitions.ts'
import {
  type CreateTopic,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-create-topic.ts'
import {
  withFewerReplicas,
  withMoreReplicas,
} from '../../../../src/core/metadata/placement/resize-replicas.ts'
import { topologyOf } from '../../../../src/model/replica-spread.ts'
import { shuffled } from '../../../../src/testing/process/random-choices.ts'
import { clusterOf, contextOf, decided, withTopic } from '../cluster-fixture.ts'

type Limits = ReadonlyMap<number, number>

/** Brokers from 1 on, each written as `rack/host`. `-` is unknown, and a last part of `down` or `cordoned` is its state. */
function located(...places: readonly string[]): ClusterImage {
  const image = clusterOf(places.map((_, i) => i + 1))
  const brokers = places.map((place, i): [number, BrokerImage] => {
    const [rack, host, state] = place.split('/')
    const where = { rack: rack === '-' ? null : rack!, host: host === '-' ? undefined : host }
    const flags = { fenced: state === 'down', cordoned: state === 'cordoned' }
    return [i + 1, { ...image.brokers.get(i + 1)!, ...where, ...flags }]
  })
  return { ...image, brokers: new Map(brokers) }
}

function create(image: ClusterImage, fields: Partial<CreateTopic>, replicasMax?: Limits): ClusterImage {
  const context = { ...contextOf(image), random: seededRandom(3), replicasMax }
  const request = { name: 't', partitions: 12, replicationFactor: 3, configs: [], ...fields }
  return decided(image, decideCreateTopic(context, request))
}

const partitionsIn = (image: ClusterImage): readonly PartitionImage[] =>
  [...image.topics.values()][0]!.partitions
const hostsOf = (image: ClusterImage, ids: readonly number[]): number =>
  new Set(ids.map((id) => image.brokers.get(id)!.host)).size

/** The pairs of replicas in one rack, times 100, plus those on one host. */
function sharing(image: ClusterImage, ids: readonly number[]): number {
  const brokers = ids.map((id) => image.brokers.get(id)!)
  const pairs = brokers.flatMap((a, i) => brokers.slice(i + 1).map((b) => [a, b] as const))
  return pairs.reduce((sum, [a, b]) => sum + 100 * Number(a.rack === b.rack) + Number(a.host === b.host), 0)
}

function subsets(ids: readonly number[], size: number): readonly (readonly number[])[] {
  if (size === 0) return [[]]
  return ids.flatMap((id, i) => subsets(ids.slice(i + 1), size - 1).map((rest) => [id, ...rest]))
}

const best = (image: ClusterImage, choices: readonly (readonly number[])[]): number =>
  Math.min(...choices.map((ids) => sharing(image, ids)))

function randomBrokers(random: Random, states: readonly string[]): ClusterImage {
  const racks = random.below(4)
  const hosts = 1 + random.below(6)
  const places = Array.from({ length: 4 + random.below(5) }, (_, i) => {
    const host = random.below(hosts)
    const state = i === 0 ? '' : states[random.below(states.length)]
    return `${racks === 0 ? '-' : `r${host % racks}`}/h${host}/${state}`
  })
  return located(...places)
}

function problems(image: ClusterImage, replicasMax: Limits = new Map(), fullDisk = -1): readonly string[] {
  return spreadProblems(image, { replicasMax, isDiskFull: (id) => id === fullDisk }).map(
    ({ message }) => message,
  )
}

describe('new partitions', () => {
  it('any racks, hosts and outages -> the best spread of the synchronous replicas that leaves the partition writable', () => {
    for (let seed = 0; seed < 600; seed++) {
      const random = seededRandom(seed)
      const image = randomBrokers(random, ['', '', 'down'])
      const ids = [...image.brokers.keys()]
      const replicationFactor = 1 + random.below(4)
      const observers = random.below(Math.min(2, ids.length - replicationFactor + 1))
      const minIsr = 1 + random.below(replicationFactor)
      const configs = [{ name: 'min.insync.replicas', value: String(minIsr) }]
      const created = create(image, { partitions: 4, replicationFactor, observers, configs })
      const grown = decided(
        created,
        decideCreatePartitions({ ...contextOf(created), random }, { topic: 't', partitions: 9 }),
      )
      const live = (some: readonly number[]): number[] => some.filter((id) => !image.brokers.get(id)!.fenced)
      const needed = Math.min(minIsr, live(ids).length)
      const allowed = subsets(ids, replicationFactor).filter((some) => live(some).length >= needed)
      const least = best(image, allowed)
      const liveMax = Math.max(
        ...allowed.filter((some) => sharing(image, some) === least).map((some) => live(some).length),
      )
      for (const partition of partitionsIn(grown)) {
        const synchronous = nonObserverReplicas(partition)
        expect([sharing(image, synchronous), partition.isr.length], `seed ${seed}`).toEqual([least, liveMax])
        expect(partition.isr).toEqual(live(synchronous))
        expect(partition.isr).toContain(partition.leader)
        expect(new Set(partition.replicas).size).toBe(replicationFactor + observers)
      }
    }
  })

  it.each([
    ['no broker has a rack', () => '-'],
    ['one broker lacks its rack', (i: number) => (i === 6 ? '-' : `r${i % 3}`)],
    ['one machine lacks its rack', (i: number) => (i % 3 === 0 ? '-' : `r${i % 3}`)],
    ['all are in one rack', () => 'r'],
  ])(
    'four brokers on each of three machines, %s -> three machines and even loads, also while one is down',
    (_, rackOf) => {
      for (const down of [-1, 0, 1]) {
        const places = Array.from(
          { length: 12 },
          (__, i) => `${rackOf(i)}/h${i % 3}/${i % 3 === down ? 'down' : ''}`,
        )
        const image = create(located(...places), { partitions: 48 })
        const lists = partitionsIn(image).map(({ replicas }) => replicas)
        expect(lists.map((replicas) => hostsOf(image, replicas))).toEqual(lists.map(() => 3))
        for (const id of image.brokers.keys())
          expect(lists.flat().filter((one) => one === id)).toHaveLength(12)
      }
    },
  )

  it('a broker lacks its rack, and its neighbour has one -> the racks still count', () => {
    const image = create(located('a/1', '-/1', 'a/2', 'a/3', 'b/4'), { replicationFactor: 2 })
    for (const { replicas } of partitionsIn(image)) expect(replicas).toContain(5)
  })

  it('one machine, where one broker is too old to name it -> that broker gets no more than its share', () => {
    const image = create(located('-/h', '-/h', '-/h', '-/-'), {})
    expect(partitionsIn(image).filter(({ replicas }) => replicas.includes(4))).toHaveLength(9)
  })

  it('a broker reaches its limit -> the others take the rest; all reach it -> refused', () => {
    const image = located('a/1', 'b/2', 'c/3', 'c/4')
    const lists = partitionsIn(create(image, {}, new Map([[3, 2]]))).map(({ replicas }) => replicas)
    expect([1, 2, 3, 4].map((id) => lists.flat().filter((one) => one === id).length)).toEqual([12, 12, 2, 10])
    expect(() =>
      create(
        image,
        {},
        new Map([
          [3, 2],
          [4, 9],
        ]),
      ),
    ).toThrow(/would host \d+ replicas, but its memory limit/)
  })

  it('a manual assignment on one host -> accepted as it is', () => {
    const image = create(located('-/a', '-/a', '-/b'), {
      partitions: 1,
      replicationFactor: null,
      assignments: [[2, 1]],
    })
    expect(partitionsIn(image)[0]!.replicas).toEqual([2, 1])
  })
})

describe('existing partitions', () => {
  it('more replicas, fewer replicas and a drain -> the best spread that keeps what must stay', () => {
    for (let seed = 0; seed < 300; seed++) {
      const random = seededRandom(seed)
      const empty = randomBrokers(random, [''])
      const ids = shuffled(random, [...empty.brokers.keys()])
      const [replicas, rest] = [ids.slice(0, 3), ids.slice(3)]
      const image = withTopic(empty, [{ replicas }])
      const brokers = [...image.brokers.values()]
      const partition = partitionsIn(image)[0]!
      const resize = {
        image,
        topology: topologyOf(brokers),
        partition,
        loads: new Map(ids.map((id) => [id, random.below(9)])),
      }
      const added = Math.min(2, rest.length)
      const topics = [...image.topics.values()]
      const drain = drainPlan({ drainedBrokerId: replicas[0]!, brokers, topics, ongoingReassignments: [] })
      const outcomes = [
        withMoreReplicas({ ...resize, replicationFactor: 3 + added, candidates: rest }),
        withFewerReplicas({ ...resize, replicationFactor: 2, candidates: replicas }),
        drain.moves[0]!.replicas!,
      ]
      expect(
        outcomes.map((outcome) => sharing(image, outcome)),
        `seed ${seed}`,
      ).toEqual([
        best(
          image,
          subsets(rest, added).map((more) => [...replicas, ...more]),
        ),
        best(image, subsets(replicas, 2)),
        best(
          image,
          rest.map((id) => [id, ...replicas.slice(1)]),
        ),
      ])
    }
  })

  it('a drain whose best target is at its limit -> the next best; all are -> stays, with the remedy', () => {
    const image = withTopic(located('-/a', '-/b', '-/c', '-/b'), [
      { replicas: [1, 2] },
      { replicas: [1, 2] },
      { replicas: [1, 2] },
    ])
    const { moves, stuck } = drainPlan({
      drainedBrokerId: 1,
      brokers: [...image.brokers.values()],
      topics: [...image.topics.values()],
      ongoingReassignments: [],
      replicasMax: new Map([
        [3, 1],
        [4, 1],
      ]),
    })
    expect(moves.map(({ replicas }) => replicas)).toEqual([
      [3, 2],
      [4, 2],
    ])
    expect(stuck).toEqual([
      { topic: expect.any(String), partition: 2, reason: expect.stringContaining('limit of replicas') },
    ])
  })
})

describe('health and the balance', () => {
  const onOneAndTwo = (...places: readonly string[]): ClusterImage =>
    create(located(...places), { partitions: 1, replicationFactor: null, assignments: [[1, 2]] })

  it.each([
    [['a/1', 'a/2', 'b/3'], ['1 partition of t has more replicas in one rack than necessary']],
    [['-/1', '-/1', '-/2'], ['1 partition of t has more replicas on one host than necessary']],
    [['a/1', 'a/1', 'a/2'], ['1 partition of t has more replicas on one host than necessary']],
    [['-/1', '-/1', '-/1'], []],
    [['-/1', '-/1', '-/-'], []],
    [['-/-', '-/-', '-/2'], []],
    [['a/1', 'a/1', 'b/2/cordoned'], []],
    [['a/1', 'a/1', 'b/2/down'], []],
    [['a/1', 'a/1/down', 'b/2'], []],
    [['a/1', 'a/2', '-/3'], [expect.stringMatching(/^Broker 3 has no broker.rack/)]],
  ])('replicas on the first two of %j -> %j', (places, messages) => {
    expect(problems(onOneAndTwo(...places))).toEqual(messages)
  })

  it('the better broker is a standby, at its limit or out of disk space -> no warning', () => {
    const image = onOneAndTwo('a/1', 'a/1', 'b/2')
    const standby = new Map(image.brokers).set(3, { ...image.brokers.get(3)!, isStandby: true })
    expect(problems({ ...image, brokers: standby })).toEqual([])
    expect(problems(image, new Map([[3, 0]]))).toEqual([])
    expect(problems(image, new Map(), 3)).toEqual([])
  })

  function planFor(image: ClusterImage, limits: Limits, spareBytes = Number.POSITIVE_INFINITY) {
    return balancePlan({
      brokers: [...image.brokers.values()].map((broker) => ({
        ...toBalanceBroker({ ...broker, host: broker.host }, null),
        replicasMax: limits.get(broker.brokerId) ?? 10_000,
        spareBytes,
      })),
      topics: [{ name: 't', partitions: partitionsIn(image).map((one) => ({ ...one, bytes: 1_000 })) }],
      ongoingReassignments: [],
    })
  }

  it('a partition is too large for the better broker -> the balance says so', () => {
    const { moves, skipped } = planFor(onOneAndTwo('a/1', 'a/1', 'b/2'), new Map(), 999)
    expect(moves).toEqual([])
    expect(skipped).toEqual([
      { topic: 't', partition: 0, reason: expect.stringContaining('lack disk space') },
    ])
  })

  it('any layout, also with unknown racks and hosts -> no warning after the balance', () => {
    let warned = 0
    for (let seed = 0; seed < 400; seed++) {
      const random = seededRandom(seed)
      const known = randomBrokers(random, ['', '', '', '', '', 'down', 'cordoned'])
      const unknown = [{}, {}, { rack: null }, { host: undefined }][random.below(4)]
      const empty = {
        ...known,
        brokers: new Map(known.brokers).set(2, { ...known.brokers.get(2)!, ...unknown }),
      }
      const ids = [...empty.brokers.keys()]
      const limits = new Map([[1 + random.below(ids.length), random.below(8)]])
      const lists = Array.from({ length: 10 }, () => [
        1,
        ...shuffled(random, ids.slice(1)).slice(0, 1 + random.below(3)),
      ])
      const observersOf = (partition: number): number[] => (partition === 0 ? lists[0]!.slice(-1) : [])
      const imageOf = (all: readonly (readonly number[])[]): ClusterImage =>
        withTopic(
          empty,
          all.map((replicas, partition) => {
            const observers = observersOf(partition)
            const isr = replicas.filter((id) => !empty.brokers.get(id)!.fenced && !observers.includes(id))
            return { replicas, isr, observers }
          }),
        )
      const warnings = (image: ClusterImage): readonly string[] =>
        problems(image, limits).filter((message) => message.includes('than necessary'))
      if (warnings(imageOf(lists)).length > 0) warned++
      const { moves } = planFor(imageOf(lists), limits)
      const after = lists.map(
        (replicas, i) => moves.find(({ partition }) => partition === i)?.replicas ?? replicas,
      )
      expect(warnings(imageOf(after)), `seed ${seed}`).toEqual([])
    }
    expect(warned).toBeGreaterThan(150)
  })
})
