// A cluster through its life: topics are created and grow, a broker is drained, and brokers join before a balance.
import { expect } from 'vitest'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { toBalanceBroker } from '../../../../src/client/admin/balance/balance-cluster.ts'
import { balancePlan } from '../../../../src/client/admin/balance/balance-plan.ts'
import { drainPlan } from '../../../../src/client/admin/drain-plan.ts'
import type { WantedReplicas } from '../../../../src/client/admin/reassign-calls.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import {
  decideCreatePartitions,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { contextOf, decided } from '../cluster-fixture.ts'
import { located } from './spread-fixtures.ts'

/** The replicas of each partition of each topic. */
export type Lists = readonly (readonly (readonly number[])[])[]

/** The highest count of a broker less the lowest: in the worst topic and in total, of replicas and of preferred leaders. */
export type Gaps = Readonly<Record<'topicReplicas' | 'replicas' | 'topicLeaders' | 'leaders', number>>

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i)

export const equalBrokers = (count: number, racks = 0): ClusterImage =>
  located(...range(count).map((i) => `${racks === 0 ? '-' : `r${i % racks}`}/h${i}`))

export function gapsOf(ids: readonly number[], topics: Lists): Gaps {
  const gap = (used: readonly number[]): number => {
    const counts = ids.map((id) => used.filter((other) => other === id).length)
    return Math.max(...counts) - Math.min(...counts)
  }
  const leadersOf = (lists: Lists[number]): number[] => lists.map(([leader]) => leader!)
  return {
    topicReplicas: Math.max(...topics.map((lists) => gap(lists.flat()))),
    replicas: gap(topics.flat(2)),
    topicLeaders: Math.max(...topics.map((lists) => gap(leadersOf(lists)))),
    leaders: gap(leadersOf(topics.flat())),
  }
}

/** @param shapes the partitions and the replication factor of each topic. Every third topic gets its partitions in two steps. */
export function created(
  empty: ClusterImage,
  shapes: readonly (readonly [number, number])[],
  random: Random,
): Lists {
  let image = empty
  for (const [i, [partitions, replicationFactor]] of shapes.entries()) {
    const name = `t${i}`
    const request = {
      name,
      partitions: i % 3 === 2 ? Math.ceil(partitions / 2) : partitions,
      replicationFactor,
      configs: [],
    }
    image = decided(image, decideCreateTopic({ ...contextOf(image), random }, request))
    if (request.partitions < partitions)
      image = decided(
        image,
        decideCreatePartitions({ ...contextOf(image), random }, { topic: name, partitions }),
      )
  }
  return [...image.topics.values()].map(({ partitions }) => partitions.map(({ replicas }) => replicas))
}

const viewsOf = (topics: Lists, bytesOf: (topic: number, partition: number) => number = () => 0) =>
  topics.map((lists, i) => ({
    name: `t${i}`,
    partitions: lists.map((replicas, partition) => {
      return {
        partition,
        replicas,
        isr: replicas,
        leader: replicas[0]!,
        observers: [],
        bytes: bytesOf(i, partition),
      }
    }),
  }))

function moved(topics: Lists, moves: readonly WantedReplicas[]): Lists {
  const wanted = new Map(moves.map(({ topic, partition, replicas }) => [`${topic}/${partition}`, replicas]))
  return topics.map((lists, i) =>
    lists.map((replicas, partition) => wanted.get(`t${i}/${partition}`) ?? replicas),
  )
}

/** Plans again after every `atOnce` moves, as the command does. */
export function drained(
  { brokers }: ClusterImage,
  topics: Lists,
  drainedBrokerId: number,
  atOnce = 10,
): Lists {
  const input = { drainedBrokerId, brokers: [...brokers.values()], ongoingReassignments: [] }
  for (let now = topics; ; ) {
    const { moves } = drainPlan({ ...input, topics: viewsOf(now) })
    if (moves.length === 0) return now
    now = moved(now, moves.slice(0, atOnce))
  }
}

export function balanced(
  { brokers }: ClusterImage,
  topics: Lists,
  bytesOf?: (topic: number, partition: number) => number,
): Lists {
  const { moves } = balancePlan({
    brokers: [...brokers.values()].map((broker) => toBalanceBroker({ ...broker, host: broker.host }, null)),
    topics: viewsOf(topics, bytesOf),
    ongoingReassignments: [],
  })
  return moved(topics, moves)
}

/** Whether a replica that the drain has moved could have gone to a broker with two fewer of its topic. */
function hasBetterTarget(ids: readonly number[], before: Lists[number], after: Lists[number]): boolean {
  const count = (id: number): number => after.filter((replicas) => replicas.includes(id)).length
  return after.some((replicas, i) => {
    const added = replicas.find((id) => !before[i]!.includes(id))
    return added !== undefined && ids.some((id) => !replicas.includes(id) && count(id) < count(added) - 1)
  })
}

export function checkLife(seed: number): void {
  const expectGaps = (step: string, gaps: Gaps, limits: readonly number[]): void => {
    for (const [i, [name, gap]] of Object.entries(gaps).entries())
      expect(gap, `seed ${seed}, ${name} after ${step}`).toBeLessThanOrEqual(limits[i]!)
  }
  const random = seededRandom(seed)
  const count = 2 + random.below(12)
  const shapeOf = (): [number, number] => [
    1 + random.below([3, 12, 30][random.below(3)]!),
    Math.min(count - 1, [1, 2, 3, 3, 3, 4][random.below(6)]!),
  ]
  // Equal topics make a bias add up, and mixed ones give it many ways to arise.
  const common = random.below(2) === 0 ? shapeOf() : null
  const shapes = range(1 + random.below(25)).map(() => common ?? shapeOf())
  const image = equalBrokers(count)
  const ids = [...image.brokers.keys()]
  const first = created(image, shapes, random)
  const leaving = 1 + random.below(count)
  const second = drained(image, first, leaving)
  const grown = equalBrokers(count + random.below(4))
  const third = balanced(grown, second)
  expect(balanced(grown, third), `seed ${seed}`).toEqual(third)
  const sizes = shapes.map(([partitions]) => range(partitions).map(() => 2 ** 30 + random.below(2 ** 28)))
  const withData = balanced(grown, second, (topic, partition) => sizes[topic]![partition]!)
  // Lanes of different sizes, and leaders that were fixed before a topic grew, leave a little more than the least possible gap.
  expectGaps('creation', gapsOf(ids, first), count < 6 ? [1, 1, 2, 3] : [2, 5, 2, 3])
  const left = ids.filter((id) => id !== leaving)
  expect(second.flat(2), `seed ${seed}`).not.toContain(leaving)
  for (const [i, lists] of second.entries())
    expect(hasBetterTarget(left, first[i]!, lists), `seed ${seed}`).toBe(false)
  // The other brokers of the drained one's lane have its partitions already, so only a balance can give them more.
  if (count < 6) expectGaps('the drain', gapsOf(left, second), [2, 2, 2, 2])
  expectGaps('the balance', gapsOf([...grown.brokers.keys()], third), [1, 1, 1, 2])
  expectGaps('a balance with data', gapsOf([...grown.brokers.keys()], withData), [1, 3, 1, 2])
}
