// Disks and links that stay slow.
import type { Random } from '../../../src/base/random.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import {
  randomChance,
  randomElement,
  randomIntBetween,
  shuffled,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'

/** The host of all clients whose links are slow. */
export const APPLICATION_HOST = 'application'

export interface Slowness {
  readonly nodeIds: readonly NodeId[]
  /** Added to each fsync of a file or a directory. */
  readonly syncMs: number
  /** Added to each read of a file. */
  readonly readMs: number
  /** Added to each message from or to these nodes. */
  readonly linkMs: number
  /** If false, each fsync takes a random time up to `syncMs`, which lets a retry be lucky. */
  readonly isSteady: boolean
}

export function randomSlowness(random: Random, nodes: number): Slowness {
  const all = Array.from({ length: nodes }, (_, i) => i + 1)
  const count = randomElement(random, [1, randomIntBetween(random, 1, nodes), nodes])
  return {
    nodeIds: shuffled(random, all).slice(0, count),
    syncMs: randomElement(random, [1_200, 5_000, randomIntBetween(random, 100, 5_000)]),
    linkMs: randomElement(random, [0, 0, 0, 50, 250, 1_000]),
    isSteady: randomChance(random, 75),
    readMs: randomElement(random, [0, 0, 0, 300, 1_500]),
  }
}

/** @returns a function that makes the disks fast again */
export function slowDown(world: SimulationEnvironment, slowness: Slowness): () => void {
  const { cluster, network, config, randomStreams } = world
  const { nodeIds, syncMs, readMs, linkMs, isSteady } = slowness
  const random = randomStreams.stream('slow-disks')
  const latency = { minMs: config.latency.minMs + linkMs, meanMs: config.latency.meanMs + linkMs }
  const nodes = nodeIds.map((id) => cluster.node(id))
  world.log(`slow from now on: ${JSON.stringify(slowness)}`)
  for (const { disk, name } of nodes) {
    disk.extraDelayMs = (kind) => {
      if (kind === 'read') return readMs
      if (kind !== 'sync' && kind !== 'syncDirectory') return 0
      return isSteady ? syncMs : random.below(syncMs + 1)
    }
    for (const other of [APPLICATION_HOST, ...cluster.nodes.map((node) => node.name)]) {
      if (other === name) continue
      network.setLink(name, other, { latency })
      network.setLink(other, name, { latency })
    }
  }
  return () => {
    for (const { disk } of nodes) disk.extraDelayMs = () => 0
  }
}
