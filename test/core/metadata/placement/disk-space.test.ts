// Every decision that places a replica, on brokers of which some lack disk space.
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { drainPlan } from '../../../../src/client/admin/drain-plan.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { checkRoom } from '../../../../src/core/metadata/decisions/decide-move.ts'
import { decideReassign } from '../../../../src/core/metadata/decisions/decide-reassign.ts'
import {
  decideAdjustReplicas,
  decideReplicationFactor,
  obstacleTo,
} from '../../../../src/core/metadata/decisions/decide-replication-factor.ts'
import {
  decideCreatePartitions,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { reportedRoom } from '../../../../src/core/metadata/placement/broker-capacity.ts'
import { placeOnTargets } from '../../../../src/core/metadata/placement/place-existing-partitions.ts'
import { clusterOf, contextOf, decided, TOPIC, withTopic } from '../cluster-fixture.ts'
import { located, partitionsIn } from './spread-fixtures.ts'

const GIB = 2 ** 30
const NAME = `name-of-${TOPIC}`
const internalFactors = { offsets: 0, transactions: 0, timers: 0 }
const facts = {
  internalFactors,
  pausedTopics: new Set<string>(),
  isDiskFull: () => false,
  isSidelined: () => false,
  isKnownIntact: () => true,
}

/** Each partition has 10 GiB on broker 1, and `copiedGib` on broker 2. `rooms` has the GiB of the brokers from 1 on. */
function withRooms(image: ClusterImage, rooms: readonly number[], copiedGib = 0) {
  const disks = {
    reportOf: (id: number) => ({ roomBytes: rooms[id - 1]! * GIB, isLow: false, isFull: false }),
    sizesOf: () =>
      new Map([
        [1, 10 * GIB],
        [2, copiedGib * GIB],
      ]),
  }
  return { ...contextOf(image), disks, random: seededRandom(1) }
}

const onFirst = (partitions: number): ClusterImage =>
  withTopic(
    clusterOf([1, 2, 3]),
    Array.from({ length: partitions }, () => ({ replicas: [1] })),
  )
const targetsOf = (image: ClusterImage) =>
  partitionsIn(image).map(({ reassignment }) => reassignment?.target.join())

describe('new partitions', () => {
  it.each<[string, ClusterImage, number[], number, number[]]>([
    ['a disk with far less room', clusterOf([1, 2, 3]), [100, 1, 100], 2, [12, 0, 12]],
    ['a disk with somewhat less room', clusterOf([1, 2, 3]), [100, 30, 100], 2, [8, 8, 8]],
    ['a small disk that the factor needs', clusterOf([1, 2, 3]), [100, 1, 100], 3, [12, 12, 12]],
    ['a small disk alone in its rack', located('a/1', 'b/2', 'a/3'), [100, 1, 100], 2, [6, 12, 6]],
  ])('%s -> is avoided where others do as well', (_, empty, rooms, replicationFactor, expected) => {
    const request = { name: 't', partitions: 6, replicationFactor, configs: [] }
    const first = decided(empty, decideCreateTopic(withRooms(empty, rooms), request))
    const image = decided(
      first,
      decideCreatePartitions(withRooms(first, rooms), { topic: 't', partitions: 12 }),
    )
    expect(
      [1, 2, 3].map((id) => partitionsIn(image).filter(({ replicas }) => replicas.includes(id)).length),
    ).toEqual(expected)
  })

  it('a sidelined broker -> is avoided', () => {
    const context = withRooms(clusterOf([1, 2, 3]), [100, 100, 100])
    const reportOf = (id: number) => ({ ...context.disks.reportOf(id), isSidelined: id === 2 })
    const request = { name: 't', partitions: 6, replicationFactor: 2, configs: [] }
    const created = decideCreateTopic({ ...context, disks: { ...context.disks, reportOf } }, request)
    expect(partitionsIn(decided(context.image, created)).flatMap(({ replicas }) => replicas)).not.toContain(2)
  })
})

describe('a reassignment', () => {
  const toSecond = (partition: number) => ({ topic: NAME, partition, replicas: [2] })

  it('more than fits -> the rest is refused with the sizes', () => {
    const { response } = decideReassign(withRooms(onFirst(2), [0, 15, 0]), [toSecond(0), toSecond(1)])
    expect(response.partitions.map(({ error }) => error?.detail)).toEqual([
      undefined,
      expect.stringMatching(
        /needs 10.0 GiB of disk space, but broker 2 has room for 5.0 GiB after 10.0 GiB for other moves/,
      ),
    ])
  })

  it.each([
    [4, 'INVALID_REPLICA_ASSIGNMENT'],
    [6, undefined],
  ])('another has copied %i of 10 GiB -> only its rest counts: %s', (copiedGib, code) => {
    const image = decided(onFirst(2), decideReassign(contextOf(onFirst(2)), [toSecond(0)]))
    const { response } = decideReassign(withRooms(image, [0, 15, 0], copiedGib), [toSecond(1)])
    expect(response.partitions[0]!.error?.code).toBe(code)
  })
})

describe('a higher replication factor', () => {
  const request = { topic: NAME, replicationFactor: 2, validateOnly: false }
  const accepted = (rooms: readonly number[]): ClusterImage =>
    decided(onFirst(3), decideReplicationFactor(withRooms(onFirst(3), rooms), request, internalFactors))

  it('it does not fit -> refused with the sizes', () => {
    expect(() => accepted([0, 15, 15])).toThrow(
      /does not fit: .* needs 10.0 GiB of disk space, but broker 2 has room for 5.0 GiB/,
    )
  })

  it('it fits only unevenly -> the replicas go where there is room', () => {
    const image = accepted([0, 9, 30])
    expect(targetsOf(decided(image, decideAdjustReplicas(withRooms(image, [0, 9, 30]), facts)))).toEqual([
      '1,3',
      '1,3',
      '1,3',
    ])
  })

  it('only one broker has room for the larger partition -> the smaller one does not take that room', () => {
    const context = withRooms(accepted([0, 30, 30]), [0, 20, 10])
    const sizesOf = ({ partition }: { partition: number }) => new Map([[1, [10, 20, 0][partition]! * GIB]])
    const step = decideAdjustReplicas({ ...context, disks: { ...context.disks, sizesOf } }, facts)
    expect(targetsOf(decided(context.image, step)).slice(0, 2)).toEqual(['1,3', '1,2'])
  })

  it('a new replica is on a broker that gets sidelined -> it waits, and says for what', () => {
    const image = accepted([0, 30, 0])
    const moving = decided(image, decideAdjustReplicas(withRooms(image, [0, 30, 0]), facts))
    const change = { topic: moving.topics.get(TOPIC)!, replicationFactor: 2 }
    expect(obstacleTo(contextOf(moving), change, { ...facts, isSidelined: (id) => id === 2 })).toMatch(
      /waits for broker 2, which is sidelined/,
    )
  })

  it('the disks fill up afterwards -> it waits, and says for what', () => {
    const context = withRooms(accepted([0, 30, 30]), [0, 9, 8])
    expect(decideAdjustReplicas(context, facts).records).toEqual([])
    const change = { topic: context.image.topics.get(TOPIC)!, replicationFactor: 2 }
    expect(obstacleTo(context, change, facts)).toMatch(
      /needs 10.0 GiB of disk space, but broker 2 has room for 9.0 GiB, and broker 3/,
    )
  })
})

it('a move of the cluster to a node that is too small -> refused with the sizes', () => {
  const context = withRooms(onFirst(2), [0, 19, 0])
  const plan = placeOnTargets({ ...context, targets: [2], internalFactors })
  expect(() => checkRoom(context, plan)).toThrow(
    /needs 20.0 GiB of disk space, but broker 2 has room for 19.0 GiB/,
  )
})

it('a drain -> the largest partitions get the room first, and one that fits nowhere stays, with the sizes', () => {
  const image = onFirst(4)
  const { moves, stuck } = drainPlan({
    ...{ drainedBrokerId: 1, brokers: [...image.brokers.values()], topics: [...image.topics.values()] },
    ongoingReassignments: [],
    room: reportedRoom(withRooms(image, [0, 5, 10])),
    bytesOf: (_, partition) => [2, 3, 10, 11][partition]! * GIB,
  })
  expect(moves.map(({ replicas }) => replicas)).toEqual([[2], [2], [3]])
  expect(stuck).toMatchObject([
    {
      partition: 3,
      reason: expect.stringMatching(/needs 11.0 GiB of disk space, but broker 3 has room for 10.0 GiB/),
    },
  ])
})
