// Every decision that places a replica, against an exhaustive search for the best spread.
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { drainPlan } from '../../../../src/client/admin/drain-plan.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  withFewerReplicas,
  withMoreReplicas,
} from '../../../../src/core/metadata/placement/place-existing-partitions.ts'
import { topologyOf } from '../../../../src/model/replica-spread.ts'
import { shuffled } from '../../../../src/testing/process/random-choices.ts'
import { withTopic } from '../cluster-fixture.ts'
import {
  best,
  checkBalance,
  checkNewPartitions,
  create,
  located,
  partitionsIn,
  planFor,
  problems,
  randomBrokers,
  sharing,
  subsets,
} from './spread-fixtures.ts'

const hostsOf = (image: ClusterImage, ids: readonly number[]): number =>
  new Set(ids.map((id) => image.brokers.get(id)!.host)).size

describe('new partitions', () => {
  it('any racks, hosts and outages -> the best spread of the synchronous replicas that leaves the partition writable', () =>
    checkNewPartitions(100))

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

  it('one machine, where one broker does not name it -> that broker gets no more than its share', () => {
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
        compare: (a: number, b: number) => ids.indexOf(a) - ids.indexOf(b),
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

  it('a partition is too large for the better broker -> the balance says so', () => {
    const { moves, skipped } = planFor(onOneAndTwo('a/1', 'a/1', 'b/2'), new Map(), 999)
    expect(moves).toEqual([])
    expect(skipped).toEqual([
      { topic: 't', partition: 0, reason: expect.stringContaining('lack disk space') },
    ])
  })

  it('any layout, also with unknown racks and hosts -> no warning after the balance', () => checkBalance(80))
})
