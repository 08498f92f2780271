// The plan of a seed with one half-broken node, or with a condition that must not be taken for one. Timeouts keep their defaults.
import type { Random } from '../../../src/base/random.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { ProblemCode } from '../../../src/model/problems.ts'
import { randomChance, randomElement, randomIntBetween } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { APPLICATION_HOST } from '../slow/slowness.ts'
import { closePort, HANGING_CALLS, hangDisk, slowDisk, starve } from './gray-faults.ts'

/** What the cluster must do about a fault. */
export interface Expectation {
  readonly lastsMs: number
  /** `pause`: every feature goes on after a short pause. `latency`: every feature is quick again after 30 s. */
  readonly progress: 'pause' | 'latency' | null
  /** How often the victim may be sidelined. With null, no leader may change either. */
  readonly sidelinedMax: number | null
  /** Health must name the victim with one of these codes after 10 s. */
  readonly named: readonly ProblemCode[]
}

type Fault = (world: SimulationEnvironment, victim: SimulatedNode, random: Random) => Expectation

const LASTS_MS = 14_000
const CALM = { progress: null, sidelinedMax: null, named: [] } as const

export const GRAY_FAULTS = {
  'hung disk': (world, victim, random) => {
    const calls = randomElement(random, HANGING_CALLS)
    world.log(`${calls} hang`)
    hangDisk(world, victim, { calls, lastsMs: LASTS_MS })
    // A node that reads nothing has no fault to find.
    const named = calls === 'reads' ? [] : (['disk-stalled'] as const)
    return { lastsMs: LASTS_MS, progress: 'pause', sidelinedMax: 1, named }
  },
  'slow disk': (world, victim, random) => {
    const syncMs = randomElement(random, [1_000, 5_000, randomIntBetween(random, 600, 5_000)])
    world.log(`an fsync takes ${syncMs} ms`)
    slowDisk(world, victim, { syncMs: () => syncMs, lastsMs: 34_000 })
    return { lastsMs: 34_000, progress: 'latency', sidelinedMax: 1, named: ['disk-slow', 'disk-stalled'] }
  },
  'flapping disk': (world, victim, random) => {
    const { kernel } = world
    const everyMs = randomIntBetween(random, 8_000, 45_000)
    for (let i = 0; i < 3; i++)
      kernel.schedule(kernel.nowMs + i * everyMs, () =>
        hangDisk(world, victim, { calls: 'all', lastsMs: 4_000 }),
      )
    // The second probation outlasts every interval.
    return { lastsMs: 2 * everyMs + 4_000, progress: 'pause', sidelinedMax: 2, named: [] }
  },
  'disks hang in turn': (world, victim, random) => {
    const { kernel, cluster } = world
    // The second begins while the first waits to return. Node 1 may be the only voter.
    const second = randomElement(
      random,
      cluster.nodes.filter(({ id }) => id !== victim.id && id !== 1),
    )
    const afterMs = randomIntBetween(random, 10_000, 30_000)
    hangDisk(world, victim, { calls: 'all', lastsMs: 4_000 })
    kernel.schedule(kernel.nowMs + afterMs, () => hangDisk(world, second, { calls: 'all', lastsMs: 10_000 }))
    return { lastsMs: afterMs + 10_000, progress: 'pause', sidelinedMax: 2, named: [] }
  },
  'closed port': (world, victim) => {
    closePort(world, victim, { hosts: world.cluster.hostNames, lastsMs: LASTS_MS })
    return { lastsMs: LASTS_MS, progress: 'pause', sidelinedMax: 0, named: ['broker-unreachable'] }
  },
  'port closed to nodes': (world, victim) => {
    closePort(world, victim, { hosts: world.cluster.nodes.map(({ name }) => name), lastsMs: LASTS_MS })
    return { lastsMs: LASTS_MS, progress: 'pause', sidelinedMax: 0, named: ['broker-links-down'] }
  },
  'port closed to clients': (world, victim) => {
    closePort(world, victim, { hosts: [APPLICATION_HOST], lastsMs: LASTS_MS })
    return { ...CALM, lastsMs: LASTS_MS, named: ['broker-unreachable'] }
  },
  'starved node': (world, victim, random) => {
    starve(world, victim, { random, lastsMs: 25_000 })
    return { ...CALM, lastsMs: 25_000, named: ['cpu-starved'] }
  },
  hiccup: (world, victim, random) => {
    hangDisk(world, victim, { calls: 'all', lastsMs: randomIntBetween(random, 500, 2_300) })
    return { ...CALM, lastsMs: 5_000 }
  },
  'all disks slow': (world, _victim, random) => {
    const maxMs = randomIntBetween(random, 600, 5_000)
    const syncMs = randomChance(random, 50) ? () => maxMs : () => random.below(maxMs + 1)
    for (const node of world.cluster.nodes) slowDisk(world, node, { syncMs, lastsMs: 40_000 })
    return { ...CALM, lastsMs: 40_000 }
  },
  'all disks hang': (world, _victim, random) => {
    const lastsMs = randomIntBetween(random, 3_000, 25_000)
    const calls = randomElement(random, HANGING_CALLS)
    for (const node of world.cluster.nodes)
      hangDisk(world, node, { calls, lastsMs: lastsMs + random.below(500) })
    return { ...CALM, lastsMs }
  },
  'paused machine': ({ kernel, cluster }, _victim, random) => {
    const lastsMs = randomIntBetween(random, 1_000, 60_000)
    for (const process of [...cluster.nodes, ...cluster.clients.map(({ clock }) => clock)]) {
      process.pause()
      kernel.schedule(kernel.nowMs + lastsMs + random.below(50), () => process.resume())
    }
    return { ...CALM, lastsMs }
  },
} as const satisfies Record<string, Fault>

export type GrayFaultName = keyof typeof GRAY_FAULTS

export const GRAY_FAULT_NAMES = Object.keys(GRAY_FAULTS) as readonly GrayFaultName[]

export interface GrayPlan {
  readonly nodes: number
  readonly voters: number
  readonly fault: GrayFaultName
  /** `controller` is the node that is the active controller when the fault begins. */
  readonly victim: NodeId | 'controller'
  readonly hasJournal: boolean
}

export function grayPlan(random: Random): GrayPlan {
  const nodes = randomElement(random, [3, 3, 3, 4, 5])
  const voters = randomElement(random, [1, 3, 3, 3])
  return {
    nodes,
    voters,
    fault: randomElement(random, [...GRAY_FAULT_NAMES, 'hung disk', 'hung disk', 'hung disk', 'slow disk']),
    // Nothing can replace the only voter.
    victim:
      voters > 1 && randomChance(random, 30)
        ? 'controller'
        : randomIntBetween(random, voters > 1 ? 1 : 2, nodes),
    hasJournal: randomChance(random, 70),
  }
}
