// Whether the console offers a drain, and what it shows about a broker's replicas.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type DrainState, drainBlocker, plannedMoves } from '../../console/brokers/drain-review.ts'
import { replicaRows, type TopicPlacement, totalBytes } from '../../console/brokers/replica-rows.ts'
import { drainPlan } from '../../src/client/admin/drain-plan.ts'
import type { OngoingReassignment } from '../../src/client/admin/reassign-calls.ts'
import { DiskRoom } from '../../src/model/disk-space.ts'

type Broker = DrainState['brokers'][number] & { readonly isFull?: boolean }
type Partition = TopicPlacement['partitions'][number]

/** The state of draining broker 1. Brokers are numbered from 1, and the partitions are those of `orders`. */
function stateOf(
  brokerChanges: readonly Partial<Broker>[],
  partitionChanges: readonly Partial<Partition>[] = [{}],
  ongoingReassignments: readonly OngoingReassignment[] = [],
): DrainState {
  const brokers = brokerChanges.map((change, i) => ({
    ...{ brokerId: i + 1, fenced: false, cordoned: false, rack: null },
    ...change,
  }))
  const partitions = partitionChanges.map((change, partition) => ({
    ...{ partition, leader: 2, replicas: [1, 2, 3], isr: [1, 2, 3], observers: [] },
    ...change,
  }))
  const topics = [{ name: 'orders', partitions }]
  const full = brokers.filter(({ isFull }) => isFull).map(({ brokerId }) => brokerId)
  const room = new DiskRoom(new Map(full.map((id) => [id, { roomBytes: 0, isLow: true, isFull: true }])))
  const plan = drainPlan({ drainedBrokerId: 1, room, brokers, topics, ongoingReassignments })
  return { broker: 1, brokers, plan, replicas: replicaRows(1, topics) }
}

const [UP, DOWN, CORDONED, FULL] = [{}, { fenced: true }, { cordoned: true }, { isFull: true }]

describe('the review of a drain', () => {
  const move = {
    topic: 'orders',
    partition: 0,
    leader: 2,
    isr: [1, 2, 3],
    original: [1, 2, 3],
    observers: [],
  }

  it.each<[string, DrainState, RegExp]>([
    [
      'three brokers, three replicas',
      stateOf([UP, UP, UP]),
      /^1 replica cannot move. Every broker already hosts orders\/0. Add/,
    ],
    [
      'only some replicas can move',
      stateOf([UP, UP, UP], [{ replicas: [1, 2] }, {}]),
      /already hosts orders\/1/,
    ],
    [
      'the targets are down or cordoned',
      stateOf([UP, UP, UP, DOWN, CORDONED]),
      /broker 4 is down, broker 5 is cordoned/,
    ],
    [
      'the only replica is on the dead broker',
      stateOf([DOWN, UP], [{ replicas: [1], leader: null }]),
      /orders\/0 is offline/,
    ],
    ['another replica is down', stateOf([UP, UP, DOWN, UP]), /Broker 3 is down and also hosts orders\/0/],
    [
      'the target has a full disk',
      stateOf([UP, UP, UP, FULL]),
      /orders\/0: it needs 0 bytes of disk space, but the disk of broker 4 is full/,
    ],
    [
      'another move keeps the broker',
      stateOf([UP, UP, UP, UP, UP], [{ replicas: [1, 2, 3, 4] }], [{ ...move, target: [1, 2, 4] }]),
      /orders\/0: it moves to \[1, 2, 4\] already/,
    ],
  ])('%s -> the reason', (_, state, reason) => {
    expect(drainBlocker(state)).toMatch(reason)
  })

  it.each<[string, DrainState]>([
    ['a fourth broker', stateOf([UP, UP, UP, UP])],
    ['three brokers, two replicas', stateOf([UP, UP, UP], [{ replicas: [1, 2] }])],
    ['the drained broker is down, or full', stateOf([{ ...DOWN, ...FULL }, UP, UP, UP])],
    ['an observer is down', stateOf([UP, UP, DOWN, UP], [{ observers: [3] }])],
    ['an unrelated broker is down', stateOf([UP, UP, UP, UP, DOWN])],
    [
      'its last move is in progress',
      stateOf([CORDONED, UP, UP, UP], [{ replicas: [1, 2, 3, 4] }], [{ ...move, target: [4, 2, 3] }]),
    ],
  ])('%s -> no obstacle', (_, state) => {
    expect(drainBlocker(state)).toBeNull()
  })

  it.each([
    ['a', false],
    ['b', true],
  ])('the only broker of rack a is drained to rack %s -> loses a rack: %s', (rack, losesRack) => {
    const state = stateOf(['a', 'b', 'c', rack].map((name) => ({ rack: name })))
    expect(plannedMoves(state)).toEqual([{ name: 'orders/0', target: 4, bytes: null, losesRack }])
  })

  it('any cluster without an obstacle -> every replica moves, and only to brokers that can finish the move', () => {
    const brokers = fc.array(fc.constantFrom<Partial<Broker>>(UP, UP, UP, DOWN, CORDONED, FULL), {
      minLength: 5,
      maxLength: 5,
    })
    const partitions = fc.array(
      fc.record({ replicas: fc.shuffledSubarray([1, 2, 3, 4, 5], { minLength: 1 }) }),
      { maxLength: 3 },
    )
    const property = fc.property(brokers, partitions, (brokerChanges, partitionChanges) => {
      const state = stateOf(brokerChanges, partitionChanges)
      fc.pre(drainBlocker(state) === null)
      expect(plannedMoves(state).map(({ name }) => name)).toEqual(state.replicas.map(({ name }) => name))
      for (const { target } of plannedMoves(state)) expect(brokerChanges[target - 1]).toBe(UP)
      for (const id of state.plan.moves.flatMap(({ replicas }) => replicas!))
        expect(brokerChanges[id - 1]).not.toBe(DOWN)
    })
    fc.assert(property, { seed: 31, numRuns: 300 })
  })
})

describe("a broker's replicas", () => {
  it('each role and state -> a row; a replica without a size -> no total', () => {
    const changes = [
      { leader: 1 },
      {},
      { isr: [2] },
      { isr: [2], observers: [1] },
      { leader: null },
      { replicas: [2] },
    ]
    const rows = stateOf([UP], changes).replicas
    expect(rows.map(({ name, role, state }) => `${name} ${role} ${state}`)).toEqual([
      'orders/0 leader in sync',
      'orders/1 follower in sync',
      'orders/2 follower out of sync',
      'orders/3 observer asynchronous',
      'orders/4 follower offline',
    ])
    const topics = [{ name: 'orders', partitions: rows.slice(0, 2) }]
    const total = (...partitions: number[]): number | null =>
      totalBytes(
        replicaRows(
          1,
          topics,
          partitions.map((partition) => ({ topic: 'orders', partition, bytes: 5 })),
        ),
      )
    expect([total(0, 1), total(0)]).toEqual([10, null])
  })
})
