import { KEY_METRICS } from '../../../src/server/metrics/feature-metrics.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { NO_SCRAPE } from '../../server/metrics/no-scrape.ts'

export async function keySamples({ server }: SimulatedNode, metric: string) {
  const { samples } = KEY_METRICS.find(({ name }) => name === metric)!
  return [...(await samples(server!, NO_SCRAPE))]
}
