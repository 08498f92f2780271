import { expect } from 'vitest'
import { KEY_METRICS } from '../../../src/server/metrics/key-metrics.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'

export async function keySamples({ server }: SimulatedNode, metric: string) {
  const { samples } = KEY_METRICS.find(({ name }) => name === metric)!
  return [...(await samples(server!, expect.unreachable, expect.unreachable))]
}
