import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../../src/base/random.ts'
import { placeNewPartitions } from '../../../../src/core/metadata/placement/place-new-partitions.ts'
import { Tally } from '../../../../src/model/even-shares.ts'
import { clusterOf } from '../cluster-fixture.ts'

interface PlacementBroker {
  readonly brokerId: number
  readonly rack: string | null
}

interface PlacementRequest {
  readonly brokers: readonly PlacementBroker[]
  readonly partitions: number
  readonly replicationFactor: number
}

/** The first topic of a cluster. */
function placeReplicas({ brokers, partitions, replicationFactor }: PlacementRequest, random: Random) {
  const empty = clusterOf(idsOf(brokers))
  const image = {
    ...empty,
    brokers: new Map(brokers.map((one) => [one.brokerId, { ...empty.brokers.get(one.brokerId)!, ...one }])),
  }
  const wanted = {
    topic: 't',
    totalPartitionsCount: partitions,
    replicasCount: replicationFactor,
    replicationFactor,
  }
  return placeNewPartitions(
    { image, random },
    { ...wanted, minIsr: 1, existing: null },
    { replicas: new Tally(), leaders: new Tally() },
  )
}

const withoutRacks = (ids: readonly number[]): readonly PlacementBroker[] =>
  ids.map((brokerId) => ({ brokerId, rack: null }))

const idsOf = (brokers: readonly PlacementBroker[]): number[] => brokers.map(({ brokerId }) => brokerId)

const cases = fc.integer({ min: 1, max: 12 }).chain((brokers) =>
  fc.record({
    brokers: fc.constant(withoutRacks(Array.from({ length: brokers }, (_, i) => 10 * i + 3))),
    replicationFactor: fc.integer({ min: 1, max: brokers }),
    partitions: fc.integer({ min: 1, max: 200 }),
    seed: fc.integer(),
  }),
)

/** Every broker has a rack. @param sizes how many brokers there are in each. */
const inRacks = (sizes: readonly number[]): fc.Arbitrary<PlacementRequest & { readonly seed: number }> => {
  const racks = sizes.flatMap((size, rack) => Array.from({ length: size }, () => `rack ${rack}`))
  return fc.record({
    brokers: fc
      .shuffledSubarray(racks, { minLength: racks.length })
      .map((shuffled) => shuffled.map((rack, i) => ({ brokerId: 7 * i + 1, rack }))),
    replicationFactor: fc.integer({ min: 1, max: racks.length }),
    partitions: fc.integer({ min: 1, max: 60 }),
    seed: fc.integer(),
  })
}
const size = fc.integer({ min: 1, max: 4 })
const rackCases = fc.array(size, { minLength: 1, maxLength: 6 }).chain(inRacks)
const unevenRackCases = fc
  .array(size, { minLength: 2, maxLength: 6 })
  .filter((sizes) => new Set(sizes).size > 1)
  .chain(inRacks)
const evenRackCases = fc
  .tuple(size, fc.integer({ min: 1, max: 5 }))
  .chain(([each, racks]) => inRacks(Array.from({ length: racks }, () => each)))

function counts(brokers: readonly number[], used: readonly number[]): readonly number[] {
  return brokers.map((brokerId) => used.filter((other) => other === brokerId).length)
}

const spread = (numbers: readonly number[]): number => Math.max(...numbers) - Math.min(...numbers)

/** How many of the replicas each rack has, and how many brokers. */
function perRack(brokers: readonly PlacementBroker[], replicas: readonly number[]) {
  const racks = [...new Set(brokers.map(({ rack }) => rack))]
  return racks.map((name) => {
    const members = idsOf(brokers.filter(({ rack }) => rack === name))
    return { brokers: members.length, replicas: replicas.filter((id) => members.includes(id)).length }
  })
}

/** The striping without racks in its plainest form. */
function striped({ brokers, partitions, replicationFactor }: PlacementRequest, seed: number): number[][] {
  const random = seededRandom(seed)
  const ids = idsOf(brokers).sort((a, b) => a - b)
  const first = random.below(ids.length)
  const distance = random.below(ids.length)
  return Array.from({ length: partitions }, (_, partition) => {
    const leader = first + partition
    const round = distance + Math.floor(partition / ids.length)
    const followers = Array.from(
      { length: replicationFactor - 1 },
      (__, follower) => leader + 1 + ((round + follower) % (ids.length - 1)),
    )
    return [leader, ...followers].map((at) => ids[at % ids.length]!)
  })
}

describe('placement', () => {
  it('every partition gets as many different brokers of the list as it has replicas', () => {
    fc.assert(
      fc.property(fc.oneof(cases, rackCases), ({ seed, ...placement }) => {
        const placed = placeReplicas(placement, seededRandom(seed))
        expect(placed.length).toBe(placement.partitions)
        for (const replicas of placed) {
          expect(new Set(replicas).size).toBe(placement.replicationFactor)
          expect(replicas.length).toBe(placement.replicationFactor)
          expect(replicas.every((brokerId) => idsOf(placement.brokers).includes(brokerId))).toBe(true)
        }
      }),
      { seed: 7 },
    )
  })

  it('leaders differ by at most one between brokers; whole rounds spread all replicas evenly', () => {
    fc.assert(
      fc.property(fc.oneof(cases, evenRackCases), ({ seed, ...placement }) => {
        const { partitions, replicationFactor } = placement
        const brokers = idsOf(placement.brokers)
        const placed = placeReplicas(placement, seededRandom(seed))
        const leaders = placed.map((replicas) => replicas[0]!)
        expect(spread(counts(brokers, leaders))).toBeLessThanOrEqual(1)
        const isWhole = partitions % brokers.length === 0
        expect(spread(counts(brokers, placed.flat()))).toBeLessThanOrEqual(isWhole ? 0 : replicationFactor)
      }),
      { seed: 7, numRuns: 300 },
    )
  })

  it('the start differs from seed to seed, so that small topics do not all land on the first broker', () => {
    const placement = { brokers: withoutRacks([1, 2, 3]), partitions: 1, replicationFactor: 1 }
    const placed = Array.from({ length: 50 }, (_, seed) => placeReplicas(placement, seededRandom(seed)))
    expect(new Set(placed.flat(2))).toEqual(new Set([1, 2, 3]))
  })

  it('a broker shares its partitions evenly with all others', () => {
    const brokers = [1, 2, 3, 4, 5]
    const placement = { brokers: withoutRacks(brokers), partitions: 20, replicationFactor: 2 }
    const placed = placeReplicas(placement, seededRandom(4))
    for (const id of brokers) {
      const others = brokers.filter((other) => other !== id)
      expect(
        spread(counts(others, placed.filter((replicas) => replicas.includes(id)).flat())),
      ).toBeLessThanOrEqual(2)
    }
  })

  it('three brokers and three replicas -> the round-robin of Kafka', () => {
    for (let seed = 0; seed < 30; seed++) {
      const placement = { brokers: withoutRacks([1, 2, 3]), partitions: 1 + seed, replicationFactor: 3 }
      expect(placeReplicas(placement, seededRandom(seed))).toEqual(striped(placement, seed))
    }
  })
})

describe('placement with racks', () => {
  it('the n replicas of any partition are in min(n, racks) racks, and as evenly as these allow', () => {
    fc.assert(
      fc.property(rackCases, ({ seed, ...placement }) => {
        const crowded = placeReplicas(placement, seededRandom(seed)).filter((replicas) => {
          const racks = perRack(placement.brokers, replicas)
          const most = Math.max(...racks.map((rack) => rack.replicas))
          const isSpread =
            racks.filter((rack) => rack.replicas > 0).length === Math.min(replicas.length, racks.length)
          return !isSpread || racks.some((rack) => rack.replicas < Math.min(rack.brokers, most - 1))
        })
        expect(crowded).toEqual([])
      }),
      { seed: 8, numRuns: 300 },
    )
  })

  it('racks of any sizes -> leaders differ by at most one between brokers', () => {
    fc.assert(
      fc.property(rackCases, ({ seed, ...placement }) => {
        const leaders = placeReplicas(placement, seededRandom(seed)).map((replicas) => replicas[0]!)
        expect(spread(counts(idsOf(placement.brokers), leaders))).toBeLessThanOrEqual(1)
      }),
      { seed: 9 },
    )
  })

  it('racks of different sizes -> brokers of one rack differ by at most two replicas, however many partitions there are', () => {
    fc.assert(
      fc.property(unevenRackCases, ({ seed, ...placement }) => {
        const placed = placeReplicas(placement, seededRandom(seed)).flat()
        const racks = new Set(placement.brokers.map(({ rack }) => rack))
        const worst = [...racks].map((name) => {
          const members = placement.brokers.filter(({ rack }) => rack === name)
          return spread(counts(idsOf(members), placed))
        })
        expect(Math.max(...worst)).toBeLessThanOrEqual(2)
      }),
      { seed: 13, numRuns: 500 },
    )
  })

  it('one broker of nine is away -> the load goes to the others as evenly as racks allow', () => {
    const brokers = [1, 2, 3, 4, 5, 6, 7, 8].map((brokerId) => ({ brokerId, rack: `rack ${brokerId % 3}` }))
    const placement = { brokers, partitions: 96, replicationFactor: 3 }
    const placed = placeReplicas(placement, seededRandom(6)).flat()
    // Racks 1 and 2 have three brokers, rack 0 has two, and each rack has one replica of each partition.
    expect(counts([1, 4, 7, 2, 5, 8, 3, 6], placed)).toEqual([32, 32, 32, 32, 32, 32, 48, 48])
  })

  it('the same draws -> the same placement, in whatever order the brokers are named', () => {
    fc.assert(
      fc.property(rackCases, ({ seed, ...placement }) => {
        const turned = { ...placement, brokers: placement.brokers.toReversed() }
        expect(placeReplicas(turned, seededRandom(seed))).toEqual(
          placeReplicas(placement, seededRandom(seed)),
        )
      }),
      { seed: 10 },
    )
  })

  it('no broker, or not every broker, has one, all are in one, or none shares one -> as without racks', () => {
    const namings: readonly ((i: number) => string | null)[] = [
      () => null,
      (i) => (i === 0 ? null : `rack ${i % 2}`),
      () => 'the only one',
      (i) => `rack ${100 - i}`,
    ]
    fc.assert(
      fc.property(cases, fc.constantFrom(...namings), ({ seed, ...placement }, rackOf) => {
        const brokers = placement.brokers.map(({ brokerId }, i) => ({ brokerId, rack: rackOf(i) }))
        expect(placeReplicas({ ...placement, brokers }, seededRandom(seed))).toEqual(
          placeReplicas(placement, seededRandom(seed)),
        )
      }),
      { seed: 11, numRuns: 300 },
    )
  })

  it('two racks of three brokers -> a broker shares partitions with every broker of the other rack', () => {
    const brokers = [1, 2, 3, 4, 5, 6].map((brokerId) => ({ brokerId, rack: brokerId < 4 ? 'a' : 'b' }))
    const placement = { brokers, partitions: 18, replicationFactor: 2 }
    const placed = placeReplicas(placement, seededRandom(4))
    expect(counts([4, 5, 6], placed.filter((replicas) => replicas.includes(1)).flat())).toEqual([2, 2, 2])
  })
})
