import { expect } from 'vitest'
import type { Scrape } from '../../../src/server/metrics/metric-definition.ts'

/** For the metrics that must not measure anything with requests. */
export const NO_SCRAPE: Scrape = {
  groups: expect.unreachable,
  queues: expect.unreachable,
  health: expect.unreachable,
}
