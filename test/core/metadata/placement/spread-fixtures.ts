import { expect } from 'vitest'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { toBalanceBroker } from '../../../../src/client/admin/balance/balance-cluster.ts'
import { balancePlan } from '../../../../src/client/admin/balance/balance-plan.ts'
import { spreadProblems } from '../../../../src/controller/controller-problems.ts'
import {
  type BrokerImage,
  type ClusterImage,
  nonObserverReplicas,
  type PartitionImage,
} from '../../../../src/core/metadata/cluster-image.ts'
import {
  type CreateTopic,
  decideCreatePartitions,
  decideCreateTopic,
} from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { shuffled } from '../../../../src/testing/process/random-choices.ts'
import { clusterOf, contextOf, decided, withTopic } from '../cluster-fixture.ts'

type Limits = ReadonlyMap<number, number>

/** Brokers from 1 on, each written as `rack/host`. `-` is unknown, and a last part of `down` or `cordoned` is its state. */
export function located(...places: readonly string[]): ClusterImage {
  const image = clusterOf(places.map((_, i) => i + 1))
  const brokers = places.map((place, i): [number, BrokerImage] => {
    const [rack, host, state] = place.split('/')
    const where = { rack: rack === '-' ? null : rack!, host: host === '-' ? undefined : host }
    const flags = { fenced: state === 'down', cordoned: state === 'cordoned' }
    return [i + 1, { ...image.brokers.get(i + 1)!, ...where, ...flags }]
  })
  return { ...image, brokers: new Map(brokers) }
}

export function create(
  image: ClusterImage,
  fields: Partial<CreateTopic>,
  replicasMax?: Limits,
): ClusterImage {
  const context = { ...contextOf(image), random: seededRandom(3), replicasMax }
  const request = { name: 't', partitions: 12, replicationFactor: 3, configs: [], ...fields }
  return decided(image, decideCreateTopic(context, request))
}

export const partitionsIn = (image: ClusterImage): readonly PartitionImage[] =>
  [...image.topics.values()][0]!.partitions

/** The pairs of replicas in one rack, times 100, plus those on one host. */
export function sharing(image: ClusterImage, ids: readonly number[]): number {
  const brokers = ids.map((id) => image.brokers.get(id)!)
  const pairs = brokers.flatMap((a, i) => brokers.slice(i + 1).map((b) => [a, b] as const))
  return pairs.reduce((sum, [a, b]) => sum + 100 * Number(a.rack === b.rack) + Number(a.host === b.host), 0)
}

export function subsets(ids: readonly number[], size: number): readonly (readonly number[])[] {
  if (size === 0) return [[]]
  return ids.flatMap((id, i) => subsets(ids.slice(i + 1), size - 1).map((rest) => [id, ...rest]))
}

export const best = (image: ClusterImage, choices: readonly (readonly number[])[]): number =>
  Math.min(...choices.map((ids) => sharing(image, ids)))

export function randomBrokers(random: Random, states: readonly string[]): ClusterImage {
  const racks = random.below(4)
  const hosts = 1 + random.below(6)
  const places = Array.from({ length: 4 + random.below(5) }, (_, i) => {
    const host = random.below(hosts)
    const state = i === 0 ? '' : states[random.below(states.length)]
    return `${racks === 0 ? '-' : `r${host % racks}`}/h${host}/${state}`
  })
  return located(...places)
}

export function problems(
  image: ClusterImage,
  replicasMax: Limits = new Map(),
  fullDisk = -1,
): readonly string[] {
  return spreadProblems(image, { replicasMax, isDiskFull: (id) => id === fullDisk }).map(
    ({ message }) => message,
  )
}

export function planFor(
  image: ClusterImage,
  limits: Limits,
  spareBytes = Number.POSITIVE_INFINITY,
  bytesOf = () => 1_000,
) {
  return balancePlan({
    brokers: [...image.brokers.values()].map((broker) => ({
      ...toBalanceBroker({ ...broker, host: broker.host }, null),
      replicasMax: limits.get(broker.brokerId) ?? 10_000,
      spareBytes,
    })),
    topics: [{ name: 't', partitions: partitionsIn(image).map((one) => ({ ...one, bytes: bytesOf() })) }],
    ongoingReassignments: [],
  })
}

export function checkNewPartitions(seedCount: number): void {
  for (let seed = 0; seed < seedCount; seed++) {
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
}

export function checkBalance(seedCount: number): void {
  let warned = 0
  for (let seed = 0; seed < seedCount; seed++) {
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
  expect(warned).toBeGreaterThan((seedCount * 3) / 8)
}
